//! An organisation stores payloads with one or two holders, and deletes one. Disks lose files.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use synod_crypto::sha256;
use synod_payloads::NAME;
use synod_types::{ActorId, NodeId};

use super::think;
use crate::check::secrecy::MARKER;
use crate::check::{Checked, violated};
use crate::consortium::ACTORS;
use crate::governor::READABLE;
use crate::users::{Http, Task, User};
use crate::world::World;

pub(super) struct Payload {
    pub id: u64,
    pub content: Vec<u8>,
    pub holders: BTreeSet<ActorId>,
}

pub async fn run(task: &Task<'_>) -> Checked {
    let author = task.user(0);
    let mut payloads = Vec::new();
    for number in 0..PAYLOADS {
        let payload = create(author, format!("{MARKER} payload {number}").into_bytes()).await?;
        // Companions must bring the content to all other nodes.
        task.until("a node that stores a payload", async || upload(task, &payload)).await?;
        check_hidden(task, &payload).await?;
        payloads.push(payload);
        think(task, PAYLOADS + 2).await;
    }
    let deleted = payloads.swap_remove(task.prng().index(payloads.len()));
    task.world().deleted_payloads.insert(deleted.id);
    expect(author, &Http::delete(NAME, deleted.id.to_string()), 200).await?;
    think(task, PAYLOADS + 2).await;
    lose_a_copy(&mut task.world(), &payloads[0]);

    task.until_calm().await;
    task.until_true("the removal of a deleted payload", |world| nodes_with(world, &deleted).is_empty()).await;
    for payload in &payloads {
        task.until_true("a copy on each node of a holder", |world| is_everywhere(world, payload)).await;
        task.until("the content from each of these", async || is_readable(&task.world(), author, payload)).await?;
    }
    Ok(())
}

async fn create(author: User<'_>, content: Vec<u8>) -> Checked<Payload> {
    let holders = draw_holders(author.task);
    let record = expect(author, &Http::post(NAME, "", description(&content, &holders).to_string()), 200).await?;
    Ok(Payload { id: record["id"].as_u64().expect("a record has an ID"), content, holders })
}

pub(super) fn draw_holders(task: &Task<'_>) -> BTreeSet<ActorId> {
    let nodes = task.world().tables().nodes().expect(READABLE);
    let owners: Vec<_> = nodes.into_values().map(|entry| entry.owner).collect();
    (0..3).map(|_| *task.prng().pick(&owners)).collect()
}

/// The body of the request that creates a payload.
pub(super) fn description(content: &[u8], holders: &BTreeSet<ActorId>) -> Value {
    json!({
        "digest": sha256(&[content]).to_hex(),
        "size": content.len(),
        "holders": holders.iter().map(ActorId::to_hex).collect::<Vec<_>>(),
    })
}

/// Sends the content to one node of a holder. Members may have removed them all, and then there is nothing to do.
pub(super) fn upload(task: &Task<'_>, payload: &Payload) -> Checked<Option<()>> {
    let mut world = task.world();
    let nodes = nodes_of_holders(&world, payload);
    if nodes.is_empty() {
        return Ok(Some(()));
    }
    let node = *task.prng().pick(&nodes);
    let is_stored = world.is_serving(node) && world.store_payload(node, payload.id, &payload.content)?;
    Ok(is_stored.then_some(()))
}

async fn check_hidden(task: &Task<'_>, payload: &Payload) -> Checked {
    for other in (1..ACTORS).map(|number| task.user(number)) {
        let status = if payload.holders.contains(&other.actor.id) { 200 } else { 404 };
        expect(other, &Http::get(NAME, payload.id.to_string()), status).await?;
    }
    Ok(())
}

/// Removes a file, if another node has a copy.
fn lose_a_copy(world: &mut World, payload: &Payload) {
    if let [node, _, ..] = nodes_with(world, payload)[..] {
        world.machine(node).payloads.remove(&payload.id);
    }
}

/// Whether all nodes of the holders have the content. None can have it if members have removed the node with the only copy.
fn is_everywhere(world: &World, payload: &Payload) -> bool {
    let nodes = nodes_with(world, payload);
    nodes.is_empty() || nodes == nodes_of_holders(world, payload)
}

/// `Some` if each node with a file returns the content. A node that has just started may still lack the record.
fn is_readable(world: &World, reader: User<'_>, payload: &Payload) -> Checked<Option<()>> {
    for node in nodes_with(world, payload) {
        if !world.is_serving(node) {
            return Ok(None);
        }
        match world.read_payload(node, reader.actor.id, payload.id)? {
            None => return Ok(None),
            Some(content) if content == payload.content => {}
            Some(_) => {
                return violated("a payload keeps its content", format!("payload {} at node {node}", payload.id));
            }
        }
    }
    Ok(Some(()))
}

pub(super) fn nodes_with(world: &World, payload: &Payload) -> Vec<NodeId> {
    let mut nodes = world.participants();
    nodes.retain(|node| world.machines[node].payloads.contains_key(&payload.id));
    nodes
}

fn nodes_of_holders(world: &World, payload: &Payload) -> Vec<NodeId> {
    let listed = world.tables().nodes().expect(READABLE);
    let mut nodes = world.participants();
    nodes.retain(|node| payload.holders.contains(&listed[node].owner));
    nodes
}

pub(super) async fn expect(user: User<'_>, request: &Http, status: u16) -> Checked<Value> {
    let reply = user.send(request).await?;
    let body = serde_json::from_slice(&reply.body).expect("the adapter responds with JSON");
    if reply.status != status {
        return violated("only its author and its holders can use a payload", format!("{body} in place of {status}"));
    }
    Ok(body)
}

const PAYLOADS: u64 = 3;
