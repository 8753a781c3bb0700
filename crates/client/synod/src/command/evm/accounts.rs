//! The member `alloc` of a genesis file.

use std::collections::BTreeMap;

use alloy_genesis::GenesisAccount;
use alloy_primitives::{Address, B256, Bytes};
use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};
use synod_evm::geth::{Account, Data, Integer, Word};

use super::dialect::{Dialect, without_prefix};
use super::object::{Object, is_among};

/// The first state of a chain.
#[derive(Default)]
pub struct Accounts {
    pub by_address: BTreeMap<Address, GenesisAccount>,
    /// The first likely mistake that clients accept, such as a misspelt field. Only blocks can show that a chain ran with it.
    pub mistake: Option<String>,
    /// For each kind of doubtful entry: the first one, and their number.
    doubts: BTreeMap<&'static str, (String, usize)>,
}

/// The fields of an account, and the usual notes beside them.
const FIELDS: &str = "balance nonce code storage comment privateKey secretKey";

impl Accounts {
    /// Reads `alloc` as `dialect` does.
    pub fn read(alloc: &Object<'_>, dialect: Dialect) -> Result<Self, String> {
        let mut accounts = Self::default();
        for (key, value) in alloc.entries() {
            let invalid = || format!("{} is not an address of 40 hexadecimal digits", alloc.path(key));
            let address = dialect.parse_address(key).ok_or_else(invalid)?;
            if without_prefix(key).len() < 2 * address.len() {
                accounts.doubt(alloc.path(key), "has fewer than 40 digits; Besu adds zeros on the left");
            }
            let fields = alloc.child(key, value)?;
            if let Some((unknown, _)) = fields.entries().find(|(field, _)| !is_among(field, FIELDS)) {
                accounts.doubt(fields.path(unknown), "is no field of an account, and is skipped");
                let refusal = alloc.read::<Account>(key, value).err().filter(|error| error.contains("unknown field"));
                accounts.mistake = accounts.mistake.or(refusal);
            }
            let account = accounts.read_account(&fields, dialect)?;
            if accounts.by_address.insert(address, account).is_some() {
                accounts.doubt(address.to_string(), "is listed twice in alloc; the later entry counts");
            }
        }
        Ok(accounts)
    }

    /// One line for each kind of doubtful entry.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.doubts.iter().map(|(doubt, (first, count))| match count {
            1 => format!("{first} {doubt}"),
            _ => format!("{first} {doubt} ({count} such entries in all)"),
        })
    }

    fn read_account(&mut self, fields: &Object<'_>, dialect: Dialect) -> Result<GenesisAccount, String> {
        for field in ["balance", "nonce", "code", "storage"] {
            if fields.entries().filter(|(key, _)| key.eq_ignore_ascii_case(field)).count() > 1 {
                self.repeated(fields.path(field));
            }
        }
        let nonce = dialect.quantity::<u64>(fields, "nonce")?;
        if nonce > Some(9) && fields.text("nonce").is_some_and(|text| without_prefix(text) == text) {
            self.doubt(fields.path("nonce"), "lacks 0x, so it is hexadecimal for Besu, and decimal for other clients");
        }
        let Integer(balance) = fields.get("balance")?.unwrap_or_default();
        Ok(GenesisAccount {
            balance,
            nonce,
            code: Some(code(fields, dialect)?),
            storage: Some(self.read_storage(&fields.object("storage")?)?),
            ..GenesisAccount::default()
        })
    }

    fn read_storage(&mut self, slots: &Object<'_>) -> Result<BTreeMap<B256, B256>, String> {
        let mut storage = BTreeMap::new();
        for (key, value) in slots.entries() {
            let slot = Word::deserialize(StrDeserializer::<Error>::new(key));
            let Word(slot) = slot.map_err(|error| format!("{}: {error}", slots.path(key)))?;
            let Word(word) = slots.read(key, value)?;
            if storage.insert(B256::from(slot), B256::from(word)).is_some() {
                self.repeated(slots.path(key));
            }
        }
        Ok(storage)
    }

    fn repeated(&mut self, path: String) {
        self.mistake.get_or_insert_with(|| format!("{path} is listed twice"));
        self.doubt(path, "is listed twice; the later value counts");
    }

    fn doubt(&mut self, entry: String, doubt: &'static str) {
        let (_, count) = self.doubts.entry(doubt).or_insert((entry, 0));
        *count += 1;
    }
}

/// Besu puts a zero before an odd number of digits.
fn code(fields: &Object<'_>, dialect: Dialect) -> Result<Bytes, String> {
    match fields.text("code").map(without_prefix) {
        Some(digits) if dialect == Dialect::Besu && digits.len() % 2 == 1 => {
            format!("0{digits}").parse().map_err(|cause| format!("{} is not hexadecimal: {cause}", fields.path("code")))
        }
        _ => Ok(fields.get::<Data>("code")?.unwrap_or_default().0),
    }
}
