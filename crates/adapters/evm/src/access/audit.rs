//! Reads of auditors: actors that members allow to read everything, on the record.
//!
//! Each request of an auditor is first committed as a transaction, and only then answered.

use synod_crypto::sha256;
use synod_kv::{AppendOnly, Lookup, MapName, Tx};
use synod_types::{ActorId, Digest, Seqno, Time};
use synod_worker::{CallContext, ContentType, Group, Reply};

use crate::error::StateError;
use crate::formats::varint::{self, Fields};
use crate::state::maps::SETTINGS;

/// The record of one request.
///
/// Stored as: auditor 32 B, time (varint), the instance's name, a space, the body.
pub(crate) struct AuditRecord {
    /// The transaction of the ledger with the record.
    pub(crate) seqno: Seqno,
    pub(crate) auditor: ActorId,
    /// In seconds since 1970.
    pub(crate) time: u64,
    /// The size of the record in bytes.
    pub(crate) size: usize,
}

/// The actors in the setting `auditors`.
pub(crate) fn auditors() -> Group {
    Group::new(SETTINGS, ActorId::default(), "auditors")
}

/// Records that the call's actor sends `body` to `instance`. The reply is for [`is_recorded`].
pub(crate) fn record(tx: &mut Tx<'_>, context: &CallContext<'_>, instance: &str, body: &[u8]) -> Reply {
    let mut head = context.actor.id.0.to_vec();
    varint::put(&mut head, context.block.time.seconds());
    records().put(tx, context.seqno.0.to_be_bytes(), [&head, instance.as_bytes(), b" ", body].concat());
    let recorded = [&sha256(&[body]).0[..], &context.block.time.seconds().to_be_bytes()].concat();
    Reply::new(200, ContentType::Binary, recorded.into()).with_writes().private()
}

/// Whether `reply` is that of a recent record of the body with this `digest`. A request with a used request ID gets the
/// reply of the earlier one, but reads the latest state.
pub(crate) fn is_recorded(reply: &Reply, digest: &Digest, now: Time) -> bool {
    let time = reply.body.strip_prefix(&digest.0).and_then(|time| time.try_into().ok()).map(u64::from_be_bytes);
    reply.writes && time.is_some_and(|time| now.seconds().saturating_sub(time) <= AUDIT_RETRY_SECONDS_MAX)
}

/// The first record at or after `from`.
pub(crate) fn first(view: &impl Lookup, from: Seqno) -> Result<Option<AuditRecord>, StateError> {
    let Some((key, value)) = records().first(view, &from.0.to_be_bytes(), &[u8::MAX; 8])? else { return Ok(None) };
    let seqno = Seqno(u64::from_be_bytes(Fields::new(key.as_slice(), "audit record").array()?));
    let mut fields = Fields::new(value.as_slice(), "audit record");
    let (auditor, time) = (ActorId(fields.array()?), fields.number()?);
    Ok(Some(AuditRecord { seqno, auditor, time, size: value.as_slice().len() }))
}

fn records() -> AppendOnly {
    AppendOnly::new(MapName::from_static("evm._audits"))
}

/// The largest request of an auditor, in bytes: some hundred methods. The ledger keeps each request.
pub(crate) const AUDIT_BODY_BYTES_MAX: usize = 64 << 10;

/// How long one record covers retries of its request: a change of the leader, and clocks that differ.
const AUDIT_RETRY_SECONDS_MAX: u64 = 10;
