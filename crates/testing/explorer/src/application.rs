//! The application. It writes messages, payloads and transactions of Ethereum, and finds them again.

use std::collections::BTreeSet;
use std::time::Duration;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use synod_crypto::sha256;
use synod_types::{ActorId, Digest};

use crate::backend::{Backend, Method, Request, Response};
use crate::consortium::Actor;
use crate::dice::Dice;
use crate::knowledge::Knowledge;
use crate::record::{Place, Record};
use crate::violation::{Checked, violated};

/// A client of all organisations.
pub struct Application<'a, B> {
    backend: &'a B,
    knowledge: &'a Knowledge,
    dice: Dice,
}

impl<'a, B: Backend> Application<'a, B> {
    /// An application that draws its records with `dice`.
    pub const fn new(backend: &'a B, knowledge: &'a Knowledge, dice: Dice) -> Self {
        Self { backend, knowledge, dice }
    }

    /// Writes whenever the explorer allows it, until the lifetime ends.
    ///
    /// # Errors
    /// The first violation, which also ends the lifetime.
    pub async fn write_all_the_while(&self) -> Checked {
        while !self.knowledge.facts().has_ended {
            if self.begin_write() {
                self.write(self.dice.pick(&self.adapters())).await.inspect_err(|_| self.knowledge.end())?;
                self.knowledge.facts().is_writing = false;
            }
            let pause_ms = B::WRITE_PAUSE_MS.start + self.dice.below(B::WRITE_PAUSE_MS.len());
            self.backend.sleep(Duration::from_millis(pause_ms as u64)).await;
        }
        Ok(())
    }

    fn begin_write(&self) -> bool {
        let mut facts = self.knowledge.facts();
        facts.is_writing = facts.may_write;
        facts.is_writing
    }

    /// The adapters of the network that get records.
    pub(crate) fn adapters(&self) -> Vec<&'static str> {
        let consortium = self.knowledge.consortium();
        ["log", "payloads", "evm"].into_iter().filter(|name| consortium.has_adapter(name)).collect()
    }

    /// Writes a random record to an adapter. If an outage leaves its fate unknown, tries again with another record.
    pub(crate) async fn write(&self, adapter: &str) -> Checked<Record> {
        let until = self.backend.now() + B::PATIENCE;
        while self.backend.now() < until {
            let Some(record) = self.try_to_write(adapter).await? else { continue };
            let mut facts = self.knowledge.facts();
            if let Some(earlier) = facts.records.iter().chain(&facts.lost).find(|earlier| earlier.txid == record.txid) {
                return violated("no ID names two things", format!("{earlier:?} and {record:?}"));
            }
            facts.records.push(record.clone());
            return Ok(record);
        }
        violated("the network commits", format!("no write to {adapter} has succeeded for {:?}", B::PATIENCE))
    }

    async fn try_to_write(&self, adapter: &str) -> Checked<Option<Record>> {
        let consortium = self.knowledge.consortium();
        let number = self.next_number();
        let author = self.dice.pick(&consortium.actors);
        let content = format!("{} record {number}", self.knowledge.marker);
        let readers = match adapter {
            "log" => self.dice.sample(consortium.actors, 1),
            // A sole holder has the last copy, and a second one lets a node repair a damaged copy.
            "payloads" => self.dice.sample(consortium.owners(), 1 + self.dice.below(2)),
            _ => Vec::new(),
        };
        let readers = readers.iter().map(|reader| reader.id).collect();
        let request = write_request(adapter, number, &content, &readers);
        let response = self.backend.send(author, &request).await?;
        if response.status == 503 {
            return Ok(None);
        }
        let Some(place) = place_in(&response, adapter, number) else {
            return violated("a valid write succeeds", format!("{response:?} for {content} in {adapter}"));
        };
        let cosigners = consortium.cosigners;
        let mut record = Record { txid: response.txid, author: author.id, readers, content, place, cosigners };
        if let Place::Payload { id, .. } = record.place {
            record.place = Place::Payload { id, is_stored: self.upload(author, &record, id).await? };
        }
        Ok(Some(record))
    }

    fn next_number(&self) -> u64 {
        let mut facts = self.knowledge.facts();
        facts.attempts += 1;
        facts.attempts
    }

    /// Whether a node acknowledges the content. The holders may have lost their last nodes meanwhile, or these may be off.
    pub(crate) async fn upload(&self, author: Actor, record: &Record, id: u64) -> Checked<bool> {
        for _ in 0..UPLOAD_ATTEMPTS {
            let consortium = self.knowledge.consortium();
            for node in record.readers.iter().flat_map(|holder| consortium.nodes_of(*holder)) {
                if self.backend.upload(author, node, record, id).await? {
                    return Ok(true);
                }
            }
            self.backend.sleep(UPLOAD_PAUSE).await;
        }
        Ok(false)
    }

    /// Whether `reader` finds a record. Anything else under the record's ID is a violation.
    pub(crate) async fn finds(&self, reader: Actor, record: &Record) -> Checked<bool> {
        let request = match record.place {
            Place::Message(key) => Request::get("log", format!("private/{key}?author={}", record.author)),
            Place::Payload { id, .. } => Request::get("payloads", id.to_string()),
            Place::Transaction(hash) => json_rpc("eth_getTransactionByHash", format!("0x{hash}")),
        };
        let response = self.backend.send(reader, &request).await?;
        let content = record.content.as_bytes();
        let is_same = match (response.status, &record.place) {
            (404, _) => return Ok(false),
            (200, Place::Message(_)) => response.body == record.content,
            (200, Place::Payload { .. }) => response.json()["digest"] == sha256(&[content]).to_hex(),
            (200, Place::Transaction(_)) => match response.json().get("result") {
                Some(Value::Null) => return Ok(false),
                Some(transaction) => transaction["input"] == prefixed_hex(content),
                None if response.json()["error"]["code"] == HISTORY_DELETED => return Ok(false),
                None => return violated("the network answers reads", format!("{response:?} for {record:?}")),
            },
            _ => return violated("the network answers reads", format!("{response:?} for {record:?}")),
        };
        if !is_same {
            return violated("no ID names two things", format!("{response:?} is not {record:?}"));
        }
        Ok(true)
    }
}

