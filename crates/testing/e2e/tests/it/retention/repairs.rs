//! After a deletion, no node can apply the ledger from its beginning. One that cannot continue by itself gets help from its peers.

use rustix::process::{Pid, Signal, kill_process};
use synod_daemon::ledger_files::Mark;

use super::*;

const COPIES_SNAPSHOT: &str = "the node has no usable snapshot, so it copies one from a peer";

impl Network {
    /// Returns the network, and a transaction that all nodes have deleted. They delete nothing further.
    fn after_deletion(arguments: &[&str]) -> (Self, String) {
        let sandbox = with_history(arguments);
        let old = sandbox.put(8, KEPT_MESSAGE);
        let mut network = Self::stop(sandbox);
        network.start_all();
        transfer(&network.stopped.dir, "--transactions 400 --connections 1 --depth 1");
        network.delete(&old, &[]);
        (network, old)
    }

    /// Lets all but the `unconfirmed` nodes delete the block of the transaction `old`.
    fn delete(&self, old: &str, unconfirmed: &[u64]) {
        self.fill_file();
        self.decide(SHORTEST_RETENTION);
        write_until("the horizon moves", || {
            self.put(2, &"x".repeat(6_000));
            (self.retention()["horizon"].as_u64()? > seqno_of(old).0).then_some(())
        });
        self.decide("action = 'set_retention'");
        write_until("the nodes confirm the deletion", || {
            self.put(2, &"x".repeat(6_000));
            (self.retention()["unconfirmed"] == json!(unconfirmed)).then_some(())
        });
    }

    /// The files in the ledger of a node whose names begin with `prefix`.
    fn files(&self, place: usize, prefix: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.dirs[place].join("ledger")).unwrap().map(Result::unwrap);
        let found = entries.filter(|entry| entry.file_name().to_str().unwrap().starts_with(prefix));
        let paths: Vec<_> = found.map(|entry| entry.path()).collect();
        assert!(!paths.is_empty(), "node {place} has no {prefix}");
        paths
    }

    fn damage(&self, place: usize, prefix: &str) {
        for path in self.files(place, prefix) {
            let mut content = fs::read(&path).unwrap();
            let middle = content.len() / 2;
            // A file may be damaged already.
            content[middle] = content[middle].wrapping_add(1);
            fs::write(path, content).unwrap();
        }
    }

    fn said(&self, place: usize) -> String {
        self.running[place].as_ref().unwrap().said()
    }

    fn confirm_snapshot(&self) {
        confirm_next_snapshot_of(&self.running_dirs(), &self.identity, |message| drop(self.put(2, message)));
    }
}

/// A node that is frozen until this is dropped. It could not stop otherwise.
struct Frozen(Pid);

impl Frozen {
    fn new(node: &RunningNode) -> Self {
        let id = Pid::from_raw(node.pid().try_into().unwrap()).unwrap();
        kill_process(id, Signal::STOP).unwrap();
        Self(id)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        kill_process(self.0, Signal::CONT).unwrap();
    }
}

/// The snapshot of the peers lies within the node's ledger, then just after it, and then files later.
fn replace_damaged_snapshots(arguments: &[&str]) {
    let (mut network, old) = Network::after_deletion(arguments);
    let absences: [fn(&Network); 3] = [
        |_| (),
        Network::confirm_snapshot,
        |network| {
            network.fill_file();
            network.confirm_snapshot();
        },
    ];
    for absence in absences {
        network.stop_node(1);
        network.damage(1, "snapshot_");
        absence(&network);
        network.start_node(1);
        network.check_node(1, &old);
        assert!(network.said(1).contains("copied the ledger and the state"), "{}", network.said(1));
    }

    // No peer can start without its share of the keys.
    network.stop_all();
    network.damage(1, "snapshot_");
    let damaged = network.files(1, "snapshot_");
    wait_for(network.start_node(0), "no keys from this node yet");
    network.start_node(1);
    network.start_node(2);
    wait_for(network.running[1].as_ref().unwrap(), COPIES_SNAPSHOT);
    (3..network.dirs.len()).for_each(|place| _ = network.start_node(place));
    network.check_node(1, &old);
    network.confirm_snapshot();
    // The node keeps its latest snapshots, damaged or not, and the command fails for those.
    damaged.iter().for_each(|snapshot| _ = fs::remove_file(snapshot));
    network.verify_ledgers();
}

#[test]
fn a_node_replaces_its_damaged_snapshots() {
    replace_damaged_snapshots(&[]);
}

#[test]
fn a_cosigner_replaces_its_damaged_snapshots() {
    replace_damaged_snapshots(&["--cosigned", "--signed-requests=false"]);
}

#[test]
fn a_node_repairs_its_outline_and_its_history() {
    let (mut network, old) = Network::after_deletion(&[]);
    network.stop_node(1);
    network.damage(1, "outline_");
    wait_for(network.start_node(1), "repaired the outline");

    // Only the outline says who the nodes are.
    network.stop_node(1);
    network.damage(1, "outline_");
    network.files(1, "snapshot_").into_iter().for_each(|snapshot| fs::remove_file(snapshot).unwrap());
    wait_for(network.start_node(1), "repaired the outline");
    network.check_node(1, &old);

    network.stop_node(1);
    network.files(1, "snapshot_").into_iter().for_each(|snapshot| fs::remove_file(snapshot).unwrap());
    let findings = synod_e2e::run(["doctor", "--dir", network.dirs[1].to_str().unwrap()]).stdout;
    assert!(findings.contains("has a deleted part, but no snapshot"), "{findings}");
    network.start_node(1);
    network.check_node(1, &old);

    // The peers merge their files meanwhile, and replace all four snapshots that list the earlier ones.
    transfer(&network.stopped.dir, "--transactions 400 --connections 1 --depth 1");
    network.confirm_snapshot();
    network.stop_node(1);
    network.files(1, "history_").into_iter().for_each(|file| fs::remove_file(file).unwrap());
    for _ in 0..5 {
        transfer(&network.stopped.dir, "--transactions 200 --connections 1 --depth 1");
        network.confirm_snapshot();
    }
    network.start_node(1);
    let marks = synod_host::files_in(&network.dirs[1].join("ledger"), synod_host::SealedKind::Signatures);
    let has = |mark: Mark| mark.is_set(&*marks).unwrap();
    wait_until("the node finds that no peer has its history", || has(Mark::Outdated).then_some(()));
    assert!(has(Mark::HistoryMissing));
    network.stop_node(1);
    wait_for(network.start_node(1), "copied the ledger and the state");
    network.check_node(1, &old);
    wait_until("the history is complete", || (!has(Mark::HistoryMissing) && !has(Mark::Outdated)).then_some(()));
    network.confirm_snapshot();
    network.verify_ledgers();
}

#[test]
fn a_node_that_was_frozen_for_longer_than_the_period_starts_again() {
    let sandbox = with_history(&[]);
    let old = sandbox.put(8, KEPT_MESSAGE);
    sandbox.decide("action = 'set_retention'\nvalue = { period_seconds = 1, wait_seconds = 3600 }");
    let mut network = Network::stop(sandbox);
    network.start_all();
    let absent = network.running[2].take().unwrap();
    let frozen = Frozen::new(&absent);
    network.fill_file();
    let later = network.put(7, MESSAGE);
    network.delete(&later, &[3]);
    // The leader would otherwise still have the blocks in its memory.
    for place in 0..2 {
        network.stop_node(place);
        network.start_node(place);
        network.client(place);
    }
    drop(frozen);
    wait_for(&absent, "starting again to copy a snapshot");
    network.check_node(2, &old);
}
