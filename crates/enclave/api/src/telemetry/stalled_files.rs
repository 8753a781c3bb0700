//! The files on which an operation of the host does not return.

use std::collections::BTreeSet;

use synod_types::boundary::FileKind;
use tokio::sync::watch;

/// The kinds of files that have stalled, as the host reports them.
#[derive(Debug, Default)]
pub struct StalledFiles(watch::Sender<BTreeSet<FileKind>>);

impl StalledFiles {
    /// Notes a report of the host.
    pub fn note(&self, files: FileKind, is_stalled: bool) {
        self.0.send_if_modified(|stalled| if is_stalled { stalled.insert(files) } else { stalled.remove(&files) });
    }

    /// Whether the node cannot read what it needs to execute requests, or to supply its followers.
    pub fn block_reads(&self) -> bool {
        self.0.borrow().iter().any(|files| matches!(files, FileKind::Ledger | FileKind::History))
    }

    /// The names of the stalled kinds.
    pub fn names(&self) -> Vec<&'static str> {
        self.0.borrow().iter().map(|files| files.name()).collect()
    }

    /// The result of `work`, which needs `files`; `None` as soon as they stall. If they have stalled already, `work` does not begin, so
    /// that no jobs pile up behind the one that hangs.
    pub async fn unless_stalled<T>(&self, files: FileKind, work: impl Future<Output = T>) -> Option<T> {
        let mut stalled = self.0.subscribe();
        tokio::select! {
            biased;
            _ = stalled.wait_for(|stalled| stalled.contains(&files)) => None,
            result = work => Some(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn work_ends_while_its_own_files_stall() {
        let stalled = StalledFiles::default();
        let hung = stalled.unless_stalled(FileKind::Payloads, pending::<()>());
        let (result, ()) = tokio::join!(hung, async { stalled.note(FileKind::Payloads, true) });
        assert_eq!((result, stalled.names(), stalled.block_reads()), (None, vec!["payloads"], false));
        assert_eq!(stalled.unless_stalled(FileKind::Payloads, ready(1)).await, None);

        stalled.note(FileKind::Payloads, false);
        stalled.note(FileKind::History, true);
        assert_eq!(stalled.unless_stalled(FileKind::Payloads, ready(1)).await, Some(1));
        assert!(stalled.block_reads());
    }
}
