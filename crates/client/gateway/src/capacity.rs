//! How many connections each port holds: as many as the constants allow, if the process may open enough files.
//!
//! Clients must never use up the file descriptors, because the gateway could then accept no probe, and reach no node.

#[cfg(unix)]
use synod_host::{MORE_FILES_HINT, files_for_clients, raise_file_limit};

use crate::quota::CONNECTIONS_MAX;

/// The limits of one port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Capacity {
    /// The connections for which the gateway works: it has their whole request, or they are WebSockets.
    pub active: usize,
    /// The further connections. They are never active, so a new client or a probe can always take the place of one.
    pub spare: usize,
}

impl Capacity {
    /// The limits if files are plenty.
    pub(crate) const FULL: Self = Self { active: CONNECTIONS_MAX, spare: SPARE_CONNECTIONS_MAX };

    /// Raises the process's limit on open files as far as it may, and divides it among this many HTTP ports.
    #[cfg(unix)]
    pub(crate) fn claim(ports: usize) -> Self {
        let files = raise_file_limit();
        let capacity = Self::within(files, ports);
        if capacity != Self::FULL {
            eprintln!(
                "warning: with {files} open files, each port holds only {} connections instead of {}\nhint: {MORE_FILES_HINT}",
                capacity.total(),
                Self::FULL.total()
            );
        }
        capacity
    }

    /// Windows does not limit the sockets of a process.
    #[cfg(not(unix))]
    pub(crate) const fn claim(_ports: usize) -> Self {
        Self::FULL
    }

    #[cfg(unix)]
    fn within(files: usize, ports: usize) -> Self {
        let sockets = files_for_clients(files) / ports;
        let spare = SPARE_CONNECTIONS_MAX.min(sockets / 4).max(1);
        Self { active: CONNECTIONS_MAX.min(sockets.saturating_sub(spare)).max(1), spare }
    }

    pub(crate) const fn total(self) -> usize {
        self.active + self.spare
    }

    /// WebSockets stay open, so they get only half of the active connections.
    pub(crate) const fn websockets(self) -> usize {
        self.active / 2
    }
}

/// The connections of a gateway's port beyond its active ones: twice the kernel's queue of a listener, in which a probe may be last.
const SPARE_CONNECTIONS_MAX: usize = 256;

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn all_ports_together_leave_files_for_the_nodes() {
        for (files, ports, active, spare) in [
            (usize::MAX, 4, 1_024, 256),
            (2_304, 1, 1_024, 256),
            (6_144, 4, 1_024, 256),
            (1_024, 1, 384, 128),
            (1_024, 4, 96, 32),
            (4, 4, 1, 1),
        ] {
            assert_eq!(Capacity::within(files, ports), Capacity { active, spare }, "{files} files, {ports} ports");
        }
    }
}
