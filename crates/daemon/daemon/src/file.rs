//! Writes files so that a crash leaves the old or the new content.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, PersistError};

use crate::failure::{Failure, already_exists, unreadable};
use crate::stall;

/// The read permissions of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Everyone.
    Public,
    /// Its owner only.
    Secret,
}

/// Writes a file atomically: readers see the old or the new content.
///
/// # Errors
/// If the file is not writable.
pub fn write(path: &Path, content: &[u8], access: Access) -> Result<(), Failure> {
    stall::watched(|| write_whole(path, content, access, NamedTempFile::persist))
        .map_err(|error| write_failure(format!("cannot write {}", path.display()), &error))
}

/// Writes a new file.
///
/// # Errors
/// If it exists, or is not writable.
pub fn write_new(path: &Path, content: &[u8], access: Access) -> Result<(), Failure> {
    write_whole(path, content, access, NamedTempFile::persist_noclobber).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists if path.symlink_metadata().is_ok() => {
            already_exists(path, "choose a new file with --out")
        }
        _ => write_failure(format!("cannot write {}", path.display()), &error),
    })
}

/// Copies a file that is about to be replaced to `PATH.old`, or to `PATH.old.2` and so on. Returns that path.
///
/// # Errors
/// If it is unreadable, or the copy is not writable.
pub fn keep_old(path: &Path, access: Access) -> Result<PathBuf, Failure> {
    let content = fs::read(path).map_err(unreadable(path))?;
    let numbered = (2..).map(|number| path.with_added_extension(format!("old.{number}")));
    let mut names = std::iter::once(path.with_added_extension("old")).chain(numbered);
    let is_usable = |name: &PathBuf| name.symlink_metadata().is_err() || fs::read(name).is_ok_and(|old| old == content);
    let name = names.find(is_usable).expect("the numbers do not end");
    write(&name, &content, access).map(|()| name)
}

/// The failure of a write below the directory of `--dir`.
pub fn write_failure(what: String, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        io::ErrorKind::StorageFull => "free some space, or choose a directory on another disk with --dir",
        _ => "choose a writable directory with --dir",
    };
    Failure::new(format!("{what}: {error}"), hint)
}

fn write_whole<'p>(
    path: &'p Path,
    content: &[u8],
    access: Access,
    rename: fn(NamedTempFile, &'p Path) -> Result<File, PersistError>,
) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(parent)?;
    let mode = fs::Permissions::from_mode(if access == Access::Secret { 0o600 } else { 0o644 });
    let mut draft = tempfile::Builder::new().suffix(".draft").permissions(mode).tempfile_in(parent)?;
    draft.write_all(content)?;
    draft.as_file().sync_all()?;
    rename(draft, path)?;
    // A key must survive a power loss, once its public half is printed.
    File::open(parent)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_files_are_never_readable_by_others() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/er/slot.key");
        for content in ["one", "two"] {
            write(&path, content.as_bytes(), Access::Secret).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), content);
            assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        }
        assert_eq!(fs::read_dir(path.parent().unwrap()).unwrap().count(), 1);
    }

    #[test]
    fn every_replaced_file_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.crt");
        for (content, name) in [("1", "a.crt.old"), ("2", "a.crt.old.2"), ("2", "a.crt.old.2")] {
            fs::write(&path, content).unwrap();
            assert_eq!(keep_old(&path, Access::Public).unwrap(), dir.path().join(name));
        }
        assert_eq!(fs::read(dir.path().join("a.crt.old")).unwrap(), b"1");
    }
}
