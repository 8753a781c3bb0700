//! The rules. A transaction gets one decision, which may be a refusal, and every later request gets the same again. The first of these
//! refusals applies: an unknown input, an unknown reference, a spent input, a spent reference, the time window. Unlike Corda, it looks only at the
//! first [`REPORTED_STATES_MAX`] unusable states of each list, so it may report a conflict although a later state is unknown.
//!
//! Unspent states are in memory, and decisions move to disk. A state is spent if it is not in memory, but its transaction has succeeded.

use serde_json::json;
use synod_crypto::sha256;
use synod_kv::{AppendOnly, Lookup, Map, MapName, Tx};
use synod_types::codec::field::Blob;
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{Decode, Digest, Encode, Time, TxId, encode_fields};
use synod_worker::{CallContext, Reply};

use crate::refusal::Refusal;
use crate::request::{Check, Notary, Request, StateRef, TimeWindow};
use crate::response::{CheckResult, milliseconds};

/// By the [key](Notary::key) of the transaction, and the index of the output.
static UNSPENT: Map<(Digest, u32), bool> = Map::from_static("corda.unspent");

/// When the service last reported that a time window has ended.
static CLOCK: Map<(), Time> = Map::from_static("corda.clock");

/// [`Decision`]s by the key of the transaction.
fn decisions() -> AppendOnly {
    AppendOnly::new(MapName::from_static("corda._decisions"))
}

/// The most inputs, and the most references, that a refusal of Corda's service names. Each may take a read from disk.
const REPORTED_STATES_MAX: usize = 100;

/// The gas of a decision that may be on disk, and that of a state.
const DECISION_GAS: u64 = 100_000;
const STATE_GAS: u64 = 2_000;

/// What was decided about a transaction.
pub struct Decision {
    txid: TxId,
    /// The number of states that it has created: 0 after a refusal.
    outputs: u32,
    /// An [encoded](CheckResult::encode) result.
    result: Vec<u8>,
}

/// Answers a well-formed request of an authorised actor.
pub fn execute(
    tx: &mut Tx<'_>,
    context: &CallContext<'_>,
    request: &Request<'_>,
    check: &Check,
) -> Result<Reply, Refusal> {
    let (key, now) = (request.notary.key(&check.transaction), context.block.time);
    let gas = DECISION_GAS + STATE_GAS * (check.inputs.len() + check.references.len()) as u64;
    if let Some(decision) = Decision::load(tx, key)? {
        return Ok(request.reply(&decision.result, now).with_gas(gas));
    }
    if request.is_read {
        return Ok(report_undecided(tx, request, now).with_gas(gas));
    }
    let inputs = Unusable::among(tx, request.notary, &check.inputs)?;
    let references = Unusable::among(tx, request.notary, &check.references)?;
    let gas = gas + DECISION_GAS * (inputs.count() + references.count()) as u64;
    let result = decide(inputs, references, request.window, milliseconds(now));

    let mut outputs = 0;
    if let CheckResult::Success { .. } = result {
        outputs = check.outputs;
        check
            .inputs
            .iter()
            .for_each(|state| UNSPENT.remove(tx, &(request.notary.key(&state.transaction), state.index)));
        (0..outputs).for_each(|index| UNSPENT.put(tx, &(key, index), &true));
    }
    let decision = Decision { txid: TxId::new(context.block.view, context.seqno), outputs, result: result.encode() };
    decisions().put(tx, key.0, decision.to_bytes());
    let reply = request.reply(&decision.result, now).with_writes().with_claims(claims(key, decision.name()));
    Ok(reply.with_gas(gas + STATE_GAS * u64::from(outputs)))
}

/// See [`crate::claims`].
pub fn claims(key: Digest, result: &str) -> Digest {
    sha256(&[b"synod corda v1", &key.0, result.as_bytes()])
}

fn decide(inputs: Unusable, references: Unusable, window: TimeWindow, at: i64) -> CheckResult {
    if !inputs.unknown.is_empty() {
        CheckResult::InputStateUnknown(inputs.unknown)
    } else if !references.unknown.is_empty() {
        CheckResult::ReferenceStateUnknown(references.unknown)
    } else if !inputs.spent.is_empty() {
        CheckResult::InputStateConflict(inputs.spent)
    } else if !references.spent.is_empty() {
        CheckResult::ReferenceStateConflict(references.spent)
    } else if !(window.lower.unwrap_or(i64::MIN)..window.upper).contains(&at) {
        CheckResult::TimeWindowOutOfBounds { at, window }
    } else {
        CheckResult::Success { at }
    }
}

/// Answers a request that only reads, for a transaction without a decision.
fn report_undecided(tx: &mut Tx<'_>, request: &Request<'_>, now: Time) -> Reply {
    let (window, at) = (request.window, milliseconds(now));
    let reply = |result: CheckResult| request.reply(&result.encode(), now);
    match window.lower {
        Some(lower) if at < lower => reply(CheckResult::TimeWindowBeforeLowerBound { at, lower }),
        _ if at < window.upper => reply(CheckResult::NotPreviouslySeenTransaction),
        _ => {
            // The caller concludes that the transaction can never succeed. With this time in the ledger, that holds for a later
            // leader with a slower clock too.
            CLOCK.put(tx, &(), &now);
            reply(CheckResult::TimeWindowOutOfBounds { at, window }).with_writes()
        }
    }
}

/// The first states of a list that cannot be used.
#[derive(Default)]
struct Unusable {
    unknown: Vec<String>,
    spent: Vec<String>,
}

impl Unusable {
    fn among(view: &impl Lookup, notary: Notary, states: &[StateRef]) -> Result<Self, Refusal> {
        let mut found = Self::default();
        let with_keys = states.iter().map(|state| (state, notary.key(&state.transaction)));
        let unusable = with_keys.filter(|(state, key)| !UNSPENT.has(view, &(*key, state.index)));
        for (state, key) in unusable.take(REPORTED_STATES_MAX) {
            let is_known = Decision::load(view, key)?.is_some_and(|decision| state.index < decision.outputs);
            if is_known { &mut found.spent } else { &mut found.unknown }.push(state.to_string());
        }
        Ok(found)
    }

    const fn count(&self) -> usize {
        self.unknown.len() + self.spent.len()
    }
}

impl Decision {
    pub fn load(view: &impl Lookup, key: Digest) -> Result<Option<Self>, Refusal> {
        let value = decisions().get(view, &key.0).map_err(|_| Refusal::HistoryUnavailable)?;
        value.map(|value| Self::from_bytes(value.as_slice())).transpose().map_err(|_| Refusal::HistoryUnavailable)
    }

    pub fn json(&self) -> String {
        json!({"result": self.name(), "txid": self.txid.to_string()}).to_string()
    }

    fn name(&self) -> &'static str {
        // Avro writes a small branch number as one byte with twice its value.
        CheckResult::DECIDED[usize::from(self.result[0] / 2)]
    }
}

encode_fields! { Decision as "decision" { txid, outputs, result: Blob(VALUE_BYTES_MAX) } }
