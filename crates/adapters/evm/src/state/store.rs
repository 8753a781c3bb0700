//! Reads an instance's maps, from a snapshot or within a transaction.

use std::ops::Bound;

use alloy_primitives::{Address, B256, KECCAK256_EMPTY, U256};
use revm::DatabaseRef;
use revm::database::WrapDatabaseRef;
use revm::state::{AccountInfo, Bytecode};
use synod_kv::{Append, Lookup, MapName, Tx, Value};
use synod_types::{Decode, Digest, Encode, Seqno};

use super::code_cache::CodeCache;
use super::maps::{INSTANCES, Maps, SETTINGS};
use crate::access_rules::entry_point::is_entry_point;
use crate::access_rules::records::{RecordSource, Records};
use crate::error::StateError;
use crate::formats::account::{self, Account};
use crate::formats::authority::NANOSECONDS_FROM;
use crate::formats::block::{Ancestor, Block, Position};
use crate::formats::instance::Instance;
use crate::formats::receipt::Receipt;
use crate::formats::signed::SignedTransaction;
use crate::meter::Meter;

/// Key in the meta map: the number of the latest closed block, big-endian.
pub(crate) const HEAD: &[u8] = b"head";

/// Key in the meta map: the record of block 0, if the instance was created under revision 4 or a later one.
pub(crate) const BLOCK_ZERO: &[u8] = b"block 0";
/// Key in the meta map, from revision 5 on: there if the instance has begun with ether, or continues an import. No block creates ether.
pub(crate) const HAS_ETHER: &[u8] = b"has ether";
/// Key in the meta map: the current block of a historic instance, as a [`Block`] without results.
pub(crate) const OPEN: &[u8] = b"open";
/// Key in the meta map: the progress of the open block, as [`crate::chain::Progress`].
pub(crate) const PROGRESS: &[u8] = b"progress";

/// One instance's maps, to be read. Cheap to copy.
pub(crate) struct Store<'a, L> {
    pub(crate) view: &'a L,
    pub(crate) maps: &'a Maps,
    pub(crate) codes: &'a CodeCache,
    pub(crate) meter: &'a Meter,
    /// If set, accounts and storage are those before this transaction of the ledger.
    pub(crate) before: Option<Seqno>,
}

impl<L> Clone for Store<'_, L> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<L> Copy for Store<'_, L> {}

/// The [revision](crate::REVISION) in force.
pub(crate) fn revision(view: &impl Lookup) -> u8 {
    view.get(&SETTINGS, REVISION_KEY).and_then(|value| value.as_slice().first().copied()).unwrap_or(1)
}

/// Key in the map of settings, there once the revision has changed.
pub(crate) const REVISION_KEY: &[u8] = b"revision";

/// Whether the settings in force allow imports.
pub(crate) fn allow_import(view: &impl Lookup) -> bool {
    view.has(&SETTINGS, IMPORT)
}

/// Key in the map of settings, there if imports are allowed.
pub(crate) const IMPORT: &[u8] = b"import";

/// Whether the settings in force have `cap_gas`.
pub(crate) fn caps_gas(view: &impl Lookup) -> bool {
    view.has(&SETTINGS, CAP_GAS)
}

/// Key in the map of settings, there if gas is capped.
pub(crate) const CAP_GAS: &[u8] = b"cap gas";

/// The instance with this name.
pub(crate) fn instance(view: &impl Lookup, name: &str) -> Result<Option<Instance>, StateError> {
    let decode = |value: &Value| Instance::from_bytes(value.as_slice()).map_err(|_| StateError::Damaged("instance"));
    view.get(&INSTANCES, name.as_bytes()).map(decode).transpose()
}

/// Writes the record of an instance.
pub(crate) fn put_instance(tx: &mut Tx<'_>, name: &str, instance: &Instance) {
    tx.put(&INSTANCES, name.as_bytes(), instance.to_bytes());
}

