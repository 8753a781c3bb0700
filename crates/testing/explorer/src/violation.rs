//! Violations of what the manual promises.

use std::fmt;

/// A promise that the network has not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The promise, as a sentence.
    pub claim: &'static str,
    /// The observation that contradicts it.
    pub seen: String,
}

/// The result of a check.
pub type Checked<T = ()> = Result<T, Violation>;

/// Creates a violation of `claim`.
pub fn violated<T>(claim: &'static str, seen: impl Into<String>) -> Checked<T> {
    Err(Violation { claim, seen: seen.into() })
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "violated: {}: {}", self.claim, self.seen)
    }
}
