//! The remedy after the exit statuses 74 and 77, for an operator who cannot remove a file in the VM.
//!
//! The operator names the quarantine by its time. So settings that stay in place do not lift the next one.

use std::path::Path;

use synod_host::{lift_quarantine, quarantined_since};

use crate::failure::{Failure, unwritable};
use crate::node_dir::LIFT_QUARANTINE;

/// Lifts the quarantine of `disk`, if the file in the directory `node` names it.
pub fn lift_if_named(node: &Path, disk: &Path) -> Result<(), Failure> {
    let named = synod_files::text(&node.join(LIFT_QUARANTINE), synod_files::SMALL_FILE_BYTES_MAX).unwrap_or_default();
    if let Some(time) = quarantined_since(disk).filter(|time| time == named.trim()) {
        lift_quarantine(disk).map_err(unwritable(disk))?;
        eprintln!("synod vm: lifted the quarantine of {time}");
    }
    Ok(())
}

/// Tells the operator how to do that, if `disk` is quarantined.
pub fn print_remedy(disk: &Path) {
    if let Some(time) = quarantined_since(disk) {
        eprintln!(
            "hint: a VM has no file to remove. After you have mended the cause, run `echo {time} > {LIFT_QUARANTINE}` in the \
             node's directory, pass the settings to the VM again, and restart it"
        );
    }
}
