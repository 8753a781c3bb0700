//! A chain of regtest, with a miner that does what a test asks for. Bitcoin Core accepts its blocks if their transactions are valid.

use std::collections::{BTreeMap, BTreeSet};

use bitcoin::absolute::LockTime;
use bitcoin::block::{Header, Version};
use bitcoin::constants::genesis_block;
use bitcoin::hashes::Hash as _;
use bitcoin::script::Builder;
use bitcoin::secp256k1::{Secp256k1, XOnlyPublicKey, schnorr};
use bitcoin::sighash::{Prevouts, SighashCache};
use bitcoin::{Amount, Block, Network, OutPoint, ScriptBuf, TapSighashType, Transaction, TxIn, TxOut, Txid, Witness};

/// The best chain, and every transaction that a miner has ever seen.
#[derive(Clone)]
pub struct Chain {
    /// By height.
    pub blocks: Vec<Block>,
    /// All blocks after the genesis in the order of their mining, also those that were undone.
    pub history: Vec<Block>,
    /// Oldest first.
    pool: Vec<(Txid, Transaction)>,
    outputs: BTreeMap<OutPoint, TxOut>,
    unspent: BTreeSet<OutPoint>,
    payments: usize,
}

impl Chain {
    /// A chain that ends at `time`, with coins for some payments.
    pub fn new(time: u32) -> Self {
        let (blocks, history, pool) = (vec![genesis_block(Network::Regtest)], Vec::new(), Vec::new());
        let mut chain = Self { blocks, history, pool, outputs: BTreeMap::new(), unspent: BTreeSet::new(), payments: 0 };
        (0..100 + COINS as u32).rev().for_each(|ago| chain.mine(time - ago, |_, _| true));
        chain
    }

    /// Pays from a coin of its own, and leaves the rest of that to the miner.
    ///
    /// # Panics
    /// If the coins are used up.
    pub fn pay(&mut self, outputs: &[(ScriptBuf, u64)]) -> OutPoint {
        self.payments += 1;
        assert!(self.payments <= COINS, "there is a coin for each payment");
        let coin = OutPoint { txid: self.blocks[self.payments].txdata[0].compute_txid(), vout: 0 };
        OutPoint { txid: self.spend(coin, outputs), vout: 0 }
    }

    /// Pays from a coin that no block has created. There is no limit to these, but Bitcoin Core would refuse them.
    pub fn pay_from_nowhere(&mut self, outputs: &[(ScriptBuf, u64)]) -> OutPoint {
        let coin = OutPoint { txid: Txid::hash(&self.pool.len().to_le_bytes()), vout: 0 };
        self.outputs.insert(coin, TxOut { value: Amount::from_int_btc(50), script_pubkey: anyone().to_p2wsh() });
        self.unspent.insert(coin);
        OutPoint { txid: self.spend(coin, outputs), vout: 0 }
    }

    /// Spends the input of a payment again. Miners prefer the later one.
    ///
    /// # Panics
    /// If there is no such payment.
    pub fn double_spend(&mut self, payment: Txid) {
        let (_, payment) = self.pool.iter().find(|(txid, _)| *txid == payment).expect("the payment exists");
        self.spend(payment.input[0].previous_output, &[(anyone().to_p2wsh(), 1_000)]);
    }

    /// Spends any output without a signature, which is valid only for the chain's own coins.
    pub fn spend(&mut self, previous_output: OutPoint, outputs: &[(ScriptBuf, u64)]) -> Txid {
        let input = TxIn { previous_output, witness: Witness::from_slice(&[anyone()]), ..TxIn::default() };
        self.add(transaction(input, outputs))
    }

    /// Takes a transaction of the network.
    ///
    /// # Panics
    /// If a signature is not valid, or nodes would not relay it.
    pub fn broadcast(&mut self, transaction: Transaction) {
        if self.has_seen(transaction.compute_txid()) {
            return;
        }
        let spent: Vec<_> = transaction.input.iter().map(|input| &self.outputs[&input.previous_output]).collect();
        let (mut hashes, curve) = (SighashCache::new(&transaction), Secp256k1::verification_only());
        for (index, input) in transaction.input.iter().enumerate() {
            let digest =
                hashes.taproot_key_spend_signature_hash(index, &Prevouts::All(&spent), TapSighashType::Default);
            let key = XOnlyPublicKey::from_slice(&spent[index].script_pubkey.as_bytes()[2..]).expect("it spends a key");
            let signature = schnorr::Signature::from_slice(&input.witness[0]).expect("it has a signature");
            curve
                .verify_schnorr(&signature, &digest.expect("the input exists").into(), &key)
                .expect("the signature is valid");
        }
        assert!(
            transaction.output.iter().all(|it| it.value >= it.script_pubkey.minimal_non_dust()),
            "no output is dust"
        );
        assert!(self.fee_rate(&transaction) >= 1 && transaction.vsize() <= 10_000, "nodes relay it");
        self.add(transaction);
    }

    /// Whether miners know this transaction.
    pub fn has_seen(&self, txid: Txid) -> bool {
        self.pool.iter().any(|(known, _)| *known == txid)
    }

    /// Takes a transaction unchecked.
    pub fn add(&mut self, transaction: Transaction) -> Txid {
        let txid = self.note_outputs(&transaction);
        self.pool.push((txid, transaction));
        txid
    }

