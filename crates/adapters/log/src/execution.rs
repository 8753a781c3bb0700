//! The effect and the reply of each call. The plain paths mean shared messages before revision 2, and the caller's own from then on.

use bytes::Bytes;
use synod_crypto::sha256;
use synod_kv::Tx;
use synod_types::ActorId;
use synod_worker::{CallContext, ContentType, Reply};

use crate::call::LogCall;
use crate::{Refusal, deletion, former_readers, legacy, messages, settings};

/// Executes any call.
pub fn execute(tx: &mut Tx<'_>, context: &CallContext<'_>, call: LogCall<'_>) -> Result<Reply, Refusal> {
    let actor = context.actor.id;
    match call {
        LogCall::Random { key } => {
            // The transactions of a block share its seed, but not their seqno.
            let drawn = sha256(&[&context.block.seed, &context.seqno.0.to_le_bytes()]);
            let reply = write(tx, actor, LogCall::Put { key, message: &drawn.0 })?;
            Ok(Reply { content_type: ContentType::Text, body: drawn.to_hex().into(), ..reply })
        }
        LogCall::Delete { .. } | LogCall::DeletePrivate { .. } | LogCall::DeleteShared { .. } => {
            delete(tx, actor, call)
        }
        LogCall::Put { .. } | LogCall::PutForReaders { .. } | LogCall::PutPrivate { .. } | LogCall::SetGroup { .. } => {
            write(tx, actor, call)
        }
    }
}

/// Executes a call that [allows speculation](LogCall::allows_speculation), as a follower can too. Refuses all others.
pub fn write(tx: &mut Tx<'_>, actor: ActorId, call: LogCall<'_>) -> Result<Reply, Refusal> {
    let has_revision_2 = settings::has_revision_2(tx);
    match call {
        LogCall::Put { key, message } if has_revision_2 => put(tx, actor, key, "", message),
        LogCall::PutForReaders { key, readers, message } | LogCall::PutPrivate { key, readers, message }
            if has_revision_2 =>
        {
            put(tx, actor, key, readers, message)
        }
        LogCall::Put { key, message } => Ok(written().with_claims(legacy::put(tx, key, message))),
        LogCall::PutForReaders { .. } => Err(Refusal::RevisionRequired),
        LogCall::PutPrivate { key, readers, message } => {
            let claims = messages::put(tx, actor, key, Some(readers), message)?;
            Ok(written().with_claims(claims).private())
        }
        LogCall::SetGroup { name, actors } => {
            if has_revision_2 {
                former_readers::before_set_group(tx, actor, name, actors);
            }
            messages::set_group(tx, actor, name, actors)?;
            Ok(written().private())
        }
        LogCall::Random { .. }
        | LogCall::Delete { .. }
        | LogCall::DeletePrivate { .. }
        | LogCall::DeleteShared { .. } => Err(Refusal::CallMalformed),
    }
}

/// Writes a message under revision 2. Its receipt confirms a guess of the text, so others get it only if the message is published.
fn put(tx: &mut Tx<'_>, author: ActorId, key: u64, readers: &str, message: &[u8]) -> Result<Reply, Refusal> {
    former_readers::before_put(tx, author, key, readers);
    let list = if readers.is_empty() { None } else { Some(readers) };
    let reply = written().with_claims(messages::put(tx, author, key, list, message)?);
    Ok(if messages::lists_everyone(readers) { reply } else { reply.private() })
}

fn delete(tx: &mut Tx<'_>, actor: ActorId, call: LogCall<'_>) -> Result<Reply, Refusal> {
    if !settings::allows_deletions(tx) {
        return Ok(deletions_not_allowed());
    }
    let has_revision_2 = settings::has_revision_2(tx);
    match call {
        LogCall::DeleteShared { .. } if !has_revision_2 => Err(Refusal::RevisionRequired),
        LogCall::DeleteShared { key } => Ok(written().with_claims(legacy::delete(tx, key)?)),
        LogCall::Delete { key } if !has_revision_2 => Ok(written().with_claims(legacy::delete(tx, key)?)),
        LogCall::Delete { key } if !messages::exists(tx, actor, key) => Err(legacy::absence(tx, key)),
        LogCall::Delete { key } | LogCall::DeletePrivate { key } => {
            Ok(written().with_claims(deletion::delete(tx, actor, key)?).private())
        }
        _ => unreachable!("`execute` passes only deletions"),
    }
}

const fn written() -> Reply {
    Reply::new(200, ContentType::Binary, Bytes::new()).with_writes()
}

/// The response without the setting. It has the status and the code with which earlier releases refuse a deletion.
fn deletions_not_allowed() -> Reply {
    let message = "this network does not allow the deletion of messages";
    let hint = "ask the members to set deletions in the settings of the adapter log, which needs protocol 7";
    let error = serde_json::json!({"error": {"code": "MethodNotAllowed", "message": message, "hint": hint}});
    Reply::json(405, error.to_string())
}
