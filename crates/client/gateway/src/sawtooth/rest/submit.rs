//! `POST /batches`. A list is queued as a whole, or refused.

use bytes::Bytes;
use hyper::StatusCode;
use prost::Message as _;
use serde_json::json;
use synod_sawtooth::query::Families;
use synod_sawtooth::{BATCH_IDS_MAX, Batch, Id, InvalidBatch, Kind, Transaction};

use super::{Call, Error, LISTED_MAX};
use crate::answer::{self, Answer};
use crate::sawtooth::messages::{self, BatchCount, BatchList, ListOutline};
use crate::sawtooth::queue::Submitted;
use crate::sawtooth::schedule::family;

/// The most transactions in one request to Sawtooth's REST API: more than fit into a request when signed.
const TRANSACTIONS_MAX: usize = 32 * BATCH_IDS_MAX;

impl Call<'_> {
    pub(super) async fn submit(&self) -> Result<Answer, Error> {
        if !self.has_content_type("application/octet-stream") {
            return Err(Error::NotOctetStream);
        }
        let (batches, queue) = (decode(&self.request.body)?, &self.sawtooth.queue);
        let ids: Vec<_> = batches.iter().map(|batch| batch.id).collect();
        let permits: Option<Vec<_>> =
            batches.iter().map(|batch| queue.reserve(self.request.subject(), batch)).collect();
        let permits = permits.ok_or(Error::QueueFull)?;
        let (_, families) = self.sawtooth.ledger.ask(&Families {}).await?;
        let verify = move |(batch, _bytes): (Batch, _)| {
            let declared = batch.verify()?;
            let other =
                batch.transactions.iter().zip(&declared).find(|(_, it)| !families.contains(&it.header.family_name));
            if let Some((transaction, declared)) = other {
                let message = format!(
                    "the constitution has no family {:.64} with the gateway's actor as an executor; see synod constitution show --adapter sawtooth",
                    declared.header.family_name
                );
                return Err(InvalidBatch::transaction(transaction.id, message));
            }
            Ok(Submitted { batch, families: declared.iter().map(|it| family(&it.header)).collect(), _bytes })
        };
        let verified =
            tokio::task::spawn_blocking(move || batches.into_iter().zip(permits).map(verify).collect::<Result<_, _>>());
        let verified: Vec<Submitted> = verified.await.expect("verification does not panic")?;
        // A client may send a batch again. If it is committed, it must not wait for a processor.
        let blocks = self.sawtooth.ledger.find(Kind::Batch, &ids).await?;
        queue.push(
            verified.into_iter().zip(blocks).filter_map(|(submitted, block)| block.is_none().then_some(submitted)),
        );
        let ids: Vec<_> = ids.iter().map(Id::to_string).collect();
        let link = format!("{}/batch_statuses?id={}", self.base_url, ids.join(","));
        Ok(answer::json(StatusCode::ACCEPTED, json!({"link": link}).to_string().into()))
    }
}

/// Counts the items first: an empty one takes two bytes in the body, and a hundred in memory.
fn decode(body: &Bytes) -> Result<Vec<Batch>, Error> {
    let too_many = || {
        InvalidBatch::batch(format!("a request has at most {LISTED_MAX} batches and {TRANSACTIONS_MAX} transactions"))
    };
    match BatchCount::decode(body.clone())?.batches.len() {
        0 => return Err(Error::NoBatches),
        1..=LISTED_MAX => {}
        _ => return Err(too_many().into()),
    }
    if ListOutline::decode(body.clone())?.batches.iter().map(|batch| batch.transactions.len()).sum::<usize>()
        > TRANSACTIONS_MAX
    {
        return Err(too_many().into());
    }
    // Each batch gets bytes of its own, so that the quota counts what the queue keeps.
    let batches: Option<_> = BatchList::decode(&body[..])?.batches.into_iter().map(batch).collect();
    batches
        .ok_or_else(|| InvalidBatch::batch("a header_signature does not have 128 lower-case hexadecimal digits").into())
}

fn batch(messages::Batch { header, header_signature, transactions }: messages::Batch) -> Option<Batch> {
    let transaction = |messages::Transaction { header, header_signature, payload }| {
        Some(Transaction { header, id: Id::parse(&header_signature)?, payload })
    };
    let transactions = transactions.into_iter().map(transaction).collect::<Option<_>>()?;
    Some(Batch { header, id: Id::parse(&header_signature)?, transactions })
}
