//! The measurement of a binary.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use aws_lc_rs::digest::{Context, SHA384};

/// SHA-384 of a binary.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Build(pub [u8; 48]);

impl Build {
    /// Measures the binary of this process. The first call takes about a tenth of a second.
    ///
    /// # Errors
    /// If the binary cannot be read.
    pub fn of_this_process() -> io::Result<Self> {
        static MEASURED: OnceLock<Build> = OnceLock::new();
        if let Some(build) = MEASURED.get() {
            return Ok(*build);
        }
        let program = Self::own_file()?;
        #[cfg(not(feature = "remembered-builds"))]
        let build = Self::of_file(&program)?;
        #[cfg(feature = "remembered-builds")]
        let build = Self(crate::remembered::digest(&program, || Ok(Self::of_file(&program)?.0))?);
        Ok(*MEASURED.get_or_init(|| build))
    }

    /// The binary of this process. On Linux, the path leads to the file that was started, even if another one has replaced it since.
    ///
    /// # Errors
    /// If the system does not name it.
    pub fn own_file() -> io::Result<PathBuf> {
        if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { std::env::current_exe() }
    }

    /// Measures a program.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn of_file(path: &Path) -> io::Result<Self> {
        let mut binary = File::open(path)?;
        let (mut digest, mut buffer) = (Context::new(&SHA384), vec![0; 1 << 16]);
        loop {
            match binary.read(&mut buffer)? {
                0 => break,
                size => digest.update(&buffer[..size]),
            }
        }
        Ok(Self(digest.finish().as_ref().try_into().expect("SHA-384 gives 48 bytes")))
    }
}

impl fmt::Display for Build {
    /// Prints the first 16 of 96 hexadecimal digits.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..8].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Build({self})")
    }
}
