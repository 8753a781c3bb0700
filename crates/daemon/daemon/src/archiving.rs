//! Runs the [archiver](synod_host::Archiver) of a node that has a bucket, and passes its condition on to the metrics.

use std::time::Duration;
use std::{io, thread};

use synod_enclave::{ArchiveStatus, EnclavePort};
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_host::Archiver;

use crate::log;

/// Starts the thread. It ends with the process, which the archive survives at any step.
///
/// # Errors
/// If the operating system refuses a thread.
pub fn start(mut archiver: Archiver, enclave: EnclavePort) -> io::Result<()> {
    let run = move || {
        wait_for_protocol(&enclave);
        loop {
            let pause = archiver.step();
            let synod_host::ArchiveStatus { is_failing, failure_count, archived_bytes, excess_bytes, .. } =
                archiver.status();
            enclave.report_archive(ArchiveStatus { is_failing, failure_count, archived_bytes, excess_bytes });
            thread::sleep(pause);
        }
    };
    thread::Builder::new().name("archiver".into()).spawn(run).map(drop)
}

/// Whether the node may begin an archive in a bucket. Earlier releases cannot read one, and an operator may return to such a release until
/// members raise the protocol.
pub fn is_allowed(enclave: &EnclavePort) -> bool {
    Tables::new(&enclave.nodes().tables()).has(Feature::Segments).unwrap_or(false)
}

fn wait_for_protocol(enclave: &EnclavePort) {
    if !is_allowed(enclave) {
        let protocol = Feature::Segments.protocol();
        let hint = "let members raise the protocol; until then, all files stay on the disk";
        tracing::warn!(target: log::RUN, protocol, hint, "an archive in a bucket needs a later protocol");
    }
    while !is_allowed(enclave) {
        thread::sleep(LOOK_INTERVAL);
    }
}

/// How soon the archiver notices that members have raised the protocol.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
