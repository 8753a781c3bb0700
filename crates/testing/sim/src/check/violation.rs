//! Violations of the checked properties.

use std::fmt;

use synod_regtest::checks::Broken;

/// A violated property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property, as a sentence.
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

impl From<Broken> for Violation {
    fn from(Broken { claim, seen }: Broken) -> Self {
        Self { claim, seen }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "violated: {}: {}", self.claim, self.seen)
    }
}

impl std::error::Error for Violation {}
