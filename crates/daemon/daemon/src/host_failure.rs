//! Explains the errors of the host to its operator, for `synod node run` and `synod doctor` alike.

use std::io;

use synod_host::{HostError, LedgerError, explained};

use crate::failure::{DISK_FAILED, Failure, REFUSED, hint_for_system_error};

/// The failure for an error of the host.
pub fn host_failure(error: &HostError) -> Failure {
    Failure::new(explained(error), host_hint(error)).with_exit(host_exit(error))
}

const fn host_exit(error: &HostError) -> u8 {
    match error {
        HostError::Ledger(LedgerError::SyncFailed { .. }) => DISK_FAILED,
        HostError::SlotRefused { .. } | HostError::Quarantined { .. } => REFUSED,
        _ => 1,
    }
}

fn host_hint(error: &HostError) -> &'static str {
    if let HostError::ConfigUnreadable { source, .. }
    | HostError::SetupFailed { source, .. }
    | HostError::Ledger(LedgerError::Io { source, .. }) = error
        && let Some(hint) = hint_for_system_error(source)
    {
        return hint;
    }
    match error {
        HostError::AddressNotAvailable { source, .. } => match source.kind() {
            io::ErrorKind::AddrInUse => {
                "stop the program that uses the port, or change the port in node.toml of every node; a node needs two ports"
            }
            io::ErrorKind::AddrNotAvailable => "use one of this machine's addresses in node.toml",
            io::ErrorKind::PermissionDenied => {
                "use a port above 1023 in node.toml, or allow the process to use privileged ports"
            }
            _ if let Some(hint) = hint_for_system_error(source) => hint,
            _ => "correct the address in node.toml: the form is 10.0.0.7:7000",
        },
        HostError::ConfigUnreadable { .. } => {
            "set --dir to a node's directory or its organisation's, and check that its volume is mounted"
        }
        HostError::ConfigNotValid { .. } => "correct that line",
        HostError::SetupFailed { source, .. } if source.kind() == io::ErrorKind::NotFound => {
            "correct or remove `record_boundary` in node.toml"
        }
        HostError::SetupFailed { .. } => THREADS,
        HostError::DiskStalled { .. } => "repair the disk, then start the node again; no acknowledged write is lost",
        HostError::SlotRefused { .. } => {
            "keep the directory; if you have its latest ledger with the file `vote`, restore that and remove the file \
             `refused`; if a clone of this node runs, keep only that one; otherwise, also if you have only a backup, add a new \
             node and remove this one"
        }
        HostError::Quarantined { .. } => {
            "fix the cause that the file describes, then remove that file; see Troubleshooting in the manual"
        }
        HostError::Ledger(LedgerError::SyncFailed { .. }) => {
            "replace or check the disk, reboot the machine, then remove the file `refused` in the ledger's directory"
        }
        HostError::Ledger(LedgerError::Io { source, .. })
            if matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) =>
        {
            "add space to the file system, then start the node again: nothing that was acknowledged is lost"
        }
        HostError::Ledger(LedgerError::ArchiveOffline { .. }) => {
            "make the archive readable: without a usable snapshot, the node applies the whole ledger"
        }
        HostError::Ledger(LedgerError::FileDamaged { .. } | LedgerError::FileCutShort { .. }) => {
            "start the other nodes first, or replace the file with that of another stopped node; see Troubleshooting in the manual"
        }
        HostError::Ledger(LedgerError::DirectoryInUse { .. }) => {
            "check whether this node runs already, or another node.toml names the same `directory`"
        }
        HostError::Ledger(LedgerError::NetworkDiffers { .. }) => "correct `directory` or `network` in node.toml",
        HostError::Ledger(LedgerError::FileOutOfOrder { .. }) => {
            "a file of the ledger is missing; if you have moved the ledger, copy all of it, with its symbolic links"
        }
        HostError::Ledger(LedgerError::Io { .. }) => {
            "check that path in node.toml, and that its volume is mounted and healthy"
        }
        HostError::Ledger(_) => "synod ledger verify checks the node's files",
    }
}

/// The hint if a thread or a runtime does not start.
pub const THREADS: &str = "raise the process's limits on open files, threads and memory";

/// The hint if the worker does not start.
pub const WORKER: &str =
    "raise the limits on open files, processes and memory; the node must be able to run /proc/self/exe";

/// The hint for a worker that cannot enter its jail.
pub const NO_JAIL: &str = "use a kernel with seccomp filters, and allow the node the system calls seccomp and landlock_*; \
    outside a VM, unsafe_allow_unjailed_worker = true in node.toml accepts a worker that can read the node's keys";
