//! The expiry of a write: a point in the ledger's own history, so that it depends on no clock of a client or a node.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::tolerances::{NEW_REQUEST_LIFETIME, POSSIBLE_RETRY_LIFETIME};
use crate::{Seqno, TxId, View};

/// When a write expires. Its text is `seqno+seconds`, which omits the view.
///
/// A leader executes the write only after the transaction `after`, and only while the first block behind that transaction is at
/// most `seconds` old. Request IDs age by the same measure. So the leader still knows the ID of every copy that was executed.
///
/// ```
/// use synod_types::{Expiry, Seqno};
///
/// let expiry: Expiry = "14+60".parse()?;
/// assert_eq!(expiry, Expiry::of_new_request(Seqno(14)));
/// # Ok::<(), synod_types::expiry::ParseExpiryError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// A transaction that was committed before the write was sent. With any other, the write is refused sooner, but never repeated.
    pub after: Seqno,
    /// The lifetime. Nodes shorten it to the time for which they remember request IDs.
    pub seconds: u8,
    /// The view of the transaction `after`. If the network loses that transaction, another one gets its seqno, in a later view. The
    /// write then stays expired. Clients of release 0.3.0 name no view.
    pub view: Option<View>,
}

impl Expiry {
    /// The expiry of a request that was never sent before. All of its copies must have this one.
    pub const fn after_transaction(latest: TxId) -> Self {
        Self { view: Some(latest.view), ..Self::of_new_request(latest.seqno) }
    }

    /// Like [`Self::after_transaction`], without the view.
    pub const fn of_new_request(latest: Seqno) -> Self {
        Self { after: latest, seconds: NEW_REQUEST_LIFETIME.as_secs() as u8, view: None }
    }

    /// The expiry of a request that may repeat one with another expiry, or with none. The first attempt must be at most
    /// [`RETRY_TIME_MAX`](crate::limits::RETRY_TIME_MAX) older than the transaction `latest`.
    pub const fn of_possible_retry(latest: Seqno) -> Self {
        Self { after: latest, seconds: POSSIBLE_RETRY_LIFETIME.as_secs() as u8, view: None }
    }

    /// The lifetime as a duration.
    pub const fn lifetime(self) -> Duration {
        Duration::from_secs(self.seconds as u64)
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.after.0, self.seconds)
    }
}

/// The text is not an expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an expiry is seqno+seconds, such as 14+60")]
pub struct ParseExpiryError;

impl FromStr for Expiry {
    type Err = ParseExpiryError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (after, seconds) = text.split_once('+').ok_or(ParseExpiryError)?;
        // The parser of integers would accept a sign.
        if seconds.starts_with('+') {
            return Err(ParseExpiryError);
        }
        let after = after.parse().map_err(|_| ParseExpiryError)?;
        let seconds = seconds.parse().map_err(|_| ParseExpiryError)?;
        Ok(Self { after: Seqno(after), seconds, view: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_two_numbers_are_an_expiry() {
        for text in ["0+0", "14+60", "18446744073709551615+255"] {
            assert_eq!(text.parse::<Expiry>().unwrap().to_string(), text);
        }
        for text in ["", "14", "14+", "+60", "+14+60", "14++60", "2.14+60", "14+256", "14+-1", "14 + 60"] {
            assert_eq!(text.parse::<Expiry>(), Err(ParseExpiryError), "{text}");
        }
    }
}
