//! Makes the node lie on request. Only builds for tests contain this.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, thread};

use synod_ledger::Checkpoint;
use synod_node::{Event, Lie};
use synod_transport::ManagerPort;
use synod_types::NodeId;

/// Waits for a file with the name of a lie: the number of the slot, in the directory that `SYNOD_TEST_ADVERSARY` names.
pub fn watch(id: NodeId, manager: ManagerPort) {
    let Some(directory) = env::var_os("SYNOD_TEST_ADVERSARY") else { return };
    let file = PathBuf::from(directory).join(id.to_string());
    thread::spawn(move || {
        loop {
            if let Some(lie) = fs::read_to_string(&file).ok().and_then(|name| Lie::named(name.trim()))
                && fs::remove_file(&file).is_ok()
            {
                tracing::warn!(?lie, "this test build begins to lie");
                manager.event(Event::Lie(lie));
            }
            thread::sleep(Duration::from_millis(20));
        }
    });
}

/// What the node announces for a snapshot: another digest, if that directory has the file `false-digests`.
pub fn claimed_checkpoint(mut checkpoint: Checkpoint) -> Checkpoint {
    let directory = env::var_os("SYNOD_TEST_ADVERSARY").map(PathBuf::from);
    if directory.is_some_and(|directory| directory.join("false-digests").exists()) {
        checkpoint.digest.0[0] ^= 1;
    }
    checkpoint
}
