//! Keeps tests with virtual machines or power losses apart from each other. Other tests take no lock.
//!
//! One test runs up to four emulated machines of 1 GiB each, so two such tests could exhaust the memory. A lack of memory also makes the
//! kernel write out the unsynced data that a power loss is meant to drop.

use std::fs::File;

/// Waits until no other test holds this lock, and holds it until the result is dropped.
///
/// The lock is on a file, because test.sh runs each test in a process of its own.
///
/// # Panics
/// If the file cannot be created or locked.
#[must_use = "the lock ends when the file is dropped"]
pub fn lock_heavy_tests() -> File {
    let file = File::create(synod_tools::folder("locks").join("heavy")).expect("a lock file can be created");
    file.lock().expect("a file can be locked");
    file
}
