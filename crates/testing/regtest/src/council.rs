//! The council of the tests. It knows the first descriptor and the chain, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

use bitcoin::secp256k1::Secp256k1;
use bitcoin::{OutPoint, ScriptBuf, Transaction, TxOut};
use miniscript::psbt::PsbtExt as _;
use synod_bitcoin::announcement::Announcement;
use synod_bitcoin::council::psbt;
use synod_bitcoin::descriptor::Outputs;

use crate::chain::Chain;
use crate::world::council_key;

/// Signed transactions that pay `recipient` all coins at the first `range` addresses of each key, at 1 sat/vB.
///
/// # Panics
/// If the descriptor is malformed, or two members of the council cannot sign.
pub fn council_sweeps(chain: &Chain, first_descriptor: &str, range: u32, recipient: &ScriptBuf) -> Vec<Transaction> {
    let curve = Secp256k1::new();
    let mut sweeps = Vec::new();
    for outputs in keys(chain, first_descriptor).values() {
        let scripts: BTreeSet<_> = (0..range).filter_map(|number| Some(outputs.derive(number)?.script)).collect();
        let coins = chain.unspent().filter(|(_, coin)| scripts.contains(&coin.script_pubkey));
        let coins: BTreeMap<OutPoint, TxOut> = coins.map(|(outpoint, coin)| (outpoint, coin.clone())).collect();
        if coins.is_empty() {
            continue;
        }
        let mut psbt = psbt(outputs, range, &coins, recipient.clone(), 1).expect("the coins cover their fee");
        for member in [1, 3] {
            psbt.sign(&council_key(member), &curve).expect("the PSBT names the member's key");
        }
        sweeps.push(psbt.finalize(&curve).expect("two members suffice").extract_tx_unchecked_fee_rate());
    }
    sweeps
}

/// The first key, and those that transactions to the beacon announce, by their descriptors.
fn keys(chain: &Chain, first_descriptor: &str) -> BTreeMap<String, Outputs> {
    let first = Outputs::parse(first_descriptor).expect("it is a descriptor");
    let beacon = first.beacon();
    let transactions = chain.blocks.iter().flat_map(|block| &block.txdata);
    let marked =
        transactions.filter(|transaction| transaction.output.iter().any(|output| output.script_pubkey == beacon));
    let announced: Vec<_> =
        marked.filter_map(|transaction| Some(Announcement::read(transaction, &first)?.outputs)).collect();
    announced.into_iter().chain([first]).map(|outputs| (outputs.to_string(), outputs)).collect()
}