impl<'a, L: Lookup> Store<'a, L> {
    /// The state after the block `number`. `head` is the latest one.
    pub(crate) fn after(&self, number: u64, head: u64) -> Result<Self, StateError> {
        let next = if number < head {
            let next = number.saturating_add(1).to_be_bytes();
            let next = self.maps.blocks.first(self.view, &next, &[u8::MAX; 8])?;
            let (_, record) = next.ok_or(StateError::Damaged("block"))?;
            Some(record)
        } else {
            // An import may have begun the next block.
            self.view.get(&self.maps.meta, OPEN).cloned()
        };
        let next = next.map(|record| Block::decode(record.as_slice())).transpose()?;
        Ok(Self { before: next.map(|block| block.begins), ..*self })
    }

    /// The state as the EVM reads it.
    pub(crate) const fn database(self) -> WrapDatabaseRef<Self> {
        WrapDatabaseRef(self)
    }

    fn value(&self, map: &MapName, key: &[u8]) -> Result<Option<Value>, StateError> {
        match self.before {
            Some(seqno) => Ok(self.view.state().get_before(map, key, seqno)?),
            None => Ok(self.view.get(map, key).cloned()),
        }
    }

    /// The account at `address`, if there is one.
    pub(crate) fn account(&self, address: Address) -> Result<Option<Account>, StateError> {
        let record = self.value(&self.maps.accounts, &self.maps.key(address.as_slice()))?;
        record.map(|record| Account::decode(record.as_slice())).transpose()
    }

    /// The account at `address`, as the EVM wants it.
    pub(crate) fn info(&self, address: Address) -> Result<Option<AccountInfo>, StateError> {
        let info = |account: Account| AccountInfo {
            balance: account.balance,
            nonce: account.nonce,
            code_hash: account.code_hash.unwrap_or(KECCAK256_EMPTY),
            code: account.code_hash.is_none().then(Bytecode::default),
            account_id: None,
        };
        Ok(self.account(address)?.map(info))
    }

    /// Whether the instance is [known to have ether](HAS_ETHER).
    pub(crate) fn has_ether(&self) -> bool {
        self.view.has(&self.maps.meta, HAS_ETHER)
    }

    /// The word in a storage slot.
    pub(crate) fn slot(&self, address: Address, slot: U256) -> Result<U256, StateError> {
        let record = self.value(&self.maps.storage, &self.maps.key(&account::slot_key(address, slot)))?;
        record.map_or(Ok(U256::ZERO), |record| account::word_decode(record.as_slice()))
    }

    /// The code with this hash, analysed.
    pub(crate) fn code(&self, hash: B256) -> Result<Bytecode, StateError> {
        if hash == KECCAK256_EMPTY {
            return Ok(Bytecode::default());
        }
        self.codes.get_or_load(hash, self.meter, || {
            let code =
                self.view.get(&self.maps.code, &self.maps.key(hash.as_slice())).ok_or(StateError::Damaged("code"))?;
            Ok(code.to_bytes().into())
        })
    }

    /// The hash of the code that a call to `address` runs: its own, or that of its delegate (EIP-7702).
    pub(crate) fn running_code_hash(&self, address: Address) -> Result<Option<B256>, StateError> {
        let Some(hash) = self.account(address)?.and_then(|account| account.code_hash) else { return Ok(None) };
        match self.code(hash)?.eip7702_address() {
            Some(delegate) => Ok(self.account(delegate)?.and_then(|account| account.code_hash)),
            None => Ok(Some(hash)),
        }
    }

