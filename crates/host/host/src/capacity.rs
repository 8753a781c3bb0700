//! How many client connections the host holds: as many as `node.toml` allows, if the process may open enough files.
//!
//! Clients must never use up the file descriptors, because a node stops when it cannot open a file of its ledger.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use synod_types::boundary::SessionLimits;

use crate::NodeConfig;

/// The limits of the client listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The limits on authenticated connections, which the enclave enforces.
    pub sessions: SessionLimits,
    /// The connections beyond each of these limits, so that new clients can always authenticate.
    pub spare: usize,
}

impl Capacity {
    /// Raises the process's limit on open files as far as it may, and fits the settings into it.
    pub fn claim(config: &NodeConfig) -> Self {
        let files = raise_file_limit();
        let capacity = Self::within(config, files);
        if capacity.sessions.total_max < config.connections_max {
            let (files_needed, sessions) = (Self::files_needed(config), capacity.sessions.total_max);
            let hint = MORE_FILES_HINT;
            tracing::warn!(files, files_needed, sessions, hint, "too few open files for connections_max");
        }
        capacity
    }

    /// The limit on open files that suffices for `connections_max`.
    pub const fn files_needed(config: &NodeConfig) -> usize {
        config.connections_max.saturating_add(SPARE_MAX + OTHER_FILES)
    }

    /// What a limit of so many open files leaves for clients.
    pub fn within(config: &NodeConfig, files: usize) -> Self {
        let sockets = files_for_clients(files);
        let spare = SPARE_MAX.min(sockets / 4);
        let total_max = config.connections_max.min(sockets - spare);
        Self { sessions: SessionLimits { total_max, per_origin_max: config.connections_per_address_max }, spare }
    }
}

/// How many of its open files a node or a gateway lets clients use.
pub fn files_for_clients(files: usize) -> usize {
    files - OTHER_FILES.min(files / 2)
}

/// Raises the process's limit on open files as far as it may, and returns the limit in force. Most systems start a process with 1,024,
/// for the sake of programs that use `select`.
pub fn raise_file_limit() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let limit = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).map_or(current, |()| maximum);
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// What an operator can do if [`raise_file_limit`] yields too little.
pub const MORE_FILES_HINT: &str =
    "raise the hard limit on open files: LimitNOFILE= in systemd, --ulimit nofile= in Docker";

/// Connections without a session while all sessions are taken: the handshakes of two seconds at the default rate.
const SPARE_MAX: usize = 1_024;

/// Descriptors for the ledger, its history and the peers. A gateway needs them for its connections to the nodes.
const OTHER_FILES: usize = 1_024;

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;

    #[test]
    fn the_soft_limit_on_files_is_raised_to_the_hard_one() {
        let maximum = getrlimit(Resource::Nofile).maximum;
        // Other tests run in this process, so it keeps almost all.
        setrlimit(Resource::Nofile, Rlimit { current: maximum.map(|files| files - 1), maximum }).unwrap();
        assert_eq!(Some(raise_file_limit() as u64), maximum);
        assert_eq!(getrlimit(Resource::Nofile).current, maximum);
    }

    #[test]
    fn clients_leave_files_for_the_ledger() {
        let config = NodeConfig::new(Digest::default(), "a:1", "b:2", "ledger");
        for (files, expected) in
            [(usize::MAX, (4_096, 1_024)), (6_144, (4_096, 1_024)), (4_096, (2_304, 768)), (1_024, (384, 128))]
        {
            let Capacity { sessions, spare } = Capacity::within(&config, files);
            assert_eq!((sessions.total_max, spare), expected, "{files}");
        }
    }
}
