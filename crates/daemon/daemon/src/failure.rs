//! Errors for operators, each with a hint and an exit status.

use std::error::Error;
use std::path::Path;
use std::{fmt, io};

use rustix::io::Errno;
use synod_files::FileError;

use crate::terminal::printable;

/// An error that ends the program.
#[derive(Debug)]
pub struct Failure {
    error: Box<dyn Error + Send + Sync>,
    hint: String,
    exit: u8,
}

impl Failure {
    /// Creates a failure from an error and a hint, which is printed after `hint:`.
    ///
    /// [`FileError::Encrypted`] keeps its own hint. The caller's is about a wrong file, and may advise replacing a good key. The same
    /// holds for a file that the [system withholds](hint_for_system_error).
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>, hint: impl Into<String>) -> Self {
        let error = error.into();
        let hint = match error.downcast_ref() {
            Some(FileError::Encrypted { remedy, .. }) => remedy.hint().to_owned(),
            Some(FileError::Unreadable { error, .. }) if let Some(hint) = hint_for_system_error(error) => {
                hint.to_owned()
            }
            _ => hint.into(),
        };
        Self { error, hint, exit: 1 }
    }

    /// Sets a specific exit status.
    #[must_use]
    pub fn with_exit(self, exit: u8) -> Self {
        Self { exit, ..self }
    }

    /// The error.
    pub(crate) fn error(&self) -> &(dyn Error + 'static) {
        &*self.error
    }

    /// The error and its causes, without the hint.
    pub fn message(&self) -> String {
        self.messages().join(": ")
    }

    /// The error and its causes, except those that the previous message already quotes.
    fn messages(&self) -> Vec<String> {
        let causes = std::iter::successors(self.error.source(), |error| (*error).source());
        let mut messages: Vec<_> =
            [self.error.to_string()].into_iter().chain(causes.map(ToString::to_string)).collect();
        messages.dedup_by(|cause, previous| cause == previous || previous.ends_with(&format!(": {cause}")));
        messages
    }

    /// What the user can do.
    pub fn hint(&self) -> &str {
        &self.hint
    }

    /// The status with which the program ends.
    pub const fn exit_status(&self) -> u8 {
        self.exit
    }

    /// Prints the error, its causes and the hint to standard error. Returns the exit status.
    pub fn report(&self) -> u8 {
        eprint!("{self}");
        self.exit
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, message) in self.messages().iter().enumerate() {
            writeln!(f, "{}: {}", if place == 0 { "error" } else { "  because" }, printable(message))?;
        }
        writeln!(f, "hint: {}", printable(&self.hint))
    }
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        let hint = match error {
            FileError::Unreadable { .. } => "check the path",
            FileError::Invalid { .. } => "correct the file, or use another one",
            FileError::Encrypted { remedy, .. } => remedy.hint(),
        };
        Self::new(error, hint)
    }
}

/// Converts a read error for a path from the user.
pub fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    cannot_read(path, "check the path")
}

/// Converts a read error, with a hint for this file.
pub fn cannot_read(path: &Path, hint: &str) -> impl Fn(io::Error) -> Failure {
    move |error| {
        Failure::new(format!("cannot read {}: {error}", path.display()), hint_for_system_error(&error).unwrap_or(hint))
    }
}

/// Converts a write error for a path from the user.
pub fn unwritable(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| {
        let hint = hint_for_system_error(&error).unwrap_or("choose a writable path");
        Failure::new(format!("cannot write {}: {error}", path.display()), hint)
    }
}

/// The hint for an error whose cause is a permission, a mount or a limit, and not the file's name or content.
pub fn hint_for_system_error(error: &io::Error) -> Option<&'static str> {
    match Errno::from_io_error(error)? {
        Errno::ACCESS | Errno::PERM => Some(
            "this user lacks the permission: correct the owner or mode of that path and its parents, or run as its owner",
        ),
        Errno::ROFS => Some("mount the volume writable; under systemd, add the path to ReadWritePaths="),
        Errno::MFILE | Errno::NFILE => {
            Some("raise the limit on open files: LimitNOFILE= in systemd, --ulimit nofile= in Docker")
        }
        Errno::STALE | Errno::NOTCONN => Some("the volume has lost its connection; mount it again"),
        _ => None,
    }
}

