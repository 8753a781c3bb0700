//! Translates the writes of the Ethereum adapter from its format 1 to its format 2.
//!
//! Accounts, storage, code, transactions and the indexes keep their bytes, in maps of other names. The other records:
//!
//! ```text
//!            format 1                           format 2
//! instance   1, rules, kind                     2, rules, kind with the empty blocks of a live one, no import
//! block      hash, rest                         hash, the seqno at which it begins, rest
//! receipt    status, rest                       flags, the transaction's hash, its seqno, rest
//! ancestor   hash; only before an import        hash, time; also the last 256 blocks
//! contents   none                               the hashes of a block's transactions
//! ```

use std::collections::{BTreeMap, BTreeSet};

use alloy_consensus::Header;
use alloy_rlp::Decodable as _;
use serde_json::Value as Json;
use synod_evm::Origin;
use synod_kv::{MapName, WriteSet};
use synod_ledger::adapter_claims;
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{Decoder, Digest, Seqno};

/// The instances after the writes so far.
#[derive(Default)]
pub(crate) struct Instances(BTreeMap<String, Instance>);

#[derive(Default)]
struct Instance {
    name: String,
    is_live: bool,
    /// The first transaction of the open block.
    begins: Option<Seqno>,
    /// The hashes of the open block's transactions, by position.
    hashes: BTreeMap<Vec<u8>, [u8; 32]>,
    /// The numbers in the map of ancestors.
    ancestors: BTreeSet<u64>,
}

/// A transaction of the new ledger.
#[derive(Default)]
pub(crate) struct Translated {
    pub(crate) seqno: Seqno,
    pub(crate) writes: WriteSet,
    /// The claims of its receipt.
    pub(crate) claims: Option<Digest>,
}

/// The adapter's settings, with the defaults of format 1 stated. `None` if they are malformed.
pub(crate) fn settings(old: &[u8]) -> Option<String> {
    let mut settings: Json = serde_json::from_slice(old).ok()?;
    for instance in settings.get_mut("instances")?.as_array_mut()? {
        instance.as_object_mut()?.entry("fork").or_insert_with(|| "prague".into());
    }
    // Every actor could import chains.
    settings.as_object_mut()?.insert("import".into(), true.into());
    Some(settings.to_string())
}

/// The order in which the writes of one transaction are translated: later ones need what earlier ones say.
pub(crate) fn order(map: &MapName) -> u8 {
    match map.as_str().rsplit('.').next() {
        Some("instances") => 0,
        Some("positions") => 1,
        Some("blocks") => 3,
        _ => 2,
    }
}

impl Instances {
    /// Translates a write to the map `evm.<map>`. `None` if the adapter makes no such write.
    pub(crate) fn translate(
        &mut self,
        map: &str,
        key: &[u8],
        value: Option<&[u8]>,
        new: &mut Translated,
    ) -> Option<()> {
        match map.split_once('.') {
            Some((name, thing)) => self.0.get_mut(name)?.translate(thing, key, value, new),
            None if map == "instances" => self.instance(str::from_utf8(key).ok()?, value?, new),
            None => None,
        }
    }

    fn instance(&mut self, name: &str, record: &[u8], new: &mut Translated) -> Option<()> {
        let mut input = Decoder::new(record);
        input.constant(1u8).ok()?;
        input.raw(CHAIN_ID_SIZE).ok()?;
        let forks = input.count(record.len()).ok()?;
        input.raw(forks * FORK_SIZE + LIMITS_SIZE).ok()?;
        let (rules, kind) = (&record[1..input.offset()], input.rest());
        let is_live = kind == [0];
        let kind = if is_live { &LIVE[..] } else { kind };
        new.writes.put(&INSTANCES, name.as_bytes(), join(&[&[2], rules, kind, &[0]])?);
        if !self.0.contains_key(name) {
            let instance = Instance { name: name.to_owned(), is_live, ..Instance::default() };
            if !is_live {
                new.writes.put(&instance.map("meta")?, b"flaw", UNVERIFIED.as_bytes());
            }
            self.0.insert(name.to_owned(), instance);
        }
        Some(())
    }
}

