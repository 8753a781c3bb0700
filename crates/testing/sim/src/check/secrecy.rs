//! Checks that hosts see no private data.

use bytes::Bytes;
use synod_types::NodeId;
use synod_types::boundary::{Append, LogRecord};

use super::{Checked, violated};
use crate::history::Files;

/// Part of every message, actor name and node name.
pub const MARKER: &str = "PLANTED-IN-PLAIN";

/// Checks an append that a node sends to its host.
///
/// # Errors
/// If a record or the vote contains the marker.
pub fn check_append(node: NodeId, append: &Append) -> Checked {
    append.records.iter().try_for_each(|record| check_record(node, record))?;
    append.vote.as_ref().map_or(Ok(()), |vote| check(node, "the vote record", vote))
}

/// Checks a record.
///
/// # Errors
/// If it contains the marker.
pub fn check_record(node: NodeId, record: &LogRecord) -> Checked {
    check(node, "a record", &record.payload)
}

/// Checks the parts of a snapshot.
///
/// # Errors
/// If one contains the marker.
pub fn check_snapshot(node: NodeId, parts: &[Bytes]) -> Checked {
    parts.iter().try_for_each(|part| check(node, "a snapshot", part))
}

/// Checks the files with older entries.
///
/// # Errors
/// If one contains the marker.
pub fn check_history(node: NodeId, files: &Files) -> Checked {
    files.contents().try_for_each(|file| check(node, "a file with history", &file))
}

/// Checks the file of a payload.
///
/// # Errors
/// If it contains the marker.
pub fn check_payload(node: NodeId, file: &[u8]) -> Checked {
    check(node, "the file of a payload", file)
}

fn check(node: NodeId, what: &str, bytes: &[u8]) -> Checked {
    if holds_marker(bytes) {
        return violated("hosts see no private data", format!("{what} of node {node} holds {MARKER}"));
    }
    Ok(())
}

/// Whether `bytes` contains the marker.
pub fn holds_marker(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, MARKER.as_bytes()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_is_found_at_any_position() {
        for before in 0..40 {
            for after in 0..10 {
                let text = format!("{}{MARKER}{}", "x".repeat(before), "y".repeat(after));
                assert!(holds_marker(text.as_bytes()), "{before} {after}");
                assert!(!holds_marker(&text.as_bytes()[..before + MARKER.len() - 1]), "{before} {after}");
            }
        }
    }
}
