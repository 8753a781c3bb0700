//! Quarantine of the ledger directory, marked by the file `refused`.
//!
//! Automatic restarts are harmful after two kinds of errors. After a failed sync, it is unknown which data reached
//! the disk. After peers have proved that the disk was rolled back, the next start may reach only peers that no
//! longer have the proof; and inconsistent files on the disk may look consistent later. In both cases the host writes
//! a mark, and refuses to start until an operator has removed it.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use jiff::Timestamp;

use crate::HostError;
use crate::error::explained;
use crate::ledger::{device, doing};

/// Fails if `directory` is quarantined.
pub fn check(directory: &Path) -> Result<(), HostError> {
    let is_device = device::is_device(directory);
    let path = if is_device { directory.into() } else { directory.join(NAME) };
    match if is_device { device::read_mark(&path) } else { fs::read(&path) } {
        Ok(text) if is_device && text.is_empty() => Ok(()),
        Ok(text) => {
            let text = String::from_utf8_lossy(&text[..text.len().min(TEXT_BYTES_MAX)]).trim().to_owned();
            Err(HostError::Quarantined { path, text })
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        // The directory is out of reach, so nothing is known of a mark.
        Err(error) if fs::symlink_metadata(&path).is_err() => Err(doing("open", directory)(error).into()),
        // The file exists but is unreadable: assume a quarantine.
        Err(error) => Err(HostError::Quarantined { path, text: format!("cannot be read: {error}") }),
    }
}

/// Quarantines the directory if `error` is final.
///
/// This waits for the disk without a deadline, because some supervisors restart a node after any exit. A signal still ends the process.
pub fn quarantine_if_final(directory: &Path, error: &HostError) {
    if !error.is_final() || matches!(error, HostError::Quarantined { .. }) {
        return;
    }
    if let Err(error) = quarantine(directory, &explained(error)) {
        // On a failing disk, this may fail too. The exit status reports the same.
        tracing::error!(%error, directory = %directory.display(), "cannot quarantine the directory");
    }
}

/// Quarantines the directory, with the reason for the operator.
pub fn quarantine(directory: &Path, reason: &str) -> io::Result<()> {
    let text = format!("{:.0}  {reason}\n", Timestamp::now());
    if device::is_device(directory) {
        return device::write_mark(directory, &text);
    }
    // Keep earlier entries: the first error explains most.
    let mut file = OpenOptions::new().create(true).append(true).open(directory.join(NAME))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// The time in the mark of a device, which tells one quarantine from the next. `None` without a readable mark.
pub fn quarantined_since(device: &Path) -> Option<String> {
    let mark = device::read_mark(device).unwrap_or_default();
    String::from_utf8_lossy(&mark).split_whitespace().next().map(str::to_owned)
}

/// Ends the quarantine of a directory or a device.
///
/// # Errors
/// If it is not writable.
pub fn lift(directory: &Path) -> io::Result<()> {
    if device::is_device(directory) { device::write_mark(directory, "") } else { fs::remove_file(directory.join(NAME)) }
}

const NAME: &str = "refused";

/// The maximum text shown from the file: an operator may have added notes.
const TEXT_BYTES_MAX: usize = 4 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn final_errors_quarantine_the_directory_until_the_mark_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        check(path).unwrap();
        let harmless = HostError::AddressNotAvailable { address: "a:1".into(), source: ErrorKind::AddrInUse.into() };
        quarantine_if_final(path, &harmless);
        check(path).unwrap();
        quarantine_if_final(path, &HostError::SlotRefused { reason: "node 2 saw more".into() });
        let Err(error @ HostError::Quarantined { .. }) = check(path) else { panic!("not refused") };
        let text = error.to_string();
        assert!(text.contains("node 2 saw more") && text.contains(&path.join(NAME).display().to_string()), "{text}");
        assert!(error.is_final());
        // A start that fails because of the quarantine adds no entry.
        quarantine_if_final(path, &error);
        let mark = fs::read_to_string(path.join(NAME)).unwrap();
        assert_eq!(mark.lines().count(), 1);
        let (time, _) = mark.split_once(' ').unwrap();
        assert!(time.len() == 20 && time.parse::<Timestamp>().is_ok(), "{time}");
        fs::remove_file(path.join(NAME)).unwrap();
        check(path).unwrap();
    }

    #[test]
    fn a_directory_out_of_reach_is_not_a_quarantine() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = check(&file.path().join("ledger")).unwrap_err();
        assert!(matches!(error, HostError::Ledger(_)) && !error.is_final(), "{error}");
    }

    #[test]
    fn unreadable_marks_count_as_quarantine() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join(NAME)).unwrap();
        assert!(matches!(check(directory.path()), Err(HostError::Quarantined { .. })));
    }
}