impl Instance {
    fn translate(&mut self, thing: &str, key: &[u8], value: Option<&[u8]>, new: &mut Translated) -> Option<()> {
        let (thing, value) = match (thing, value) {
            ("meta", Some(block)) if key == b"open" => {
                self.begins = Some(new.seqno);
                ("meta", Some(block_record(block, new.seqno)?))
            }
            ("positions", Some(position)) => {
                self.begins.get_or_insert(new.seqno);
                self.hashes.insert(position.to_vec(), key.try_into().ok()?);
                ("_positions", Some(position.to_vec()))
            }
            ("ancestors", Some(hash)) => {
                self.ancestors.insert(u64::from_be_bytes(key.try_into().ok()?));
                ("ancestors_", Some(join(&[hash, &[0; 8]])?))
            }
            ("receipts", Some(receipt)) => ("_receipts", Some(self.receipt(key, receipt, new)?)),
            ("blocks", Some(block)) => ("_blocks", Some(self.close(key, block, new)?)),
            ("transactions", Some(same)) => ("_transactions", Some(same.to_vec())),
            ("numbers", Some(same)) => ("_numbers", Some(same.to_vec())),
            ("logs", Some(same)) => ("_logs", Some(same.to_vec())),
            ("accounts", same) => ("accounts_", same.map(<[u8]>::to_vec)),
            ("storage", same) => ("storage_", same.map(<[u8]>::to_vec)),
            ("code" | "meta", same) => (thing, same.map(<[u8]>::to_vec)),
            _ => return None,
        };
        match value {
            Some(value) => new.writes.put(&self.map(thing)?, key, value),
            None => new.writes.remove(&self.map(thing)?, key),
        }
        Some(())
    }

    /// The new record of a receipt. Also sets the claims.
    fn receipt(&self, position: &[u8], record: &[u8], new: &mut Translated) -> Option<Vec<u8>> {
        let (hash, (status, rest)) = (self.hashes.get(position)?, record.split_first()?);
        let (succeeded, origin) = (*status != 0, if self.is_live { Origin::Live } else { Origin::Imported });
        let claims = synod_evm::claims(&self.name, origin, (*hash).into(), succeeded);
        new.claims = Some(adapter_claims(synod_evm::NAME, claims));
        join(&[&[u8::from(succeeded) | HAS_SEQNO], hash, &varint(new.seqno.0), rest])
    }

    /// The new record of a closed block. Also writes its contents, and makes it the latest ancestor.
    fn close(&mut self, key: &[u8], record: &[u8], new: &mut Translated) -> Option<Vec<u8>> {
        let number = u64::from_be_bytes(key.try_into().ok()?);
        let hashes: Vec<u8> = std::mem::take(&mut self.hashes).into_values().flatten().collect();
        if !hashes.is_empty() {
            new.writes.put(&self.map("_contents")?, key, join(&[&hashes])?);
        }
        let (hash, rest) = record.split_first_chunk::<32>()?;
        // The header follows the number of transactions and the size.
        let mut header = after_varint(after_varint(rest)?)?;
        let time = Header::decode(&mut header).ok()?.timestamp;
        let (map, kept) = (self.map("ancestors_")?, self.ancestors.split_off(&number.saturating_sub(ANCESTORS - 1)));
        for outdated in std::mem::replace(&mut self.ancestors, kept) {
            new.writes.remove(&map, outdated.to_be_bytes());
        }
        self.ancestors.insert(number);
        new.writes.put(&map, key, join(&[hash, &time.to_be_bytes()])?);
        // Block 0 of a live instance has no transaction.
        block_record(record, self.begins.take().unwrap_or_default())
    }

    fn map(&self, thing: &str) -> Option<MapName> {
        let space = if self.is_live { "evm" } else { "evm.import" };
        MapName::new(&format!("{space}.{}.{thing}", self.name)).ok()
    }
}

fn block_record(old: &[u8], begins: Seqno) -> Option<Vec<u8>> {
    let (hash, rest) = old.split_first_chunk::<32>()?;
    join(&[hash, &varint(begins.0), rest])
}

/// The parts as one value; `None` if it is too large.
fn join(parts: &[&[u8]]) -> Option<Vec<u8>> {
    let value = parts.concat();
    (value.len() <= VALUE_BYTES_MAX).then_some(value)
}

/// A number in LEB128.
fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

fn after_varint(bytes: &[u8]) -> Option<&[u8]> {
    bytes.iter().position(|byte| *byte < 0x80).map(|last| &bytes[last + 1..])
}

const INSTANCES: MapName = MapName::from_static("evm.instances");

/// The sizes of the fields of an instance, in bytes.
const CHAIN_ID_SIZE: usize = 8;
const FORK_SIZE: usize = 10;
const LIMITS_SIZE: usize = 24;

/// The kind of a live instance with the default settings: transparent, with 8 empty blocks after a transaction.
const LIVE: [u8; 2] = [2, 8];

/// The flag of a receipt with a seqno.
const HAS_SEQNO: u8 = 4;

/// The number of blocks that the opcode BLOCKHASH reaches.
const ANCESTORS: u64 = 256;

/// Why no live instance can continue an old import.
const UNVERIFIED: &str = "it began in block format 1, whose nodes did not verify imports";
