//! A transaction of the network, with what its signatures cover.
//!
//! Its first input and its first output are the vault. It has version 3, so a recipient cannot make its replacement dear with a large child (BIP 431).

use std::collections::BTreeSet;

use bitcoin::absolute::LockTime;
use bitcoin::hashes::Hash as _;
use bitcoin::sighash::{Prevouts, SighashCache};
use bitcoin::transaction::Version;
use bitcoin::{Amount, OutPoint, ScriptBuf, Sequence, TapSighashType, Transaction, TxIn, TxOut, Witness};
use synod_frost::{Ceremony, ITEMS_MAX, Item};
use synod_types::codec::field::List;
use synod_types::encode_fields;

use crate::addresses::Address;
use crate::descriptor::child_offset;
use crate::stored::Consensus;

#[derive(Clone)]
pub struct Spend {
    pub inputs: Vec<Coin>,
    pub outputs: Vec<TxOut>,
}

/// An output that the network can spend.
#[derive(Clone)]
pub struct Coin {
    outpoint: OutPoint,
    pub output: TxOut,
    pub key: u32,
    merkle_root: [u8; 32],
}

impl Coin {
    pub fn new(outpoint: OutPoint, value: u64, Address { key, script, merkle_root, .. }: Address) -> Self {
        Self { outpoint, output: output(script, value), key, merkle_root }
    }

    pub fn value(&self) -> u64 {
        self.output.value.to_sat()
    }
}

impl Spend {
    pub fn unsigned(&self) -> Transaction {
        let sequence = Sequence::ENABLE_RBF_NO_LOCKTIME;
        let input = self.inputs.iter().map(|coin| TxIn { previous_output: coin.outpoint, sequence, ..TxIn::default() });
        Transaction {
            version: Version(3),
            lock_time: LockTime::ZERO,
            input: input.collect(),
            output: self.outputs.clone(),
        }
    }

    /// `signature` gets the key of each input in turn.
    pub fn signed(&self, mut signature: impl FnMut(u32) -> Option<[u8; 64]>) -> Option<Transaction> {
        let mut transaction = self.unsigned();
        for (input, coin) in transaction.input.iter_mut().zip(&self.inputs) {
            input.witness = Witness::from_slice(&[signature(coin.key)?]);
        }
        Some(transaction)
    }

    /// The size with signatures.
    pub fn vbytes(&self) -> u64 {
        self.signed(|_| Some([0; 64])).expect("each input has got a signature").vsize() as u64
    }

    /// What the inputs have beyond the outputs.
    pub fn surplus(&self) -> Option<u64> {
        let paid = self.outputs.iter().map(|output| output.value.to_sat()).sum();
        self.inputs.iter().map(Coin::value).sum::<u64>().checked_sub(paid)
    }

    pub fn keys(&self) -> BTreeSet<u32> {
        self.inputs.iter().map(|coin| coin.key).collect()
    }

    /// What the holders of `key` sign, in the order of the inputs (BIP 341).
    ///
    /// `children` has the number of each input's address, where that uses a child of its key.
    pub fn items(&self, key: u32, ceremony: &Ceremony, children: &[Option<u32>]) -> Vec<Item> {
        let spent: Vec<_> = self.inputs.iter().map(|coin| &coin.output).collect();
        let unsigned = self.unsigned();
        let mut hashes = SighashCache::new(&unsigned);
        let item = |(index, coin): (usize, &Coin)| {
            let digest =
                hashes.taproot_key_spend_signature_hash(index, &Prevouts::All(&spent), TapSighashType::Default);
            let child = children.get(index).copied().flatten();
            let offset = child.and_then(|number| child_offset(ceremony.public_key()?, number));
            Item {
                digest: digest.expect("each input has its output").to_byte_array(),
                merkle_root: coin.merkle_root,
                offset,
            }
        };
        self.inputs.iter().enumerate().filter(|(_, coin)| coin.key == key).map(item).collect()
    }
}

/// Whether only the holders can have signed the network's inputs of this transaction. The council's script needs a relative lock
/// time in its input (BIP 112).
pub fn is_by_holders(transaction: &Transaction) -> bool {
    transaction.version == Version(3)
        && transaction.input.iter().all(|input| input.sequence == Sequence::ENABLE_RBF_NO_LOCKTIME)
}

pub const fn output(script_pubkey: ScriptBuf, value: u64) -> TxOut {
    TxOut { value: Amount::from_sat(value), script_pubkey }
}

/// Each user pays as if the transaction were for that user alone. What a batch saves goes to the reserve.
pub const fn deposit_fee(rate: u64) -> u64 {
    (BASE_VBYTES + INPUT_VBYTES) * rate
}

pub const fn withdrawal_fee(script_bytes: usize, rate: u64) -> u64 {
    (BASE_VBYTES + output_vbytes(script_bytes)) * rate
}

pub const fn output_vbytes(script_bytes: usize) -> u64 {
    9 + script_bytes as u64
}

/// The size of one more input.
pub const INPUT_VBYTES: u64 = 58;

/// The most deposits of a transaction. With the withdrawals, it has 7,300 of the 10,000 virtual bytes that version 3 allows.
pub const DEPOSITS_MAX: usize = 50;

/// The most withdrawals of a transaction.
pub const WITHDRAWALS_MAX: usize = 100;

/// The size of a transaction in which the vault only pays itself.
pub const BASE_VBYTES: u64 = 111;

/// The smallest Taproot output that nodes relay, in satoshis.
pub const VAULT_DUST: u64 = 330;

/// The smallest output of any standard kind that nodes relay, in satoshis.
pub const DUST: u64 = 546;

encode_fields! {
    Spend { inputs: List(ITEMS_MAX), outputs: Consensus }
    Coin { outpoint: Consensus, output: Consensus, key, merkle_root }
}