    /// The records of access rules.
    pub(crate) fn records(&self) -> Records<'_> {
        Records { source: self }
    }

    /// The table of access rules that applies to `address`.
    pub(crate) fn table_of(&self, address: Address) -> Result<Option<Digest>, StateError> {
        match self.records().own_table(address)? {
            Some(table) => Ok(Some(table)),
            None => self.table_of_code(self.running_code_hash(address)?),
        }
    }

    /// The table of the accounts that run the code with this hash, and have no table of their own.
    pub(crate) fn table_of_code(&self, hash: Option<B256>) -> Result<Option<Digest>, StateError> {
        let hash = hash.unwrap_or(KECCAK256_EMPTY);
        if let Some(table) = self.records().code_table(hash)? {
            return Ok(Some(table));
        }
        let Some(table) = self.records().entry_point_table()? else { return Ok(None) };
        Ok(is_entry_point(self.code(hash)?.original_byte_slice()).then_some(table))
    }

    /// The number of the latest closed block.
    pub(crate) fn head(&self) -> Result<Option<u64>, StateError> {
        self.view.get(&self.maps.meta, HEAD).map(|record| number_decode(record.as_slice())).transpose()
    }

    /// The closed block with this number, if its record exists. Readers use [`super::retention::Retention::block`].
    pub(crate) fn block(&self, number: u64) -> Result<Option<Block>, StateError> {
        let record = self.maps.blocks.get(self.view, &number.to_be_bytes())?;
        record.map(|record| Block::decode(record.as_slice())).transpose()
    }

    /// Block 0 as the state keeps it: see [`BLOCK_ZERO`].
    pub(crate) fn kept_block_zero(&self) -> Result<Option<Block>, StateError> {
        self.view.get(&self.maps.meta, BLOCK_ZERO).map(|record| Block::decode(record.as_slice())).transpose()
    }

    /// The first stored block with a number from `from` to `to`, inclusive.
    pub(crate) fn first_block(&self, from: u64, to: u64) -> Result<Option<Block>, StateError> {
        let entry = self.maps.blocks.first(self.view, &from.to_be_bytes(), &to.to_be_bytes())?;
        entry.map(|(_, record)| Block::decode(record.as_slice())).transpose()
    }

    /// The number of the closed block with this hash.
    pub(crate) fn number_of(&self, hash: B256) -> Result<Option<u64>, StateError> {
        let record = self.maps.numbers.get(self.view, hash.as_slice())?;
        record.map(|record| number_decode(record.as_slice())).transpose()
    }

    /// One of the last 256 blocks.
    pub(crate) fn ancestor(&self, number: u64) -> Result<Option<Ancestor>, StateError> {
        let record = self.value(&self.maps.ancestors, &number.to_be_bytes())?;
        record.map(|record| Ancestor::decode(number, record.as_slice())).transpose()
    }

    /// The latest block of a live instance, which always has one. Its time is [in seconds](Self::seconds).
    pub(crate) fn latest(&self) -> Result<Ancestor, StateError> {
        let head = self.head()?.ok_or(StateError::Damaged("head"))?;
        let latest = self.ancestor(head)?.ok_or(StateError::Damaged("head"))?;
        Ok(self.in_seconds(latest))
    }

    /// `block` with its time [in seconds](Self::seconds).
    pub(crate) fn in_seconds(&self, block: Ancestor) -> Ancestor {
        Ancestor { timestamp: self.seconds(block.timestamp), ..block }
    }

    /// The timestamp of a block in seconds. GoQuorum's Raft counts nanoseconds.
    ///
    /// Revisions before 3 take those for seconds. No live block is older than its parent, so their time stands still.
    pub(crate) fn seconds(&self, timestamp: u64) -> u64 {
        if timestamp >= NANOSECONDS_FROM && revision(self.view) >= 3 { timestamp / 1_000_000_000 } else { timestamp }
    }

    /// Where the transaction with this hash is.
    pub(crate) fn position(&self, hash: B256) -> Result<Option<Position>, StateError> {
        let record = self.maps.positions.get(self.view, hash.as_slice())?;
        record.map(|record| Position::decode(record.as_slice())).transpose()
    }

    /// The transaction at `position`.
    pub(crate) fn transaction(&self, position: Position) -> Result<Option<SignedTransaction>, StateError> {
        let record = self.maps.transactions.get(self.view, &self.maps.key(&position.key()))?;
        record.as_ref().map(transaction_decode).transpose()
    }

    /// The receipt of the transaction at `position`.
    pub(crate) fn receipt(&self, position: Position) -> Result<Option<Receipt>, StateError> {
        let record = self.maps.receipts.get(self.view, &self.maps.key(&position.key()))?;
        record.map(|record| Receipt::decode(record.as_slice())).transpose()
    }

    /// Whether the transaction at `position`, which exists, has succeeded.
    pub(crate) fn has_succeeded(&self, position: Position) -> Result<bool, StateError> {
        let record = self.maps.receipts.get(self.view, &self.maps.key(&position.key()))?;
        Receipt::decode_success(record.ok_or(StateError::Damaged("receipt"))?.as_slice())
    }

    /// The first position with a receipt, from `from` up to the end of the block `last`.
    pub(crate) fn first_receipt(&self, from: Position, last: u64) -> Result<Option<Position>, StateError> {
        let [from, to] = [from, Position { block: last, index: u32::MAX }].map(Position::key);
        let first = self.maps.receipts.first(self.view, &self.maps.key(&from), &self.maps.key(&to))?;
        first.map(|(key, _)| Position::decode(&key.as_slice()[key.as_slice().len() - from.len()..])).transpose()
    }

    /// The hashes of the transactions in a closed block, in order.
    pub(crate) fn transaction_hashes(&self, block: &Block) -> Result<Vec<B256>, StateError> {
        if block.transactions == 0 {
            return Ok(Vec::new());
        }
        let record = self.maps.contents.get(self.view, &block.header.number.to_be_bytes())?;
        let record = record.ok_or(StateError::Damaged("list of transactions"))?;
        Ok(record.as_slice().as_chunks().0.iter().copied().map(B256::new).collect())
    }

    /// The receipts of the first `count` transactions of a block, in order.
    pub(crate) fn receipts(&self, block: u64, count: u32) -> impl Iterator<Item = Result<Receipt, StateError>> {
        let at = move |index| self.receipt(Position { block, index })?.ok_or(StateError::Damaged("receipt"));
        (0..count).map(at)
    }
}