    /// Mines a block. `takes` gets each transaction that would fit, newest first, and its fee rate.
    pub fn mine(&mut self, time: u32, mut takes: impl FnMut(&Transaction, u64) -> bool) {
        let (height, mut taken) = (self.blocks.len(), BTreeSet::new());
        let script_sig =
            Builder::new().push_int(height as i64).push_int(1_000 + self.history.len() as i64).into_script();
        let input = TxIn { script_sig, witness: Witness::from_slice(&[[0; 32]]), ..TxIn::default() };
        let mut txdata =
            vec![transaction(input, &[(anyone().to_p2wsh(), if height <= COINS { 50_0000_0000 } else { 0 })])];
        for (_, candidate) in self.pool.iter().rev() {
            let inputs = || candidate.input.iter().map(|input| input.previous_output);
            if inputs().all(|it| self.unspent.contains(&it) && !taken.contains(&it))
                && takes(candidate, self.fee_rate(candidate))
            {
                taken.extend(inputs());
                txdata.push(candidate.clone());
            }
        }
        let parent = self.blocks[height - 1].header;
        let (prev_blockhash, time) = (parent.block_hash(), time.max(parent.time + 1));
        let header = Header { version: Version::NO_SOFT_FORK_SIGNALLING, prev_blockhash, time, ..parent };
        let block = seal(Block { header, txdata });
        self.connect(&block);
        self.blocks.push(block.clone());
        self.history.push(block);
    }

    /// Undoes the last blocks. Their transactions can be mined again.
    pub fn undo(&mut self, depth: usize) {
        for block in self.blocks.split_off(self.blocks.len() - depth).iter().rev() {
            for transaction in block.txdata.iter().rev() {
                let txid = transaction.compute_txid();
                self.unspent.retain(|outpoint| outpoint.txid != txid);
                self.unspent.extend(transaction.input.iter().map(|it| it.previous_output).filter(|it| !it.is_null()));
            }
        }
    }

    /// The outputs of the best chain that are not spent.
    pub fn unspent(&self) -> impl Iterator<Item = (OutPoint, &TxOut)> {
        self.unspent.iter().map(|outpoint| (*outpoint, &self.outputs[outpoint]))
    }

    /// The values of the unspent outputs with this script.
    pub fn paid_to(&self, script: &ScriptBuf) -> Vec<u64> {
        self.unspent().filter(|(_, it)| it.script_pubkey == *script).map(|(_, it)| it.value.to_sat()).collect()
    }

    /// Whether the best chain has this transaction.
    pub fn is_mined(&self, txid: Txid) -> bool {
        self.transactions().any(|transaction| transaction.compute_txid() == txid)
    }

    /// What miners have got from the network and its council.
    pub fn fees_of_taproot_spends(&self) -> u64 {
        let spends_taproot =
            |transaction: &&Transaction| self.outputs[&transaction.input[0].previous_output].script_pubkey.is_p2tr();
        self.transactions().filter(spends_taproot).map(|transaction| self.fee(transaction)).sum()
    }

    /// In satoshis for each virtual byte.
    pub fn fee_rate(&self, transaction: &Transaction) -> u64 {
        self.fee(transaction) / transaction.vsize() as u64
    }

    /// In satoshis.
    pub fn fee(&self, transaction: &Transaction) -> u64 {
        let spent: Amount = transaction.input.iter().map(|input| self.outputs[&input.previous_output].value).sum();
        (spent - transaction.output.iter().map(|output| output.value).sum()).to_sat()
    }

    /// Those of the best chain, without coinbases.
    fn transactions(&self) -> impl Iterator<Item = &Transaction> {
        self.blocks.iter().flat_map(|block| &block.txdata[1..])
    }

    fn note_outputs(&mut self, transaction: &Transaction) -> Txid {
        let txid = transaction.compute_txid();
        self.outputs.extend((0..).map(|vout| OutPoint { txid, vout }).zip(transaction.output.iter().cloned()));
        txid
    }

    fn connect(&mut self, block: &Block) {
        for transaction in &block.txdata {
            let txid = self.note_outputs(transaction);
            transaction.input.iter().for_each(|input| _ = self.unspent.remove(&input.previous_output));
            let outputs = (0..).zip(&transaction.output).filter(|(_, output)| output.value > Amount::ZERO);
            self.unspent.extend(outputs.map(|(vout, _)| OutPoint { txid, vout }));
        }
    }
}

/// Adds the commitment to the witnesses (BIP 141), the root, and the work.
fn seal(mut block: Block) -> Block {
    let commitment = Block::compute_witness_commitment(&block.witness_root().expect("there is a coinbase"), &[0; 32]);
    let script = [&[0x6a, 0x24, 0xaa, 0x21, 0xa9, 0xed], &commitment.to_byte_array()[..]].concat();
    block.txdata[0].output.push(TxOut { value: Amount::ZERO, script_pubkey: script.into() });
    block.header.merkle_root = block.compute_merkle_root().expect("there is a coinbase");
    while block.header.validate_pow(block.header.target()).is_err() {
        block.header.nonce += 1;
    }
    block
}

fn transaction(input: TxIn, outputs: &[(ScriptBuf, u64)]) -> Transaction {
    let output =
        outputs.iter().map(|(script, value)| TxOut { value: Amount::from_sat(*value), script_pubkey: script.clone() });
    Transaction {
        version: bitcoin::transaction::Version::TWO,
        lock_time: LockTime::ZERO,
        input: vec![input],
        output: output.collect(),
    }
}

/// `OP_TRUE`.
fn anyone() -> ScriptBuf {
    vec![0x51].into()
}

/// The mature coins of a new chain.
const COINS: usize = 16;
