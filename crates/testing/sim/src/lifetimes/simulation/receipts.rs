//! The receipts of old records.

use synod_explorer::{Checked, RETENTION_SECONDS, Record, violated};
use synod_ledger::{BlockHeader, RootProof};
use synod_node::{Query, QueryAnswer, Refusal};
use synod_types::{Decode, Digest};

use crate::check::truth::last_seqno;
use crate::machine::blocks;
use crate::swarm::Delay;
use crate::users::User;
use crate::world::World;

/// Fetches the receipt, which the audit verifies, and checks the certificate.
pub async fn check(author: User<'_>, record: &Record) -> Checked {
    match ask(author, Query::Receipt(record.txid, author.actor.id)).await? {
        Ok(QueryAnswer::Receipt(receipt, _)) => {
            let mut world = author.task.world();
            world.history.receipts.push((record.txid, receipt));
            world.probes.receipts += 1;
        }
        // The sessions read such receipts from the archive, and the simulation has none.
        Ok(QueryAnswer::Archived(_)) => author.task.world().probes.receipts_archived += 1,
        Ok(QueryAnswer::Deleted { horizon }) if record.txid.seqno < horizon => return check_expired(author, record),
        other => return violated("old receipts can be fetched", format!("{other:?} for {record:?}")),
    }
    match record.cosigners {
        Some(cosigners) => check_certificate(author, record, cosigners).await,
        None => Ok(()),
    }
}

async fn check_certificate(author: User<'_>, record: &Record, cosigners: Digest) -> Checked {
    let proof = match ask(author, Query::Certificate(record.txid)).await? {
        Ok(QueryAnswer::Certificate(proof)) => RootProof::from_bytes(&proof).expect("a node has encoded it"),
        Ok(QueryAnswer::Archived(_)) => return Ok(()),
        Ok(QueryAnswer::Deleted { horizon }) if record.txid.seqno < horizon => return check_expired(author, record),
        other => return violated("old certified receipts can be fetched", format!("{other:?} for {record:?}")),
    };
    let mut world = author.task.world();
    if let Err(cause) = proof.verify(header_of(&world, record).root, cosigners) {
        return violated("old certified receipts verify", format!("{cause:?} for {record:?}"));
    }
    world.probes.certified_receipts += 1;
    Ok(())
}

fn check_expired(author: User<'_>, record: &Record) -> Checked {
    let mut world = author.task.world();
    let age = world.date().since(header_of(&world, record).time);
    if age.as_secs() < RETENTION_SECONDS {
        return violated("nothing is deleted within the retention period", format!("{record:?} after {age:?}"));
    }
    world.probes.receipts_deleted += 1;
    Ok(())
}

fn header_of(world: &World, record: &Record) -> BlockHeader {
    let entry = world.truth.committed().iter().find(|entry| last_seqno(entry) >= record.txid.seqno);
    blocks(entry).next().expect("the record is in a committed block").header
}

/// Asks several nodes, because one may be restarting, or may not have the latest certificate yet.
async fn ask(user: User<'_>, query: Query) -> Checked<Result<QueryAnswer, Refusal>> {
    user.task.catch_up();
    let mut answer = user.query(query).await?;
    for _ in 1..QUERY_ATTEMPTS {
        if answer.is_ok() {
            break;
        }
        user.task.sleep(Delay { min: 100_000, max: 1_000_000 }).await;
        answer = user.query(query).await?;
    }
    Ok(answer)
}

/// How many nodes may refuse a query before that counts as a violation.
const QUERY_ATTEMPTS: usize = 10;
