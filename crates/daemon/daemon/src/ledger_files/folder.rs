//! A directory, or a prefix in a bucket. A file has the same name in both, so any tool that copies files converts one into the other.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_host::{ArchivePlace, Objects, PAYLOADS_FOLDER};

use crate::bucket::{self, Retrying};
use crate::failure::Failure;

/// The size of each file, by its name. A name has `/` between folders.
pub type Listing = BTreeMap<String, u64>;

/// A place with files.
#[derive(Clone, Debug)]
pub struct Folder {
    /// The path, or the URL.
    place: PathBuf,
    bucket: Option<Arc<dyn Objects>>,
    /// The same bucket, if its calls are repeated.
    retrying: Option<Arc<Retrying>>,
}

/// The text of `place`, if it is a URL and not a path.
pub fn url_of(place: &Path) -> Option<&str> {
    place.to_str().filter(|text| ArchivePlace::is_url(text))
}

impl Folder {
    /// The hint for a request to a bucket that has failed.
    pub const BUCKET_HINT: &str = "check that the bucket exists and responds, and its endpoint and credentials in the environment, such as AWS_ACCESS_KEY_ID";

    /// The directory or the bucket that a user has named.
    ///
    /// # Errors
    /// If it is a URL that names no bucket.
    pub fn open(place: &Path) -> Result<Self, Failure> {
        match url_of(place) {
            Some(url) => Ok(Self::with_retries(url, bucket::connect(url)?)),
            None => Ok(Self::directory(place)),
        }
    }

    /// The directory at `path`.
    pub fn directory(path: &Path) -> Self {
        Self { place: path.into(), bucket: None, retrying: None }
    }

    /// These `objects`. Messages call them by the `url`.
    pub fn in_bucket(url: &str, objects: Arc<dyn Objects>) -> Self {
        Self { place: url.into(), bucket: Some(objects), retrying: None }
    }

    /// Like [`Self::in_bucket`]. A call that fails temporarily is repeated for about two minutes.
    pub fn with_retries(url: &str, objects: Arc<dyn Objects>) -> Self {
        let retrying = Arc::new(Retrying::new(objects));
        Self { retrying: Some(Arc::clone(&retrying)), ..Self::in_bucket(url, retrying) }
    }

    /// Makes one `change` in a bucket. Each retry calls `change` again, so that it can first check that it may still write.
    ///
    /// # Errors
    /// The last one of `change`.
    ///
    /// # Panics
    /// If this is a directory.
    pub fn change(&self, change: impl Fn(&dyn Objects) -> io::Result<()>) -> io::Result<()> {
        match &self.retrying {
            Some(retrying) => retrying.change(change),
            None => change(self.bucket().expect("the caller has a bucket")),
        }
    }

    /// Its path, or its URL.
    pub fn place(&self) -> &Path {
        &self.place
    }

    /// Its objects; `None` for a directory.
    pub fn bucket(&self) -> Option<&dyn Objects> {
        self.bucket.as_deref()
    }

    /// All objects of a bucket. For a directory, its own files and the payloads.
    ///
    /// # Errors
    /// If it is unreadable.
    pub fn list(&self) -> io::Result<Listing> {
        if let Some(objects) = &self.bucket {
            return Ok(objects.list("")?.into_iter().collect());
        }
        let mut listing = list_directory(&self.place, "")?;
        match list_directory(&self.place.join(PAYLOADS_FOLDER), &format!("{PAYLOADS_FOLDER}/")) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            payloads => listing.extend(payloads?),
        }
        Ok(listing)
    }

    /// Reads exactly these bytes of a file.
    ///
    /// # Errors
    /// If the file is shorter or unreadable, or a bucket returns another number of bytes.
    pub fn read(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        let size = range.end - range.start;
        if size == 0 {
            return Ok(Bytes::new());
        }
        if size > READ_BYTES_MAX {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let Some(objects) = &self.bucket else {
            let mut bytes = vec![0; size as usize];
            File::open(self.place.join(name))?.read_exact_at(&mut bytes, range.start)?;
            return Ok(bytes.into());
        };
        let bytes = objects.get(name, range)?;
        if bytes.len() as u64 != size {
            return Err(io::Error::other(format!("the bucket has returned {} of {size} bytes of {name}", bytes.len())));
        }
        Ok(bytes)
    }

    /// Reads a whole file that has no checksum of its own; `None` if the `listing` lacks it. A bucket must return the same bytes twice.
    ///
    /// # Errors
    /// As [`Self::read`], or if the two differ.
    pub fn read_listed(&self, listing: &Listing, name: &str) -> io::Result<Option<Bytes>> {
        let Some(&size) = listing.get(name) else { return Ok(None) };
        let bytes = self.read(name, 0..size)?;
        if self.bucket.is_some() && self.read(name, 0..size)? != bytes {
            return Err(io::Error::other(format!("the bucket has returned two different contents for {name}")));
        }
        Ok(Some(bytes))
    }
}

/// The files in `directory`, each with `prefix` before its name.
fn list_directory(directory: &Path, prefix: &str) -> io::Result<Listing> {
    let mut listing = Listing::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        match fs::metadata(entry.path()) {
            Ok(metadata) if metadata.is_file() => drop(listing.insert(format!("{prefix}{name}"), metadata.len())),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            // It is a folder, or was removed meanwhile.
            _ => {}
        }
    }
    Ok(listing)
}

/// The most bytes of one read. Sizes come from a listing, which may be false. A chunk file has about half as many.
const READ_BYTES_MAX: u64 = 64 << 20;
