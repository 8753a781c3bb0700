//! The file of the access log. It follows rotations, and consists of whole lines even after a full disk.

use std::fs::{File, Metadata};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

#[cfg(unix)]
use super::unix as system;
#[cfg(windows)]
use super::windows as system;

pub(super) struct LogFile {
    /// `None` for standard output.
    path: Option<PathBuf>,
    file: File,
    /// The end of the last line, if the file has taken only its beginning.
    rest: Vec<u8>,
    /// Whether the operator has been told that the next file cannot be opened.
    is_rotation_reported: bool,
}

impl LogFile {
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = system::open(path)?;
        let metadata = file.metadata()?;
        // A slip in the options must not add lines to a token or a key.
        if byte_at(path, &metadata, 0).is_some_and(|first| first != b'{') {
            return Err(io::Error::other("the file has other content"));
        }
        if metadata.is_file() && system::is_open_to_all(&metadata) {
            let path = path.display();
            eprintln!("warning: all users of this machine can read or change the access log\nhint: chmod o-rw {path}");
        }
        // An earlier process may have left an incomplete line.
        let last = byte_at(path, &metadata, metadata.len().saturating_sub(1));
        let rest = if last.is_some_and(|last| last != b'\n') { b"\n".to_vec() } else { Vec::new() };
        Ok(Self { path: Some(path.into()), file, rest, is_rotation_reported: false })
    }

    pub fn standard_output() -> io::Result<Self> {
        let file = system::standard_output()?;
        Ok(Self { path: None, file, rest: Vec::new(), is_rotation_reported: false })
    }

    /// Makes the file ready for the next line.
    pub fn prepare(&mut self) -> io::Result<()> {
        let own = self.file.metadata()?;
        if own.is_file() && own.len() == 0 {
            // A rotation has truncated the file, and taken the beginning of the line away.
            self.rest.clear();
        }
        self.follow_rotation(&own)?;
        self.write_rest()
    }

    /// Opens the path again if it leads to another file now. Waiting for a signal instead would lose all lines after a removal.
    fn follow_rotation(&mut self, own: &Metadata) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        if system::is_at(own, path) {
            return Ok(());
        }
        match Self::open(path) {
            Ok(next) => {
                // The old file may be on a disk that is still full.
                let _ = self.write_rest();
                *self = next;
                Ok(())
            }
            // A renamed file still keeps the lines, until the rotation has created the next one.
            Err(error) if system::has_name(own) => {
                if !std::mem::replace(&mut self.is_rotation_reported, true) {
                    eprintln!(
                        "warning: the access log continues in its renamed file, because {} cannot be opened: {error}\n\
                         hint: keep the renamed file until the gateway can create the new one",
                        path.display()
                    );
                }
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Appends a line. After an error, the file has either nothing of it, or [a part](Self::is_within_line).
    pub fn append(&mut self, line: &[u8]) -> io::Result<()> {
        assert!(self.rest.is_empty(), "`prepare` has completed the previous line");
        self.rest.extend(line);
        let result = self.write_rest();
        if self.rest.len() == line.len() {
            self.rest.clear();
        }
        result
    }

    /// Whether [`Self::prepare`] has still to complete the last line.
    pub const fn is_within_line(&self) -> bool {
        !self.rest.is_empty()
    }

    pub fn sync(&self) -> io::Result<()> {
        if self.file.metadata()?.is_file() { self.file.sync_data() } else { Ok(()) }
    }

    fn write_rest(&mut self) -> io::Result<()> {
        while !self.rest.is_empty() {
            match self.file.write(&self.rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(size) => drop(self.rest.drain(..size)),
                // Another process that shares standard output may have made it non-blocking.
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    thread::sleep(WRITE_AGAIN_AFTER);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// A byte of the file at `path`. `None` if it has none there, or is a pipe or a device.
fn byte_at(path: &Path, metadata: &Metadata, offset: u64) -> Option<u8> {
    if !metadata.is_file() {
        return None;
    }
    let mut file = File::open(path).ok()?;
    file.seek(SeekFrom::Start(offset)).ok()?;
    let mut byte = [0];
    file.read_exact(&mut byte).ok()?;
    Some(byte[0])
}

/// The pause after a non-blocking output was full.
const WRITE_AGAIN_AFTER: Duration = Duration::from_millis(10);
