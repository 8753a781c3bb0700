//! Proofs that a block has a transaction, and how a relay finds the ones that matter.

use std::collections::BTreeSet;

use bitcoin::hashes::{Hash as _, sha256d};
use bitcoin::{Block, BlockHash, OutPoint, ScriptBuf, Transaction, TxMerkleNode};
use synod_types::codec::field::List;
use synod_types::encode_fields;

use crate::announcement;
use crate::spend::is_by_holders;
use crate::stored::Consensus;

/// A transaction, and its way to the Merkle root.
///
/// A transaction of 64 bytes can pose as an inner node of the tree, and an inner node as such a transaction. So that size is refused, and the
/// coinbase shows the true depth.
#[derive(Clone, Debug)]
pub struct Proof {
    /// The block.
    pub block: BlockHash,
    /// The transaction's place in it.
    pub index: u32,
    /// The transaction. It needs no witness.
    pub transaction: Transaction,
    /// The sibling at each level, from the leaves up.
    pub branch: Vec<[u8; 32]>,
    /// The first transaction of the block.
    pub coinbase: Transaction,
    /// Its siblings.
    pub coinbase_branch: Vec<[u8; 32]>,
}

impl Proof {
    /// The proofs of the transactions at these places.
    ///
    /// # Panics
    /// If the block has no such place.
    pub fn all_of(block: &Block, places: &[usize]) -> Vec<Self> {
        let mut levels = vec![Vec::from_iter(block.txdata.iter().map(|it| it.compute_txid().to_byte_array()))];
        while let Some(level) = levels.last().filter(|level| level.len() > 1) {
            levels.push(level.chunks(2).map(|pair| parent(&pair[0], &pair[pair.len() - 1])).collect());
        }
        levels.pop();
        let branch = |place: usize| {
            let sibling = |(depth, level): (usize, &Vec<_>)| level[((place >> depth) ^ 1).min(level.len() - 1)];
            levels.iter().enumerate().map(sibling).collect()
        };
        let stripped = |place: usize| {
            let mut transaction = block.txdata[place].clone();
            transaction.input.iter_mut().for_each(|input| input.witness.clear());
            transaction
        };
        let proof = |&place| Self {
            block: block.block_hash(),
            index: place as u32,
            transaction: stripped(place),
            branch: branch(place),
            coinbase: stripped(0),
            coinbase_branch: branch(0),
        };
        places.iter().map(proof).collect()
    }

    /// Whether the block with this root has the transaction.
    pub fn leads_to(&self, root: TxMerkleNode) -> bool {
        let climbs = |transaction: &Transaction, index: u32, branch: &[[u8; 32]]| {
            let step = |(node, index): ([u8; 32], u32), sibling: &[u8; 32]| {
                (if index % 2 == 0 { parent(&node, sibling) } else { parent(sibling, &node) }, index / 2)
            };
            let top = branch.iter().fold((transaction.compute_txid().to_byte_array(), index), step);
            transaction.base_size() != 64 && top == (root.to_byte_array(), 0)
        };
        self.branch.len() == self.coinbase_branch.len()
            && self.coinbase.is_coinbase()
            && climbs(&self.coinbase, 0, &self.coinbase_branch)
            && climbs(&self.transaction, self.index, &self.branch)
    }
}

/// What a relay looks for in blocks.
#[derive(Clone, Debug, Default)]
pub struct Watch {
    /// The scripts of all addresses.
    pub scripts: BTreeSet<ScriptBuf>,
    /// The vault, and the deposits that wait.
    pub outpoints: BTreeSet<OutPoint>,
}

impl Watch {
    /// The proofs of the transactions that pay a script, spend an outpoint or announce a key. Adds the outputs that it finds to the outpoints.
    pub fn scan(&mut self, block: &Block) -> Vec<Proof> {
        let mut places = Vec::new();
        for (place, transaction) in block.txdata.iter().enumerate() {
            let outputs = (0..).zip(&transaction.output);
            let paid: Vec<u32> =
                outputs.filter(|(_, it)| self.scripts.contains(&it.script_pubkey)).map(|it| it.0).collect();
            if !paid.is_empty() || transaction.input.iter().any(|input| self.outpoints.contains(&input.previous_output))
            {
                let txid = transaction.compute_txid();
                self.outpoints.extend(paid.into_iter().map(|vout| OutPoint { txid, vout }));
                // After a recovery, the vault may have moved to a key that the ledger has forgotten.
                if is_by_holders(transaction) {
                    self.outpoints.insert(OutPoint { txid, vout: 0 });
                }
                places.push(place);
            } else if announcement::has_form(transaction) {
                places.push(place);
            }
        }
        if places.is_empty() { Vec::new() } else { Proof::all_of(block, &places) }
    }
}

fn parent(left: &[u8; 32], right: &[u8; 32]) -> [u8; 32] {
    sha256d::Hash::hash([*left, *right].as_flattened()).to_byte_array()
}

/// The deepest Merkle tree. A block has room for fewer than 2^15 transactions.
const BRANCH_HASHES_MAX: usize = 16;

encode_fields! {
    Proof as "proof" {
        block: Consensus,
        index,
        transaction: Consensus,
        branch: List(BRANCH_HASHES_MAX),
        coinbase: Consensus,
        coinbase_branch: List(BRANCH_HASHES_MAX),
    }
}
