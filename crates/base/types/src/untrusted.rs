//! Unvalidated input.

use std::fmt;

/// An unvalidated value from outside the enclave: from a client, peer, host, disk or evidence.
///
/// [`Untrusted::check`] gives the value to the function that validates it. The only other access is
/// [`Untrusted::danger_unchecked`]. `Debug` prints no content, because it may be private.
///
/// ```
/// use synod_types::Untrusted;
///
/// let port = Untrusted::new("8545").check(|text| text.parse::<u16>());
/// assert_eq!(port, Ok(8545));
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Untrusted<T>(T);

impl<T> Untrusted<T> {
    /// Marks `value` as unvalidated.
    pub const fn new(value: T) -> Self {
        Self(value)
    }

    /// Validates the value with `check`, which returns the trusted form or an error.
    ///
    /// # Errors
    /// The error of `check`.
    pub fn check<U, E>(self, check: impl FnOnce(T) -> Result<U, E>) -> Result<U, E> {
        check(self.0)
    }

    /// Returns the value without validation. The reason tells an auditor why that is safe, and has no effect.
    ///
    /// ```
    /// use synod_types::Untrusted;
    ///
    /// let record = Untrusted::new([23, 3, 3]).danger_unchecked("TLS authenticates each record");
    /// assert_eq!(record, [23, 3, 3]);
    /// ```
    pub fn danger_unchecked(self, _reason: &'static str) -> T {
        self.0
    }
}

impl<T: AsRef<[u8]>> Untrusted<T> {
    /// The size in bytes, to enforce a limit before parsing.
    pub fn size(&self) -> usize {
        self.0.as_ref().len()
    }
}

impl<T> fmt::Debug for Untrusted<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Untrusted(..)")
    }
}
