//! The state as the processors of one batch see it: the ledger's values, under the writes of the batch so far.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::{random_bytes, sha256};
use synod_sawtooth::query::ValueAt;
use synod_sawtooth::{Address, Change, EXECUTION_BYTES_MAX, Event, ITEMS_MAX, ParsedHeader, Prefix, Read, Receipt};

use super::ledger::{Ledger, LedgerError};
use super::messages::Entry;

type Values = BTreeMap<Address, Option<Bytes>>;

/// What a batch has read and written. Methods for processors return `None` to refuse the request.
pub(super) struct Context {
    ledger: Ledger,
    reads: Values,
    read_bytes: usize,
    /// The writes of the earlier transactions.
    writes: Values,
    receipts: Vec<Receipt>,
    /// Writes, events with their attributes, and receipt data.
    items: usize,
    written_bytes: usize,
    current: Current,
    /// It overrides the processor's verdict, because the processor has seen a refusal that Sawtooth would not have given.
    interruption: Option<Interruption>,
}

/// The transaction that is being processed.
#[derive(Default)]
struct Current {
    context_id: String,
    inputs: Vec<Prefix>,
    outputs: Vec<Prefix>,
    writes: Values,
    receipt: Receipt,
}

/// Why a request of a processor was refused although the header allows it.
pub(super) enum Interruption {
    Ledger(LedgerError),
    TooLarge,
}

/// The most that a Sawtooth batch may read, in bytes. The gateway keeps it in memory.
const READ_BYTES_MAX: usize = 32 << 20;

impl Context {
    pub fn new(ledger: Ledger) -> Self {
        let (reads, writes, receipts, current) = Default::default();
        Self { ledger, reads, read_bytes: 0, writes, receipts, items: 0, written_bytes: 0, current, interruption: None }
    }

    /// Begins the next transaction.
    pub fn begin(&mut self, ParsedHeader { inputs, outputs, .. }: &ParsedHeader) {
        let context_id = u128::from_le_bytes(random_bytes()).to_string();
        self.current = Current { context_id, inputs: inputs.clone(), outputs: outputs.clone(), ..Current::default() };
    }

    /// Ends the transaction.
    pub fn end(&mut self) -> Result<(), Interruption> {
        let Current { writes, receipt, .. } = std::mem::take(&mut self.current);
        let changes =
            writes.iter().map(|(address, value)| Change { address: *address, value: value.clone() }).collect();
        self.receipts.push(Receipt { changes, ..receipt });
        self.writes.extend(writes);
        self.interruption.take().map_or(Ok(()), Err)
    }

    pub fn reads(&self) -> Vec<Read> {
        let digest = |value: &Bytes| sha256(&[value]);
        self.reads
            .iter()
            .map(|(address, value)| Read { address: *address, digest: value.as_ref().map(digest) })
            .collect()
    }

    pub fn into_receipts(self) -> Vec<Receipt> {
        self.receipts
    }

    /// The ID by which the processor names the current transaction.
    pub fn id(&self) -> &str {
        &self.current.context_id
    }

    /// An address without a value gets an entry with empty data.
    pub async fn get(&mut self, addresses: Vec<String>) -> Option<Vec<Entry>> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for text in addresses {
            let address = allowed(&self.current.inputs, &text)?;
            let known =
                [&self.current.writes, &self.writes, &self.reads].into_iter().find_map(|values| values.get(&address));
            let value = match known {
                Some(value) => value.clone(),
                None => self.read(address).await?,
            };
            let data = value.unwrap_or_default();
            // A request may repeat an address.
            bytes += data.len();
            self.require(bytes <= READ_BYTES_MAX)?;
            entries.push(Entry { address: text, data });
        }
        Some(entries)
    }

    /// Sets or deletes values, and returns their addresses.
    pub fn write(&mut self, values: impl Iterator<Item = (String, Option<Bytes>)>) -> Option<Vec<String>> {
        let checked = values.map(|(text, value)| Some((allowed(&self.current.outputs, &text)?, text, value)));
        let mut written = Vec::new();
        for (address, text, value) in checked.collect::<Option<Vec<_>>>()? {
            let size = |value: &Option<Bytes>| value.as_ref().map_or(0, Bytes::len);
            if let Some(replaced) = self.current.writes.remove(&address) {
                (self.items, self.written_bytes) = (self.items - 1, self.written_bytes - size(&replaced));
            }
            self.count(1, size(&value))?;
            self.current.writes.insert(address, value.map(|value| Bytes::copy_from_slice(&value)));
            written.push(text);
        }
        Some(written)
    }

    pub fn add_event(&mut self, event: Event) -> Option<()> {
        self.count(1 + event.attributes.len(), prost::Message::encoded_len(&event))?;
        self.current.receipt.events.push(Event { data: Bytes::copy_from_slice(&event.data), ..event });
        Some(())
    }

    pub fn add_receipt_data(&mut self, data: &[u8]) -> Option<()> {
        self.count(1, data.len())?;
        self.current.receipt.data.push(Bytes::copy_from_slice(data));
        Some(())
    }

    async fn read(&mut self, address: Address) -> Option<Option<Bytes>> {
        if self.interruption.is_some() {
            return None;
        }
        self.require(self.reads.len() < ITEMS_MAX && self.read_bytes <= READ_BYTES_MAX)?;
        let answer = self.ledger.ask(&ValueAt { address, block: None }).await;
        let (_, value) = answer.map_err(|error| self.interruption = Some(Interruption::Ledger(error))).ok()?;
        self.read_bytes += value.as_ref().map_or(0, Bytes::len);
        self.reads.insert(address, value.clone());
        Some(value)
    }

    fn count(&mut self, items: usize, bytes: usize) -> Option<()> {
        (self.items, self.written_bytes) = (self.items + items, self.written_bytes + bytes);
        self.require(self.items <= ITEMS_MAX && self.written_bytes <= EXECUTION_BYTES_MAX)
    }

    fn require(&mut self, is_within_limit: bool) -> Option<()> {
        if !is_within_limit {
            self.interruption = Some(Interruption::TooLarge);
        }
        is_within_limit.then_some(())
    }
}

fn allowed(prefixes: &[Prefix], address: &str) -> Option<Address> {
    Address::parse(address).filter(|address| Prefix::covers(prefixes, address))
}