/// The keys from `from` up to and including `to`.
pub(crate) const fn between<'k>(from: &'k [u8], to: &'k [u8]) -> (Bound<&'k [u8]>, Bound<&'k [u8]>) {
    (Bound::Included(from), Bound::Included(to))
}

/// Appends the records of the transaction at `position`: its bytes, its receipt, and where it is. Returns the size of the receipt.
pub(crate) fn append_transaction(
    history: &mut impl Append,
    maps: &Maps,
    position: Position,
    (sender, raw): (Address, &[u8]),
    receipt: &Receipt,
) -> usize {
    let key = position.key();
    history.append(maps.transactions.name(), &key, |out| {
        out.extend_from_slice(sender.as_slice());
        out.extend_from_slice(raw);
    });
    history.append(maps.positions.name(), receipt.hash.as_slice(), |out| out.extend_from_slice(&key));
    let mut size = 0;
    history.append(maps.receipts.name(), &key, |out| {
        let start = out.len();
        receipt.encode_into(out);
        size = out.len() - start;
    });
    size
}

/// The stored form of a transaction: the sender and the signed bytes.
pub(crate) fn transaction_encode(SignedTransaction { sender, raw }: &SignedTransaction) -> Vec<u8> {
    [sender.as_slice(), &raw[..]].concat()
}

fn transaction_decode(value: &Value) -> Result<SignedTransaction, StateError> {
    let bytes = value.to_bytes();
    if bytes.len() < 20 {
        return Err(StateError::Damaged("transaction"));
    }
    Ok(SignedTransaction { sender: Address::from_slice(&bytes[..20]), raw: bytes.slice(20..) })
}

fn number_decode(record: &[u8]) -> Result<u64, StateError> {
    record.try_into().map(u64::from_be_bytes).map_err(|_| StateError::Damaged("block number"))
}

impl<L: Lookup> RecordSource for Store<'_, L> {
    fn record(&self, key: &[u8]) -> Result<Option<Value>, StateError> {
        self.value(&self.maps.access, key)
    }
}

/// What the EVM reads.
impl<L: Lookup> DatabaseRef for Store<'_, L> {
    type Error = StateError;

    fn basic_ref(&self, address: Address) -> Result<Option<AccountInfo>, StateError> {
        self.info(address)
    }

    fn code_by_hash_ref(&self, code_hash: B256) -> Result<Bytecode, StateError> {
        self.code(code_hash)
    }

    fn storage_ref(&self, address: Address, index: U256) -> Result<U256, StateError> {
        self.slot(address, index)
    }

    fn block_hash_ref(&self, number: u64) -> Result<B256, StateError> {
        Ok(self.ancestor(number)?.map_or(B256::ZERO, |ancestor| ancestor.hash))
    }
}
