//! Keeps the memory of this process out of files.

use std::io;

use rustix::process::{Resource, Rlimit, setrlimit};

/// Prevents core dumps: they would contain private keys. On Linux, also keeps other processes of the same user from reading the
/// memory. Root still can.
///
/// # Errors
/// If the system refuses.
pub fn protect_memory() -> io::Result<()> {
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
    hide_memory()
}

/// The same without the limit on core dumps, which programs that this process starts would inherit.
///
/// # Errors
/// If the system refuses.
pub fn hide_memory() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use rustix::process::{DumpableBehavior, dumpable_behavior, getrlimit};

    use super::*;

    #[test]
    fn a_protected_process_leaves_no_core_dump() {
        protect_memory().unwrap();
        assert_eq!(getrlimit(Resource::Core).current, Some(0));
        assert_eq!(dumpable_behavior().unwrap(), DumpableBehavior::NotDumpable);
    }
}
