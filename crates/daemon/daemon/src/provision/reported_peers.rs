//! The addresses that a starting node learns from the peer that hands it the keys.
//!
//! The node needs them to catch up, so it adds them to `[peers]`. But no ledger confirms an address, and a liar can report its own
//! under many slots. So the node also lists them in a file of its own, with a slot and an address on each line, and neither chooses
//! its slot nor deletes a file on their word. An entry becomes the operator's if the operator changes its address, or deletes its line.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use synod_files::FileError;
use synod_types::NodeId;
use synod_types::limits::NODES_MAX;

use crate::failure::Failure;
use crate::file::{Access, write};
use crate::node_dir::{NodeDir, REPORTED_PEERS};
use crate::stall;

/// Adds those of the `reported` peers to `node.toml` that it lacks. They cannot make the file invalid, or too large.
pub fn add(dir: &NodeDir, reported: impl Iterator<Item = (NodeId, String)>) -> Result<(), Failure> {
    let known = dir.written_config()?.peers;
    let is_usable = |(slot, address): &(NodeId, String)| {
        slot.0 > 0 && !known.contains_key(slot) && address.bytes().all(|byte| byte.is_ascii_graphic())
    };
    let added: BTreeMap<_, _> = reported.filter(is_usable).take((2 * NODES_MAX).saturating_sub(known.len())).collect();
    if added.is_empty() {
        return Ok(());
    }
    let configured = without_listed(&known, &read(dir)?);
    let earlier = known.iter().filter(|(slot, _)| !configured.contains_key(slot));
    let text: String = earlier.chain(&added).map(|(slot, address)| line(*slot, address) + "\n").collect();
    // First, so that no crash leaves a reported peer as the operator's.
    write(&dir.join(REPORTED_PEERS), text.as_bytes(), Access::Public)?;
    dir.add_peers(added)
}

/// Those of the `peers` in `node.toml` that the operator has configured.
///
/// # Errors
/// If the list of reported peers is unreadable. Either guess about a peer would help a liar.
pub fn without_reported(dir: &NodeDir, peers: &BTreeMap<NodeId, String>) -> Result<BTreeMap<NodeId, String>, Failure> {
    Ok(without_listed(peers, &read(dir)?))
}

/// The list of reported peers. Most nodes have no such file.
fn read(dir: &NodeDir) -> Result<String, Failure> {
    match stall::watched(|| synod_files::text(&dir.join(REPORTED_PEERS), synod_files::SMALL_FILE_BYTES_MAX)) {
        Ok(text) => Ok(text),
        Err(FileError::Unreadable { error, .. }) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(Failure::new(error, "check the addresses under [peers], and then delete this file")),
    }
}

/// Those of the `peers` that have no line in `text`.
fn without_listed(peers: &BTreeMap<NodeId, String>, text: &str) -> BTreeMap<NodeId, String> {
    let mut configured = peers.clone();
    configured.retain(|slot, address| {
        let entry = line(*slot, address);
        text.lines().all(|reported| reported != entry)
    });
    configured
}

fn line(slot: NodeId, address: &str) -> String {
    format!("{slot} {address}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::made_for_test;

    #[test]
    fn a_reported_peer_counts_once_the_operator_changes_it() {
        let net = made_for_test(2);
        let dir = NodeDir::new(net.path().join("node-1"));
        for slot in [2, 3, 4] {
            add(&dir, [(NodeId(slot), "liar.invalid:7001".into())].into_iter()).unwrap();
        }
        let mut peers = dir.config().unwrap().peers;
        assert!(peers.keys().eq(&[2, 3, 4].map(NodeId)));
        assert!(without_reported(&dir, &peers).unwrap().keys().eq(&[NodeId(2)]));
        peers.insert(NodeId(4), "node-4.invalid:7001".into());
        assert!(without_reported(&dir, &peers).unwrap().keys().eq(&[2, 4].map(NodeId)));
    }

    #[test]
    fn an_unreadable_list_is_an_error() {
        let net = made_for_test(2);
        let dir = NodeDir::new(net.path().join("node-1"));
        let peers = dir.config().unwrap().peers;
        assert!(without_reported(&dir, &peers).unwrap().keys().eq(&[NodeId(2)]), "a missing list is an empty one");

        std::fs::create_dir(dir.join(REPORTED_PEERS)).unwrap();
        assert!(without_reported(&dir, &peers).unwrap_err().message().starts_with("cannot read"));
        let failure = add(&dir, [(NodeId(3), "liar.invalid:7001".into())].into_iter()).unwrap_err();
        assert!(failure.message().starts_with("cannot read"), "{failure}");
        assert_eq!(dir.config().unwrap().peers, peers);
    }
}
