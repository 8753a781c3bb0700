//! Makes sure that a bucket is this node's own, before the node writes to it or deletes in it.
//!
//! Nodes use the same names for different files, so two of them must never share a prefix.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::time::SystemTime;

use super::catalog::{Catalog, Entry};
use super::journal::copied_pages;
use super::link::put_checked;
use crate::objects::Objects;

/// Checks the owner of the bucket, or claims an unused one. Returns the pages of the catalog that it has.
///
/// `has_moved_files` says whether the node depends on objects in it.
pub fn claim(objects: &dyn Objects, catalog: &Catalog, has_moved_files: bool) -> io::Result<BTreeSet<u64>> {
    let copied = copied_pages(objects)?;
    if !is_claimed(objects, catalog, has_moved_files)? {
        // The host has no generator of secrets, and needs none for a name.
        let id = catalog.id().unwrap_or_else(|| RandomState::new().hash_one(SystemTime::now()));
        if catalog.id().is_none() {
            catalog.add(&Entry::Begun { id })?;
        }
        put_checked(objects, OWNER, &marker(id).into())?;
    }
    check_catalog_is_current(catalog, &copied)?;
    Ok(copied)
}

/// Checks that the node has no older catalog than the bucket, in which these pages are `copied`.
pub fn check_catalog_is_current(catalog: &Catalog, copied: &BTreeSet<u64>) -> io::Result<()> {
    // The node writes each page to its disk first.
    if copied.last() > catalog.journal().numbers().last() {
        return Err(io::Error::other(
            "the catalog in the bucket is newer than that of this node, whose directory must be an old copy",
        ));
    }
    Ok(())
}

/// Whether the node with `catalog` owns the bucket. Otherwise, it may [`claim`] it.
pub fn is_claimed(objects: &dyn Objects, catalog: &Catalog, has_moved_files: bool) -> io::Result<bool> {
    match owner(objects)? {
        Some(owner) if Some(&owner) == catalog.id().map(marker).as_ref() => Ok(true),
        Some(_) => Err(io::Error::other(OF_ANOTHER_NODE)),
        None if has_moved_files && !copied_pages(objects)?.is_empty() => Err(owner_has_vanished()),
        None if has_moved_files => Err(io::Error::other(
            "the bucket lacks this node's earlier files; has the node archived them under another URL?",
        )),
        None if objects.list("")?.is_empty() => Ok(false),
        None => {
            Err(io::Error::other("the bucket has other objects there; give the archive an empty prefix of its own"))
        }
    }
}

/// Checks that the bucket responds, and still belongs to the node with `catalog`.
pub fn check(objects: &dyn Objects, catalog: &Catalog) -> io::Result<()> {
    match owner(objects)? {
        Some(owner) if Some(&owner) == catalog.id().map(marker).as_ref() => Ok(()),
        Some(_) => Err(io::Error::other(OF_ANOTHER_NODE)),
        None => Err(owner_has_vanished()),
    }
}

fn owner_has_vanished() -> io::Error {
    io::Error::other(format!("the object {OWNER} has vanished from the bucket"))
}

fn owner(objects: &dyn Objects) -> io::Result<Option<Vec<u8>>> {
    match objects.get(OWNER, 0..MARKER_BYTES_MAX) {
        Ok(marker) => Ok(Some(marker.into())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn marker(id: u64) -> Vec<u8> {
    format!("The archive of a Synod node, in format 1. Its ID is {id:016x}.\n").into_bytes()
}

const OWNER: &str = "owner";

const OF_ANOTHER_NODE: &str =
    "the prefix belongs to another node, or the bucket returns wrong bytes; give each node a prefix of its own";

/// More than the object that names the owner of an archive has.
const MARKER_BYTES_MAX: u64 = 1 << 10;
