//! Lets the processes of a test run share the measurement of their program. Only builds for tests contain this.
//!
//! Hashing the program is more than half of what a new node computes, and the tests start more than a thousand nodes.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{env, fs, io, process};

/// If `SYNOD_TEST_MEASUREMENTS` names a folder, only the first process calls `measure`, and leaves the digest there.
pub fn digest(program: &Path, measure: impl FnOnce() -> io::Result<[u8; 48]>) -> io::Result<[u8; 48]> {
    let Some(folder) = env::var_os("SYNOD_TEST_MEASUREMENTS") else { return measure() };
    // The kernel sets the time of the last change, so a program with other content gets another name.
    let file = fs::metadata(program)?;
    let name = format!("{}-{}-{}-{}-{}", file.dev(), file.ino(), file.size(), file.ctime(), file.ctime_nsec());
    let path = Path::new(&folder).join(name);
    if let Ok(stored) = fs::read(&path)
        && let Ok(digest) = stored.try_into()
    {
        return Ok(digest);
    }
    let digest = measure()?;
    // A process that may not write there, such as one of another user, only saves the others no time.
    let draft = path.with_extension(process::id().to_string());
    let _ = fs::write(&draft, digest).and_then(|()| fs::rename(&draft, &path));
    Ok(digest)
}
