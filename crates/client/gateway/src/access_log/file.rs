//! The file of the access log. It follows rotations, and consists of whole lines even after a full disk.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

pub(super) struct LogFile {
    /// `None` for standard output.
    path: Option<PathBuf>,
    file: File,
    /// The end of the last line, if the file has taken only its beginning.
    rest: Vec<u8>,
}

impl LogFile {
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().append(true).create(true).mode(0o600).open(path)?;
        let metadata = file.metadata()?;
        if metadata.is_file() && metadata.mode() & 0o006 != 0 {
            let path = path.display();
            eprintln!("warning: all users of this machine can read or change the access log\nhint: chmod o-rw {path}");
        }
        let rest = if ends_within_line(path, &metadata) { b"\n".to_vec() } else { Vec::new() };
        Ok(Self { path: Some(path.into()), file, rest })
    }

    pub fn standard_output() -> io::Result<Self> {
        Ok(Self { path: None, file: io::stdout().as_fd().try_clone_to_owned()?.into(), rest: Vec::new() })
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
        if fs::metadata(path).is_ok_and(|named| (named.dev(), named.ino()) == (own.dev(), own.ino())) {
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
            Err(_) if own.nlink() > 0 => Ok(()),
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

/// Whether an earlier process has left an incomplete line.
fn ends_within_line(path: &Path, metadata: &Metadata) -> bool {
    if !metadata.is_file() || metadata.len() == 0 {
        return false;
    }
    let mut last = [0];
    File::open(path).and_then(|file| file.read_exact_at(&mut last, metadata.len() - 1)).is_ok() && last != *b"\n"
}

/// The pause after a non-blocking output was full.
const WRITE_AGAIN_AFTER: Duration = Duration::from_millis(10);
