//! The built-in ledger protocols.

use synod_worker::AdapterKit;

/// All adapters. A network's genesis block lists the ones that it uses.
pub fn kits() -> Vec<AdapterKit> {
    vec![synod_log::kit(), synod_evm::kit(), synod_payloads::kit(), synod_sawtooth::kit(), synod_corda::kit()]
}
