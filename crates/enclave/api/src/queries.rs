//! Responses to queries about the node and its transactions.

use std::sync::Arc;

use synod_governance::protocol::Feature;
use synod_governance::{Read, Tables};
use synod_node::{CosignerDigests, Query, QueryAnswer, Refusal, Status, TxStatus};
use synod_types::{ActorId, AdapterId, TxId};
use synod_worker::{ContentType, Reply, SettingsRefused};

use crate::http::error::Failure;
use crate::http::response::Response;
use crate::metrics::in_time;
use crate::service::Service;

/// Whether the answer says that a transaction is not committed; this may change.
pub const fn is_denial(answer: &Result<QueryAnswer, Refusal>) -> bool {
    matches!(answer, Err(Refusal::NotCommitted) | Ok(QueryAnswer::Transaction(TxStatus::Unknown | TxStatus::Pending)))
}

/// Converts the node's answer into a response. A receipt that still needs the consent of its adapter is refused.
pub async fn response(service: &Service, caller: ActorId, query: Query, answer: QueryAnswer) -> Response {
    let txid = match query {
        Query::Transaction(txid) | Query::Receipt(txid, _) | Query::Certificate(txid) => Some(txid),
        Query::Status | Query::TransactionAt(_) | Query::ReadIndex => None,
    };
    match answer {
        QueryAnswer::Status(status) => Response { reply: status_reply(service, caller, &status).await, txid: None },
        QueryAnswer::Transaction(status) => transaction(txid, status),
        QueryAnswer::TransactionAt(txid) => transaction(Some(txid), TxStatus::Committed),
        QueryAnswer::Receipt(bytes, None) | QueryAnswer::Certificate(bytes) => {
            Response { reply: Reply::new(200, ContentType::Binary, bytes), txid }
        }
        QueryAnswer::Archived(upto) => {
            let message = format!(
                "transactions up to {upto} are in an archive that this node cannot read, or it has not fetched them yet"
            );
            let hint = "retry at another node, or ask the operator for the archive";
            Response { reply: Failure::new(410, "Archived", message, hint).reply(), txid: None }
        }
        QueryAnswer::Deleted { horizon } => {
            let message = format!("transactions before number {horizon} were deleted after their retention period");
            let hint = "no node issues their receipts any more; a receipt that was issued earlier stays valid";
            Response { reply: Failure::new(410, "Deleted", message, hint).reply(), txid: None }
        }
        QueryAnswer::Receipt(_, Some(_)) => {
            let message = "only the actors that may read this transaction get its receipt";
            let hint = "use the identity of such an actor, or ask it for the receipt";
            Response { reply: Failure::new(403, "ReceiptPrivate", message, hint).reply(), txid: None }
        }
        QueryAnswer::Private => {
            let message = "only the actor that has sent this transaction gets its receipt";
            let hint = "use the identity of that actor, or ask it for the receipt";
            Response { reply: Failure::new(403, "ReceiptPrivate", message, hint).reply(), txid: None }
        }
        QueryAnswer::ReadIndex(txid) => Response { reply: committed(&txid), txid: Some(txid) },
    }
}

fn transaction(txid: Option<TxId>, status: TxStatus) -> Response {
    let text = txid.map(|txid| txid.to_string());
    Response { reply: json(&serde_json::json!({ "txid": text, "status": status.name() })), txid: None }
}

/// The last committed transaction, as JSON.
pub fn committed(txid: &TxId) -> Reply {
    json(&serde_json::json!({ "committed": txid.to_string() }))
}

/// The slots of the nodes that `caller` owns, if voters co-sign. Its clients then stay with these.
fn own_nodes(tables: Tables<'_>, caller: ActorId) -> Read<Option<Vec<u64>>> {
    if !tables.mode()?.is_cosigned() {
        return Ok(None);
    }
    Ok(Some(tables.nodes()?.iter().filter(|(_, node)| node.owner == caller).map(|(slot, _)| slot.0).collect()))
}

/// Who keeps the network from switching to hybrid keys, in words. Below their protocol, no party can have an encryption key.
fn missing_encryption_keys(service: &Service, status: &Status) -> Vec<String> {
    if !Feature::HybridKeys.is_in(status.protocol.in_force) {
        return Vec::new();
    }
    let missing = Tables(&service.committed.tables.latest().state).missing_encryption_keys();
    missing.unwrap_or_default().iter().map(ToString::to_string).collect()
}

