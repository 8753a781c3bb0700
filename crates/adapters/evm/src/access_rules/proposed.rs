//! The records as they would be if a contract had another table. The check of rules runs its inner calls against them.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use synod_kv::Value;
use synod_types::Encode as _;

use super::records::{Key, RecordSource, Records};
use super::table::Table;
use crate::error::StateError;

/// The records of `base`, with a table that is not stored.
pub(crate) struct Proposed<S> {
    base: S,
    /// `None` hides a record of `base`.
    records: BTreeMap<Vec<u8>, Option<Value>>,
}

impl<S: RecordSource> Proposed<S> {
    pub(crate) fn new(base: S, contract: Address, table: &Table) -> Self {
        let id = synod_crypto::sha256(&[table.document.as_bytes()]);
        let of_table = [(Key::AccountTable(contract), id.to_bytes()), (Key::Readers(id), table.readers.to_bytes())];
        let of_rules = table.rules.iter().map(|(subject, rule)| (Key::Rule(id, *subject), rule.to_bytes()));
        let mut records = BTreeMap::new();
        for (key, record) in of_table.into_iter().chain(of_rules) {
            records.insert(key.with_bytes(<[u8]>::to_vec), Some(Value::from(record)));
        }
        // A new table ends what the contract was at its start.
        records.insert(Key::Start(contract).with_bytes(<[u8]>::to_vec), None);
        Self { base, records }
    }

    pub(crate) fn records(&self) -> Records<'_> {
        Records { source: self }
    }
}

impl<S: RecordSource> RecordSource for Proposed<S> {
    fn record(&self, key: &[u8]) -> Result<Option<Value>, StateError> {
        match self.records.get(key) {
            Some(record) => Ok(record.clone()),
            None => self.base.record(key),
        }
    }
}
