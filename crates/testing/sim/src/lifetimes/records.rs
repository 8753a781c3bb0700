//! What applications write during a lifetime, and who must be able to read it afterwards.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde_json::{Value, json};
use synod_companion::OwnCall;
use synod_crypto::sha256;
use synod_governance::bounded::List;
use synod_governance::{Request, Tables};
use synod_types::{ActorId, AdapterId, Encode, NodeId, TxId};

use super::parties::Parties;
use crate::applications::ethereum::{self, Wallet};
use crate::check::secrecy::MARKER;
use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::swarm::Delay;
use crate::users::{Http, Task, User};
use crate::world::World;

/// Something that an organisation has written.
#[derive(Clone, Debug)]
pub struct Record {
    pub txid: TxId,
    pub author: usize,
    /// The organisations that may read it, with its author.
    pub readers: BTreeSet<usize>,
    pub content: String,
    pub place: Place,
    /// Whether voters have co-signed ever since.
    pub is_certified: bool,
}

/// How a reader finds a record.
#[derive(Clone, Debug)]
pub enum Place {
    /// A private message, under the ID that its author had then.
    Message { author: ActorId, key: u64 },
    /// A payload. `is_stored` is false once a recovery or a vote has given up its content.
    Payload { id: u64, is_stored: bool },
    /// A confidential transaction of Ethereum, by its hash.
    Transaction(Value),
}

impl Record {
    /// Writes a random record. `number` is unique.
    pub async fn write(task: &Task<'_>, parties: &Parties, number: u64) -> Checked<Self> {
        let author = *task.prng().pick(&parties.numbers());
        let user = parties.current[&author].user(task)?;
        let other = *task.prng().pick(&parties.numbers());
        let other_id = parties.current[&other].user(task)?.actor.id;
        let content = format!("{MARKER} record {number}");
        let was_cosigned = is_cosigned(&task.world());
        let kind = task.prng().below(4);
        let has = |adapter: &str| has_adapter(&task.world(), adapter);
        let mut readers = BTreeSet::from([author, other]);
        let place = match kind {
            1 | 2 if has(synod_payloads::NAME) && !nodes_of(&task.world(), other_id).is_empty() => {
                store_payload(user, other_id, &content).await?
            }
            3 if has(synod_evm::NAME) => {
                readers = BTreeSet::from([author]);
                let receipt = Wallet::new(user).send(Address::repeat_byte(0xaa), content.clone().into_bytes()).await?;
                Place::Transaction(receipt.0["transactionHash"].clone())
            }
            _ => {
                let target = format!("private/{number}?readers={}", other_id.to_hex());
                succeed(user, &Http::put(synod_log::NAME, target, content.clone())).await?;
                Place::Message { author: user.actor.id, key: number }
            }
        };
        let is_certified = was_cosigned && is_cosigned(&task.world());
        Ok(Self { txid: task.last_write(), author, readers, content, place, is_certified })
    }

    /// Checks that its readers find this record, and that no other organisation does.
    pub async fn check_readers(&self, task: &Task<'_>, parties: &Parties) -> Checked {
        for (number, party) in &parties.current {
            let user = party.user(task)?;
            let seen = || format!("organisation {number}, {self:?}");
            match (self.readers.contains(number), self.is_found_by(user).await?) {
                (true, false) => return violated("an actor reads all that it could read before", seen()),
                (false, true) => return violated("an actor reads nothing more than before", seen()),
                (true, true) => self.check_content(user)?,
                (false, false) => {}
            }
        }
        Ok(())
    }

    /// Checks that the ID of this record, which a recovery has lost, names nothing else.
    pub async fn check_lost(&self, task: &Task<'_>, parties: &Parties) -> Checked {
        if task.world().truth.view_of(self.txid.seqno) == Some(self.txid.view) {
            return violated("no ID names two things", format!("{} names another transaction", self.txid));
        }
        let adapter = match self.place {
            Place::Message { .. } => synod_log::NAME,
            Place::Payload { .. } => synod_payloads::NAME,
            Place::Transaction(_) => synod_evm::NAME,
        };
        // The recovery may have lost the adapter too.
        if !has_adapter(&task.world(), adapter) {
            return Ok(());
        }
        for party in parties.current.values() {
            if self.is_found_by(party.user(task)?).await? {
                return violated("a recovery keeps nothing from after its backup", format!("{self:?}"));
            }
        }
        Ok(())
    }

    async fn is_found_by(&self, user: User<'_>) -> Checked<bool> {
        let (found, expected) = match &self.place {
            Place::Message { author, key } => {
                let target = format!("private/{key}?author={}", author.to_hex());
                let reply = user.send(&Http::get(synod_log::NAME, target)).await?;
                ((reply.status == 200).then(|| json!(String::from_utf8_lossy(&reply.body))), json!(self.content))
            }
            Place::Payload { id, .. } => {
                let reply = user.send(&Http::get(synod_payloads::NAME, id.to_string())).await?;
                let record: Value = serde_json::from_slice(&reply.body).expect("the adapter responds with JSON");
                (record.get("digest").cloned(), json!(sha256(&[self.content.as_bytes()]).to_hex()))
            }
            Place::Transaction(hash) => {
                let transaction = ethereum::result(user, "eth_getTransactionByHash", json!([hash])).await?;
                (transaction.get("input").cloned(), json!(alloy_primitives::hex::encode_prefixed(&self.content)))
            }
        };
        match found {
            Some(other) if other != expected => violated("no ID names two things", format!("{other} is not {self:?}")),
            found => Ok(found.is_some()),
        }
    }

