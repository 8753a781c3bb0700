//! Bitcoin in the network's custody. This code has had no independent audit.
//!
//! ```text
//! bitcoind ── relay ── headers, proofs ──▶ light client ─▶ deposits ─▶ vault ─▶ mints ─▶ the token, in the adapter `evm`
//!    ▲                                                                   │ ▲                   │
//!    └─────── relay ◀── signed transaction ◀── holders ◀── a version ◀───┘ └─ withdrawals ◀─ burns
//! ```
//!
//! All funds lie in one output, the *vault*. Each transaction spends it, and so all versions of a transaction exclude each other. Only the
//! version that is final on Bitcoin changes the accounts. Every output has the same [descriptor]: a threshold key, or the council after a week.
//!
//! Each call proves itself, or changes only what members have bounded. So any actor may be a relay, and invented calls move no funds.
//! [`api`] has the requests.

mod addresses;
mod alerts;
pub mod announcement;
pub mod api;
mod books;
mod call;
mod companion;
pub mod council;
mod debts;
mod decisions;
mod deposits;
pub mod descriptor;
mod frontend;
pub mod hardware_wallets;
mod headers;
mod keys;
mod mined;
mod mints;
mod plan;
mod proof;
mod query;
mod refusal;
mod rehearsal;
mod repairs;
mod revision;
mod rotation;
mod settings;
mod settlements;
mod signer;
mod spend;
mod status;
mod stored;
mod stranded;
mod trail;
mod transitions;
mod unexplained;
mod unknown_vaults;
mod vault;
mod withdrawals;

use std::sync::Arc;

use synod_companion::custody::Mandate;
use synod_kv::Tx;
use synod_types::Decode;
use synod_worker::voters::Voters;
use synod_worker::{Adapter, AdapterKit, CallContext, Reply, SetupError};

use crate::call::Call;
pub use crate::companion::{COMPANIONS, duties};
pub use crate::headers::{HEADERS_PER_REQUEST_MAX, next_bits};
pub use crate::proof::{Proof, Watch};
use crate::refusal::Refusal;
pub use crate::settings::council_of;
pub use crate::signer::{Duties, Signer, message_call};
pub use crate::withdrawals::is_standard;

/// The adapter's name in paths and in the constitution.
pub const NAME: &str = "bitcoin";

/// The adapter, for a worker.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(Custody), frontend: Arc::new(frontend::CustodyFrontend) }
}

/// The ordered part.
struct Custody;

impl Adapter for Custody {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        decisions::configure(tx, settings).map_err(|reason| SetupError { adapter: NAME, reason })
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn review(&self, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        settings::review(new).map_err(|reason| SetupError { adapter: NAME, reason })
    }

    fn protocol_needed(&self, settings: &[u8]) -> u32 {
        settings::protocol_needed(settings)
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let mut execute = || {
            if settings::are_postponed(tx) && matches!(Call::from_bytes(input), Ok(Call::Advance)) {
                decisions::continue_to_next_network(tx);
                return Ok(Reply::text(200, "").with_writes());
            }
            let settings = settings::in_force(tx).ok_or(Refusal::CustodyNotConfigured)?;
            if let Some(voters) = Voters::of_call(input) {
                keys::set_voters(tx, &voters);
                return Ok(Reply::text(200, "").with_writes());
            }
            if let Some(mandate) = Mandate::of_call(input) {
                decisions::obey(tx, &mandate);
                return Ok(Reply::text(200, "").with_writes());
            }
            Call::from_bytes(input).map_err(|_| Refusal::RequestNotValid)?.execute(tx, context, &settings)
        };
        execute().unwrap_or_else(Refusal::reply).with_gas(CALL_GAS + BYTE_GAS * input.len() as u64)
    }
}

/// The gas of a call: a few operations on the curve.
const CALL_GAS: u64 = 1_000_000;

/// The gas of each byte of a call. A header of 80 bytes needs a dozen lookups.
const BYTE_GAS: u64 = 200;
