//! The file through which `synod contract` finds the development chain of a sandbox. It exists only while that chain runs.

use std::fs;
use std::path::{Path, PathBuf};

use crate::failure::{Failure, Hint};

/// The name of the file, in the network's directory.
const FILE: &str = "development.url";

/// The file, until this is dropped.
pub struct PublishedUrl {
    dir: PathBuf,
}

impl PublishedUrl {
    /// Writes `url` to the file in `dir`.
    pub fn new(dir: &Path, url: &str) -> Result<Self, Failure> {
        fs::write(dir.join(FILE), url).hint("choose another directory with --dir")?;
        Ok(Self { dir: dir.to_path_buf() })
    }
}

impl Drop for PublishedUrl {
    fn drop(&mut self) {
        remove(&self.dir);
    }
}

/// Removes the file from `dir`, if it is there. A killed sandbox leaves it behind.
pub fn remove(dir: &Path) {
    let _ = fs::remove_file(dir.join(FILE));
}

/// The URL of the development chain that runs beside a network. `network` is its network file, or its directory.
pub fn read(network: &Path) -> Option<String> {
    let dir = if network.is_dir() { network } else { network.parent()? };
    fs::read_to_string(dir.join(FILE)).ok()
}