    /// Checks that some listed node has the content, if this is a payload.
    pub fn check_copy(&self, world: &World) -> Checked {
        match self.place {
            Place::Payload { id, is_stored: true } if copies(world, id).is_empty() => {
                violated("a payload keeps a copy", format!("no listed node has {self:?}"))
            }
            _ => Ok(()),
        }
    }

    /// Checks that such a node gives `reader` the content, if it is up to date.
    fn check_content(&self, reader: User<'_>) -> Checked {
        let Place::Payload { id, is_stored: true } = self.place else { return Ok(()) };
        let world = reader.task.world();
        let Some(node) = copies(&world, id).pop() else { return self.check_copy(&world) };
        let is_current = world.is_serving(node) && world.shown_seqno(node) >= world.truth.last().seqno;
        if is_current && world.read_payload(node, reader.actor.id, id)?.as_deref() != Some(self.content.as_bytes()) {
            return violated("an actor reads all that it could read before", format!("node {node}, {self:?}"));
        }
        Ok(())
    }
}

/// The listed nodes that have the file of a payload.
pub fn copies(world: &World, id: u64) -> Vec<NodeId> {
    let has_file = |node: &NodeId| world.slots.contains(node) && world.machines[node].payloads.contains_key(&id);
    world.truth.listed().into_iter().filter(has_file).collect()
}

/// Stores a payload with one holder, and returns its place.
async fn store_payload(author: User<'_>, holder: ActorId, content: &str) -> Checked<Place> {
    let task = author.task;
    let digest = sha256(&[content.as_bytes()]).to_hex();
    let body = json!({"digest": digest, "size": content.len(), "holders": [holder.to_hex()]});
    let record = succeed(author, &Http::post(synod_payloads::NAME, "", body.to_string())).await?;
    let record: Value = serde_json::from_slice(&record).expect("the adapter responds with JSON");
    let id = record["id"].as_u64().expect("a record has an ID");
    // The holder may lose its last node meanwhile, or have only one that is off. The author then gets an error.
    let mut attempts = 0..UPLOAD_ATTEMPTS;
    let attempt = async || {
        let nodes = nodes_of(&task.world(), holder);
        for node in nodes {
            if upload(task, node, (id, holder), content.as_bytes()).await? {
                return Ok(Some(true));
            }
        }
        Ok(attempts.next().is_none().then_some(false))
    };
    Ok(Place::Payload { id, is_stored: task.until("an upload", attempt).await? })
}

/// Sends a content to a node, and returns whether that acknowledges it. A node that members may remove takes the steps of the
/// enclave (`payloads/departure.rs`).
async fn upload(task: &Task<'_>, node: NodeId, (id, holder): (u64, ActorId), content: &[u8]) -> Checked<bool> {
    let departure = {
        let mut world = task.world();
        if !world.is_serving(node) || !world.store_payload(node, id, content)? {
            return Ok(false);
        }
        let departure = tables_at(&world, node).expect("it is serving").departure().expect(READABLE);
        if !departure.nodes.contains(&node) {
            return Ok(believes_to_hold(&world, node, holder));
        }
        for keeper in nodes_of(&world, holder).into_iter().filter(|keeper| !departure.nodes.contains(keeper)) {
            if world.is_serving(keeper) && world.store_payload(keeper, id, content)? {
                return Ok(true);
            }
        }
        let call = Request::AnnounceDeparture(List::default()).to_bytes().into();
        world.schedule_own(node, vec![OwnCall { actor: holder, adapter: AdapterId::GOVERNANCE, call }])?;
        departure
    };
    task.sleep(COMMIT_WAIT).await;
    let world = task.world();
    let is_superseded = |tables: Tables<'_>| tables.departure().expect(READABLE).seqno > departure.seqno;
    Ok(tables_at(&world, node).is_some_and(is_superseded) && believes_to_hold(&world, node, holder))
}

/// The tables that a node has committed, if it runs.
fn tables_at(world: &World, node: NodeId) -> Option<Tables<'_>> {
    let process = world.machines[&node].process.as_ref()?;
    Some(Tables::new(process.node.governance_tables().committed()))
}

/// Whether its own tables list `node` as one of `holder`.
fn believes_to_hold(world: &World, node: NodeId, holder: ActorId) -> bool {
    let entry = tables_at(world, node).and_then(|tables| tables.node(node).expect(READABLE));
    entry.is_some_and(|entry| entry.owner == holder)
}

async fn succeed(user: User<'_>, request: &Http) -> Checked<bytes::Bytes> {
    let reply = user.send(request).await?;
    if reply.status == 200 {
        Ok(reply.body)
    } else {
        violated("a valid write succeeds", String::from_utf8_lossy(&reply.body))
    }
}

/// The listed nodes of an actor.
pub fn nodes_of(world: &World, owner: ActorId) -> Vec<NodeId> {
    let mut nodes = world.tables().nodes().expect(READABLE);
    nodes.retain(|_, entry| entry.owner == owner);
    nodes.into_keys().collect()
}

pub fn has_adapter(world: &World, name: &str) -> bool {
    world.tables().has_adapter(name).expect(READABLE)
}

pub fn is_cosigned(world: &World) -> bool {
    world.tables().mode().expect(READABLE).is_cosigned()
}

/// How long a leaving node waits for the commit of a later departure.
const COMMIT_WAIT: Delay = Delay { min: 10_000, max: 300_000 };

/// How often an author tries to send a content.
const UPLOAD_ATTEMPTS: u32 = 5;