/// The failure for a path that must be new.
pub fn already_exists(path: &Path, hint: &str) -> Failure {
    Failure::new(format!("{} already exists", path.display()), hint)
}

/// Adds hints to errors.
pub trait Hint<T> {
    /// Returns the value, or a failure with this hint.
    ///
    /// # Errors
    /// If `self` is an error.
    fn hint(self, hint: impl Into<String>) -> Result<T, Failure>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> Hint<T> for Result<T, E> {
    fn hint(self, hint: impl Into<String>) -> Result<T, Failure> {
        self.map_err(|error| Failure::new(error, hint))
    }
}

/// Exit status after a failed sync. The disk may lack data that the operating system reports as written.
pub const DISK_FAILED: u8 = 74;

/// Exit status of a node that the members removed.
pub const REMOVED: u8 = 76;

/// Exit status after a detected rollback of the disk, in this run or an earlier one.
pub const REFUSED: u8 = 77;

/// The hint for data that this program cannot decode.
pub const SAME_VERSION: &str = "use the version of synod that the network runs";

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot read x")]
    struct Outer(#[source] std::io::Error);

    #[test]
    fn a_failure_shows_the_error_its_causes_and_the_hint_last() {
        let failure = Failure::new(Outer(std::io::Error::other("disk on fire")), "call the brigade");
        assert_eq!(failure.to_string(), "error: cannot read x\n  because: disk on fire\nhint: call the brigade\n");
    }

    #[test]
    fn a_wrong_passphrase_has_its_own_hint() {
        let hint = |error: FileError| Failure::new(error, "restore it").hint().to_owned();
        let remedy = synod_files::Remedy::Passphrase;
        let locked = FileError::Encrypted { path: "platform.key".into(), reason: String::new(), remedy };
        assert!(hint(locked).contains(synod_files::PASSPHRASE_VARIABLE));
        let invalid = FileError::Invalid { path: "plan.json".into(), reason: "unknown field `passphrase`".into() };
        assert_eq!(hint(invalid), "restore it");
    }

    #[test]
    fn a_withheld_key_is_not_reported_as_lost() {
        for (errno, expected) in
            [(Errno::ACCESS, "permission"), (Errno::MFILE, "open files"), (Errno::NOENT, "replace it")]
        {
            let error = FileError::Unreadable { path: "platform.key".into(), error: errno.into() };
            assert!(Failure::new(error, "replace it").hint().contains(expected), "{errno}");
        }
    }

    #[test]
    fn quoted_text_does_not_control_the_terminal() {
        let failure = Failure::new("a field \u{1b}[2J\u{202e}x\nand é", "none");
        assert_eq!(failure.to_string(), "error: a field \\u{1b}[2J\\u{202e}x\nand é\nhint: none\n");
    }

    #[test]
    fn repeated_causes_are_omitted() {
        #[derive(Debug, thiserror::Error)]
        #[error(transparent)]
        struct Transparent(#[from] Outer);
        let failure = Failure::new(Transparent(Outer(std::io::Error::other("x"))), "h");
        assert_eq!(failure.to_string(), "error: cannot read x\n  because: x\nhint: h\n");
    }

    #[test]
    fn quoted_causes_are_omitted() {
        #[derive(Debug, thiserror::Error)]
        #[error("no boot: {0}")]
        struct Quoting(#[from] Outer);
        let failure = Failure::new(Quoting(Outer(std::io::Error::other("y"))), "h");
        assert_eq!(failure.to_string(), "error: no boot: cannot read x\n  because: y\nhint: h\n");
    }
}
