//! Lets tests that generate load or measure time have the machine alone.
//!
//! The locks are on files, because nextest runs each test in a process of its own.

use std::fs::File;

/// A test's right to run nodes. It ends when this is dropped.
pub(crate) struct Turn {
    _machine: File,
}

impl Turn {
    /// Waits until no test has the machine alone.
    pub(crate) fn shared() -> Self {
        Self::take(File::lock_shared)
    }

    /// Waits until no other test has a turn.
    pub(crate) fn alone() -> Self {
        Self::take(File::lock)
    }

    fn take(lock: fn(&File) -> std::io::Result<()>) -> Self {
        let open = |name| File::create(synod_tools::folder("locks").join(name)).expect("a lock file can be created");
        // A test that waits to be alone stays in the entrance, so that later ones cannot overtake it for ever.
        let (entrance, machine) = (open("entrance"), open("machine"));
        entrance.lock().and_then(|()| lock(&machine)).expect("files can be locked");
        Self { _machine: machine }
    }
}