fn write_request(adapter: &str, number: u64, content: &str, readers: &BTreeSet<ActorId>) -> Request {
    let readers: Vec<_> = readers.iter().map(ActorId::to_hex).collect();
    match adapter {
        "log" => Request::new(Method::Put, "log", format!("private/{number}?readers={}", readers.join(",")), content),
        "payloads" => {
            let digest = sha256(&[content.as_bytes()]);
            let description = json!({"digest": digest, "size": content.len(), "holders": readers});
            Request::new(Method::Post, "payloads", "", description.to_string())
        }
        _ => json_rpc("eth_sendRawTransaction", prefixed_hex(&keyless_transaction(content.as_bytes()))),
    }
}

/// The place of a new record, if the response says that it is written.
fn place_in(response: &Response, adapter: &str, number: u64) -> Option<Place> {
    if response.status != 200 {
        return None;
    }
    match adapter {
        "log" => Some(Place::Message(number)),
        "payloads" => Some(Place::Payload { id: response.json()["id"].as_u64()?, is_stored: false }),
        _ => Digest::from_hex(response.json()["result"].as_str()?.strip_prefix("0x")?).map(Place::Transaction),
    }
}

fn json_rpc(method: &str, parameter: String) -> Request {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": [parameter]});
    Request::new(Method::Post, "evm", INSTANCE, call.to_string())
}

/// A legacy transaction with the signature r = s = 1. Each `input` recovers to another sender, whose nonce is 0.
fn keyless_transaction(input: &[u8]) -> Vec<u8> {
    const ZERO: &[u8] = &[];
    let gas = 50_000_u16.to_be_bytes();
    let recipient = [0xaa; 20];
    let v = (2 * CHAIN_ID + 35).to_be_bytes();
    // The fields that are zero are the nonce, the price of gas and the value.
    let fields: [&[u8]; 9] = [ZERO, ZERO, &gas, &recipient, ZERO, input, &v, &[1], &[1]];
    let mut encoded = Vec::new();
    alloy_rlp::encode_list::<_, [u8]>(&fields, &mut encoded);
    encoded
}

fn prefixed_hex(bytes: &[u8]) -> String {
    format!("0x{}", HEXLOWER.encode(bytes))
}

/// The name of the Ethereum instance that a back end must configure.
pub const INSTANCE: &str = "main";

/// Its chain ID.
pub const CHAIN_ID: u16 = 1337;

/// The error code of JSON-RPC for a read from before the horizon.
const HISTORY_DELETED: u64 = 4444;

/// How often an author tries to send a content to the nodes of its holders.
const UPLOAD_ATTEMPTS: usize = 5;

/// The pause between two of these attempts.
const UPLOAD_PAUSE: Duration = Duration::from_millis(300);
