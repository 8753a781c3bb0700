//! Removes a dead branch of the log from the disk: first its snapshots, then its records.
//!
//! The node handles no other event meanwhile, and stops afterwards. So it must also stop if the disk hangs. That is as safe as a crash
//! at the same moment: the next start finds the branch again.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use synod_peers::StoredSnapshots;
use synod_transport::HostSink;
use synod_types::LogIndex;
use synod_types::boundary::{Append, ToHost};

use crate::{panics, snapshots};

/// A removal in progress. It has a thread of its own, because the manager must not wait for the disk.
pub struct BranchRemoval {
    /// `None` if the thread has not started.
    appends: Option<Sender<Append>>,
    begun: Instant,
}

impl BranchRemoval {
    /// Begins to remove the snapshots of the entry `from` and of all later ones.
    pub fn begin(snapshots: StoredSnapshots, from: LogIndex, host: &HostSink) -> Self {
        let (appends, held_back) = channel();
        let to_host = Arc::clone(host);
        let started = panics::spawn("dead branch", host, move || {
            snapshots::remove_from(&snapshots, from);
            for append in held_back {
                to_host(ToHost::Append(append));
            }
        });
        Self { appends: started.is_ok().then_some(appends), begun: Instant::now() }
    }

    /// Passes `append` to the host once the snapshots are gone. The node emits only one: the truncation.
    pub fn append_afterwards(&self, append: Append) {
        if let Some(appends) = &self.appends {
            // If the thread has panicked, the host knows.
            let _ = appends.send(append);
        }
    }

    /// Why the node must stop without the end of the removal, if it must.
    pub fn failure(&self, now: Instant) -> Option<&'static str> {
        if self.appends.is_none() {
            return Some("no thread has started to remove a dead branch of the log");
        }
        let is_overdue = now.duration_since(self.begun) >= BRANCH_REMOVAL_TIME_MAX;
        is_overdue.then_some("the disk does not respond while the node removes a dead branch of its log")
    }
}

/// How long a node waits for the removal of a dead branch. It serves no client meanwhile, and a healthy disk needs less than a second.
const BRANCH_REMOVAL_TIME_MAX: Duration = Duration::from_secs(30);

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::mpsc::Receiver;

    use bytes::Bytes;
    use synod_transport::Lock;
    use synod_types::Untrusted;
    use synod_types::boundary::SealedFiles;

    use super::*;

    /// Snapshots on a disk that hangs until the sender of `hang` is dropped.
    #[derive(Debug)]
    struct HungDisk {
        hang: Lock<Receiver<()>>,
        numbers: Lock<Vec<u64>>,
    }

    impl SealedFiles for HungDisk {
        fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
            let _ = self.hang.lock().recv();
            Ok(Untrusted::new(self.numbers.lock().clone()))
        }

        fn append(&self, _: u64, _: &[u8]) -> io::Result<()> {
            unreachable!("a removal writes nothing")
        }

        fn complete(&self, _: u64) -> io::Result<()> {
            unreachable!("a removal writes nothing")
        }

        fn read(&self, _: u64, _: u64, _: usize) -> io::Result<Untrusted<Bytes>> {
            unreachable!("a removal reads nothing")
        }

        fn remove(&self, number: u64) {
            self.numbers.lock().retain(|other| *other != number);
        }

        fn discard(&self, _: u64) {
            unreachable!("no file is damaged")
        }
    }

    #[test]
    fn a_hung_removal_blocks_only_the_truncation() {
        let (hanging, hang) = channel();
        let disk = Arc::new(HungDisk { hang: Lock::new(hang), numbers: Lock::new(vec![3, 7, 9]) });
        let (to_host, messages) = channel();
        let host: HostSink = Arc::new(move |message| to_host.send(message).unwrap());

        let removal = BranchRemoval::begin(StoredSnapshots::new(Arc::clone(&disk) as _), LogIndex(7), &host);
        removal.append_afterwards(Append { truncate_from: Some(LogIndex(7)), ..Append::default() });
        assert!(messages.try_recv().is_err());
        assert_eq!(removal.failure(removal.begun), None);
        assert!(removal.failure(removal.begun + BRANCH_REMOVAL_TIME_MAX).unwrap().contains("the disk"));

        drop(hanging);
        assert!(matches!(messages.recv().unwrap(), ToHost::Append(Append { truncate_from: Some(LogIndex(7)), .. })));
        assert_eq!(*disk.numbers.lock(), [3]);
    }
}
