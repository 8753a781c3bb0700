//! Reads of auditors: actors that members allow to read everything, on the record.
//!
//! Each request of an auditor is first committed as a transaction, and only then answered.

use synod_kv::{AppendOnly, Lookup, MapName, Tx};
use synod_types::{ActorId, Seqno};
use synod_worker::{CallContext, Group};

use crate::error::StateError;
use crate::maps::SETTINGS;
use crate::varint::{self, Fields};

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

/// Records that the call's actor sends `body` to `instance`.
pub(crate) fn record(tx: &mut Tx<'_>, context: &CallContext<'_>, instance: &str, body: &[u8]) {
    let mut head = context.actor.id.0.to_vec();
    varint::put(&mut head, context.block.time.seconds());
    records().put(tx, context.seqno.0.to_be_bytes(), [&head, instance.as_bytes(), b" ", body].concat());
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
