//! What the file of the access log needs from Unix.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

/// Opens a file for appending. Only its owner can read a new one.
pub fn open(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).mode(0o600).open(path)
}

pub fn standard_output() -> io::Result<File> {
    Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
}

pub fn is_open_to_all(file: &Metadata) -> bool {
    file.mode() & 0o006 != 0
}

/// Whether `path` still leads to the open `file`.
pub fn is_at(file: &Metadata, path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|named| (named.dev(), named.ino()) == (file.dev(), file.ino()))
}

/// Whether some path still leads to the open `file`.
pub fn has_name(file: &Metadata) -> bool {
    file.nlink() > 0
}
