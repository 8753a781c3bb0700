//! How the council learns a new key from the chain. It needs that key to spend through its script (BIP 341).
//!
//! The transaction that moves the vault to a key has two more outputs. An `OP_RETURN` contains the key, and the number of
//! addresses so far in four big-endian bytes. The other pays dust to the *beacon*, an address that depends only on the council's
//! keys. A scan of the unspent outputs finds the beacon's coins, and so these transactions, without an index of the chain.

use bitcoin::{ScriptBuf, Transaction, TxOut};

use crate::descriptor::Outputs;
use crate::spend::{self, VAULT_DUST};

/// A key that a transaction has announced.
pub struct Announcement {
    /// The key's descriptor.
    pub outputs: Outputs,
    /// How many addresses existed by then. The numbers of the key's deposit addresses continue from there.
    pub addresses: u32,
}

impl Announcement {
    /// The announcement in `transaction`, if its first output is a vault with the council of `known`.
    ///
    /// Anyone can make such a transaction for a key of their own. That only gives the council one more descriptor to scan.
    pub fn read(transaction: &Transaction, known: &Outputs) -> Option<Self> {
        let marker = transaction.output.iter().find(|output| output.script_pubkey.is_op_return())?;
        let (key, addresses) = marker.script_pubkey.as_bytes().get(2..)?.split_first_chunk::<32>()?;
        let addresses = u32::from_be_bytes(addresses.try_into().ok()?);
        let vault = &transaction.output[0].script_pubkey;
        let has_vault = |outputs: &Outputs| outputs.derive(0).is_some_and(|output| output.script == *vault);
        known.with_key(*key).into_iter().find(has_vault).map(|outputs| Self { outputs, addresses })
    }
}

/// Whether `transaction` has the form of an announcement by any network.
pub(crate) fn has_form(transaction: &Transaction) -> bool {
    let [vault, .., marker, beacon] = &transaction.output[..] else { return false };
    spend::is_by_holders(transaction)
        && vault.script_pubkey.is_p2tr()
        && marker.script_pubkey.is_op_return()
        && marker.script_pubkey.len() == 2 + DATA_SIZE
        && beacon.script_pubkey.is_p2tr()
        && beacon.value.to_sat() == VAULT_DUST
}

/// The outputs that announce `key`, whose descriptor is `outputs`.
pub(crate) fn outputs(key: [u8; 32], outputs: &Outputs, addresses: u32) -> [TxOut; 2] {
    let mut data = [0; DATA_SIZE];
    data[..32].copy_from_slice(&key);
    data[32..].copy_from_slice(&addresses.to_be_bytes());
    [spend::output(ScriptBuf::new_op_return(data), 0), spend::output(outputs.beacon(), VAULT_DUST)]
}

/// What a transaction that only announces a key costs the reserve, in satoshis.
pub(crate) const fn cost(rate: u64) -> u64 {
    (spend::BASE_VBYTES + VBYTES) * rate + VAULT_DUST
}

/// The size of both outputs.
const VBYTES: u64 = 47 + 43;

/// The size of the key and the number of addresses.
const DATA_SIZE: usize = 36;