async fn status_reply(service: &Service, caller: ActorId, status: &Status) -> Reply {
    let worker = &service.committed.worker;
    let health = in_time(worker.health()).await;
    let mut shown = serde_json::json!({
        "id": status.id.0,
        "role": status.role.name(),
        "view": status.view.0,
        "leader": status.leader.map(|leader| leader.0),
        "last": status.last.to_string(),
        "committed": status.committed.to_string(),
        "epoch": status.epoch.0,
        "disk_low": status.disk_low,
        "disk_stalled": status.disk_stalled,
        "memory_low": status.memory_low,
        "growth": service.telemetry.growth.json(),
        "links": service.telemetry.links.json(),
        "worker": {
            "running": health.is_some(),
            "stalled": worker.is_stalled(),
            "seccomp": worker.confinement().seccomp,
            "landlock": worker.confinement().landlock,
            "restarts": service.telemetry.metrics.worker_restarts.get(),
        },
        "protocol": {
            "in_force": status.protocol.in_force,
            "known": synod_governance::protocol::LATEST,
            "known_by_all": status.protocol.known_by_all,
        },
    });
    match status.protected_from {
        Some(first) => shown["protected_from"] = first.0.into(),
        None => shown["encryption_keys_missing"] = missing_encryption_keys(service, status).into(),
    }
    if status.has_lost_decryption_key {
        shown["decryption_key_lost"] = true.into();
    }
    if let Some(CosignerDigests { first, current }) = status.cosigners {
        shown["cosigners"] = serde_json::json!({ "first": first.to_hex(), "current": current.to_hex() });
    }
    if let Ok(Some(own)) = own_nodes(Tables(&service.committed.tables.latest().state), caller) {
        shown["own_nodes"] = own.into();
    }
    let voters: Vec<u64> = service.node.voters().into_iter().map(|voter| voter.0).collect();
    if !voters.is_empty() {
        shown["voters"] = voters.into();
    }
    if let Some(network) = status.signed_for {
        shown["sign_for"] = network.to_hex().into();
        shown["time"] = service.committed.calendar.now().seconds().into();
    }
    if let Ok(Some(retention)) = Tables(&service.committed.tables.latest().state).retention_status() {
        shown["retention"] = serde_json::json!(retention);
    }
    // The following fields appear only if an operator or member has to act.
    if let Some(pause) = status.pause {
        shown["pause"] = serde_json::json!(pause);
    }
    if let missing @ 1.. = service.telemetry.metrics.records_missing.get() {
        shown["missing_records"] = missing.into();
    }
    let stalled_files = service.telemetry.stalled_files.names();
    if !stalled_files.is_empty() {
        shown["stalled_files"] = stalled_files.into();
    }
    let damaged_files = service.telemetry.damaged_files.json();
    if !damaged_files.is_empty() {
        shown["damaged_files"] = damaged_files.into();
    }
    let wrong_clocks = service.telemetry.wrong_clocks.json();
    if !wrong_clocks.is_empty() {
        shown["wrong_clocks"] = wrong_clocks.into();
    }
    let refused = |(adapter, refused): (AdapterId, SettingsRefused)| {
        let decided = service.committed.governance.txid_of(refused.decided_at).map(|txid| txid.to_string());
        serde_json::json!({ "adapter": worker.name(adapter), "decided": decided, "reason": refused.reason })
    };
    let refused: Vec<_> = health.unwrap_or_default().refused.into_iter().map(refused).collect();
    if !refused.is_empty() {
        shown["settings_refused"] = refused.into();
    }
    let expiring = Arc::clone(&service.telemetry.expiring.lock());
    let expiring = expiring.iter().map(|certificate| {
        let (holder, name, expires) = (certificate.role.name(), &certificate.name, certificate.until.seconds());
        serde_json::json!({ "holder": holder, "name": name, "expires": expires })
    });
    let expiring: Vec<_> = expiring.collect();
    if !expiring.is_empty() {
        shown["certificates_expiring"] = expiring.into();
    }
    json(&shown)
}

fn json(value: &serde_json::Value) -> Reply {
    Reply::json(200, value.to_string())
}
