//! The adapters of a simulated network, with their settings and companions.

use serde_json::json;
use synod_companion::{BUILT_IN, CompanionKit};
use synod_types::ActorId;
use synod_worker::AdapterKit;

use crate::fragile;

/// The adapters in the genesis document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Adapters {
    /// Only the log, without companions. These runs are the cheapest way to explore consensus and disks.
    Log,
    /// Every built-in adapter and every companion, with an [application](crate::applications) for each.
    All,
}

/// The Ethereum instance.
pub const INSTANCE: &str = "main";

/// Its chain ID.
pub const CHAIN_ID: u64 = 1337;

/// The X.500 name of the notary for Corda.
pub const NOTARY: &str = "O=Notary, L=London, C=GB";

/// The notary's group.
pub const NOTARY_GROUP: &str = "group";

/// The family of Sawtooth's transactions. It may write to addresses that begin with the byte 1.
pub const FAMILY: &str = "counter";

impl Adapters {
    /// The kits, in the order of their IDs. Each call makes new ones, so that nodes share no cache.
    pub fn kits(self) -> Vec<AdapterKit> {
        match self {
            Self::Log => vec![fragile::kit()],
            Self::All => vec![
                fragile::kit(),
                synod_evm::kit(),
                synod_payloads::kit(),
                synod_bitcoin::kit(),
                synod_sawtooth::kit(),
                synod_corda::kit(),
            ],
        }
    }

    /// The kits of the companions.
    pub fn companions(self) -> Vec<CompanionKit> {
        match self {
            Self::Log => Vec::new(),
            Self::All => [&BUILT_IN[..], &[synod_payloads::COMPANIONS, synod_bitcoin::COMPANIONS]].concat(),
        }
    }
}

/// The founding settings of the adapter `name`. Only the `operators` may use Sawtooth and Corda.
pub fn settings(name: &str, operators: &[ActorId]) -> String {
    let operators: Vec<_> = operators.iter().map(ActorId::to_hex).collect();
    let settings = match name {
        synod_evm::NAME => {
            // Each empty block costs a commit, and one suffices to run the due calls.
            let instance = json!({"name": INSTANCE, "chain_id": CHAIN_ID, "empty_blocks": 1, "predeploys": false});
            json!({"policy": "confidential", "revision": synod_evm::REVISION, "instances": [instance]})
        }
        synod_payloads::NAME => json!({"quota_mib": 16}),
        synod_sawtooth::NAME => json!({"families": {FAMILY: {"namespaces": ["01"], "executors": operators}}}),
        synod_corda::NAME => json!({"notaries": [{"name": NOTARY, "group": NOTARY_GROUP, "actors": operators}]}),
        // The log has no settings, and members vote on those for bitcoin.
        _ => return String::new(),
    };
    settings.to_string()
}
