//! The worker's memory holds data, but no key.

use std::fs;

use synod_crypto::{LedgerKeys, NodeKey, PlatformKey};
use synod_daemon::node_dir::SLOT_KEY_FILE;
use synod_daemon::{ledger_files, platform};
use synod_e2e::{Sandbox, synod};
use synod_ledger::SealedBlock;
use synod_node::KeyRecords;
use synod_tee::{Build, Platform};
use synod_types::Decode;

use super::{leader_index, replace_worker, with_frequent_snapshots};
use crate::secrets::Haystack;
use crate::snapshots::write_until_copies_are_offered;

const MESSAGE: &str = "planted-message-41c7e09b";

/// Searches the workers of the leader and of a follower, and then their successors. The same search finds each key in the manager.
#[test]
fn the_memory_of_a_worker_holds_no_key() {
    let sandbox = with_frequent_snapshots(Sandbox::start());
    sandbox.put(1, MESSAGE);
    write_until_copies_are_offered(&sandbox);
    let leader = leader_index(&sandbox);
    for node in [leader, (leader + 1) % 3] {
        let Some(manager) = Haystack::memory_of(sandbox.nodes[node].pid()) else { return };
        let keys = keys_of(&sandbox, node);
        for (name, key) in &keys {
            assert!(manager.form_of(key).is_some(), "the manager has the {name} key");
        }
        assert_holds_only_data(sandbox.nodes[node].worker_pid(), &keys);
        replace_worker(&sandbox, node);
        sandbox.put(3, "written after a restart");
        assert_holds_only_data(sandbox.nodes[node].worker_pid(), &keys);
    }
}

fn assert_holds_only_data(worker: u32, keys: &[(&str, [u8; 32])]) {
    let memory = Haystack::memory_of(worker).expect("root reads the worker too");
    assert!(memory.form_of(MESSAGE.as_bytes()).is_some(), "the worker has the message");
    for (name, key) in keys {
        // A line break of PEM, or the allocator's link in freed memory, leaves one half intact.
        for half in key.chunks(16) {
            assert_eq!(memory.form_of(half), None, "the worker has the {name} key");
        }
    }
}

fn platform_key(sandbox: &Sandbox) -> PlatformKey {
    PlatformKey::from_pem(&fs::read_to_string(sandbox.dir.join("platform.key")).unwrap()).unwrap()
}

/// Unseals the keys of all nodes, and restores the network's keys from their shares in the genesis block.
pub fn restored_keys(sandbox: &Sandbox) -> (LedgerKeys, Vec<NodeKey>) {
    let machine = Platform::new(platform_key(sandbox), Vec::new(), Build::of_file(synod()).unwrap());
    let unsealed = sandbox.nodes.iter().map(|node| platform::unsealed(&node.dir, &machine, SLOT_KEY_FILE).unwrap());
    let node_keys: Vec<_> = unsealed.collect();

    let genesis = ledger_files::first_record(&sandbox.nodes[0].dir.join("ledger")).unwrap();
    let genesis = SealedBlock::from_bytes(&genesis.payload).unwrap();
    let mut records = KeyRecords::default();
    records.note(&genesis).unwrap();
    (records.restore(genesis.header.network, &node_keys).expect("all shares are enough"), node_keys)
}

fn keys_of(sandbox: &Sandbox, node: usize) -> [(&'static str, [u8; 32]); 8] {
    let (network, node_keys) = restored_keys(sandbox);
    [
        ("platform", *platform_key(sandbox).expose_scalar()),
        ("node", *node_keys[node].expose_scalar()),
        ("service", *network.service.expose_scalar()),
        ("application", *network.session[0].application.expose_secret()),
        ("admin", *network.session[0].admin.expose_secret()),
        ("nodes'", *network.session[0].nodes.as_ref().unwrap().expose_secret()),
        ("node's decryption", *node_keys[node].decryption_key().unwrap().expose_seed()),
        ("platform's decryption", *platform_key(sandbox).decryption_key().unwrap().expose_seed()),
    ]
}
