//! The request ID of a write, with all that its attempts must have in common. Its text is `digits-view.seqno-time`.
//!
//! The transaction is the write's [`Expiry`]. The time opens the [window](crate::signing_window) of its signatures. So a program that keeps
//! the ID can repeat the write at any later time, even from another process, and the write runs at most once.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use synod_types::{Expiry, RequestId, Time, TxId};

/// A request ID with its expiry. [`Client::new_request_id`](crate::Client::new_request_id) issues one.
///
/// ```
/// let text = "a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5-2.14-1800000000";
/// let id: synod_client::WriteId = text.parse()?;
/// assert_eq!(id.expiry.map(|expiry| expiry.after.0), Some(14));
/// assert_eq!(id.to_string(), text);
/// # Ok::<(), synod_client::ParseWriteIdError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteId {
    /// What the ledger records, and what a signature covers.
    pub digits: RequestId,
    /// Without one, the write needs that of [`Client::expiring`](crate::Client::expiring), from protocol 8 on.
    pub expiry: Option<Expiry>,
    /// The network's time when the ID was issued, in whole seconds.
    pub issued_at: Option<Time>,
}

impl From<RequestId> for WriteId {
    fn from(digits: RequestId) -> Self {
        Self { digits, expiry: None, issued_at: None }
    }
}

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.digits.to_hex())?;
        match (self.expiry, self.issued_at) {
            (Some(Expiry { view: Some(view), after, .. }), Some(issued_at)) => {
                write!(f, "-{}-{}", TxId::new(view, after), issued_at.seconds())
            }
            _ => Ok(()),
        }
    }
}

/// The text is not a request ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a request ID is 32 hexadecimal digits, a transaction such as 2.14, and a time, with hyphens between them")]
pub struct ParseWriteIdError;

impl FromStr for WriteId {
    type Err = ParseWriteIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits = |text: &str| RequestId::from_hex(&text.to_ascii_lowercase()).ok_or(ParseWriteIdError);
        let Some((random, rest)) = text.split_once('-') else { return digits(text).map(Self::from) };
        let (txid, seconds) = rest.split_once('-').ok_or(ParseWriteIdError)?;
        Ok(Self {
            digits: digits(random)?,
            expiry: Some(Expiry::after_transaction(txid.parse().map_err(|_| ParseWriteIdError)?)),
            issued_at: Some(Time(0).after(Duration::from_secs(decimal(seconds)?))),
        })
    }
}

fn decimal(text: &str) -> Result<u64, ParseWriteIdError> {
    // The parser of integers would accept a sign.
    if text.starts_with('+') {
        return Err(ParseWriteIdError);
    }
    text.parse().map_err(|_| ParseWriteIdError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_a_transaction_and_a_time_or_neither() {
        let digits = "a5".repeat(16);
        for rest in ["", "-0.0-0", "-2.14-1800000000"] {
            let text = format!("{digits}{rest}");
            assert_eq!(text.to_uppercase().parse::<WriteId>().unwrap().to_string(), text);
        }
        for rest in ["0", "-", "-2.14", "-2.14-", "-2.14-+1", "-14-1", "-2.14-1-1", "-2.18446744073709551616-1"] {
            assert_eq!(format!("{digits}{rest}").parse::<WriteId>(), Err(ParseWriteIdError), "{rest}");
        }
    }
}
