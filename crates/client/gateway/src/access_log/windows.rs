//! What the file of the access log needs from Windows.
//!
//! The standard library cannot tell two files apart there. So the open file can be neither renamed nor removed, and a rotation must
//! copy and truncate it.

use std::fs::{File, Metadata};
use std::io;
use std::os::windows::fs::OpenOptionsExt;
use std::os::windows::io::AsHandle;
use std::path::Path;

const FILE_SHARE_READ: u32 = 1;
const FILE_SHARE_WRITE: u32 = 2;

/// Opens a file for appending. A new one inherits the permissions of its folder.
pub fn open(path: &Path) -> io::Result<File> {
    File::options().append(true).create(true).share_mode(FILE_SHARE_READ | FILE_SHARE_WRITE).open(path)
}

pub fn standard_output() -> io::Result<File> {
    Ok(io::stdout().as_handle().try_clone_to_owned()?.into())
}

/// The metadata does not show who may read a file, so there is no warning.
pub const fn is_open_to_all(_file: &Metadata) -> bool {
    false
}

pub const fn is_at(_file: &Metadata, _path: &Path) -> bool {
    true
}

pub const fn has_name(_file: &Metadata) -> bool {
    true
}
