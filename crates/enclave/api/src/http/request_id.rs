//! The header `synod-request-id`: 32 hexadecimal digits, a hyphen, and the transaction from which the write's lifetime counts.
//!
//! The ledger records only the digits, and forgets them. The transaction stays with the client's copy of the ID, so a repetition that is too
//! late for the first response has expired.
//!
//! Clients may also send the parts in `synod-expiry` and `synod-expiry-view`, because nodes of protocol 7 understand only that form.

use synod_types::tolerances::POSSIBLE_RETRY_LIFETIME;
use synod_types::{Expiry, RequestId};

use crate::http::error::Failure;

/// The value of `synod-request-id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestIdHeader {
    /// What the ledger records, and what a signature covers.
    pub digits: RequestId,
    /// The expiry in the ID. It overrides `synod-expiry`, so no header can renew it.
    pub expiry: Option<Expiry>,
}

impl RequestIdHeader {
    /// Parses `digits`, `digits-view.seqno` or `digits-view.seqno-time`. Only clients that sign need the time.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '-');
        let digits = RequestId::from_hex(parts.next()?)?;
        let Some(txid) = parts.next() else { return Some(Self { digits, expiry: None }) };
        let after = txid.parse().ok()?;
        if let Some(time) = parts.next() {
            decimal(time)?;
        }
        Some(Self { digits, expiry: Some(Expiry::after_transaction(after)) })
    }

    /// Whether all attempts with this ID expire together, if this one has the header `synod-expiry: {beside}`.
    ///
    /// Clients of release 0.3.0 keep one expiry for all attempts of an ID that they have drawn. An ID from their caller gets a fresh
    /// expiry each time, which they mark with a short lifetime.
    pub fn has_fixed_expiry(self, beside: Option<Expiry>) -> bool {
        if self.expiry.is_some() {
            return true;
        }
        beside.is_some_and(|expiry| expiry.lifetime() > POSSIBLE_RETRY_LIFETIME)
    }
}

/// The refusal of a write whose ID could be repeated after the ledger has forgotten it.
pub fn without_expiry() -> Failure {
    let message = "the request ID has no expiry, so a late repetition would run again";
    let hint = "give each new write an ID of 32 random hexadecimal digits, a hyphen, and the transaction from \
                GET /node/commit, such as 2.14; a client or a gateway of release 0.3.0 or earlier needs an upgrade";
    Failure::new(400, "RequestIdWithoutExpiry", message, hint)
}

/// The parser of integers would accept a sign.
fn decimal(text: &str) -> Option<u64> {
    if text.starts_with('+') {
        return None;
    }
    text.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_digits_a_transaction_and_a_time() {
        let digits = RequestId([0xa5; 16]);
        let parse = |rest: &str| RequestIdHeader::parse(&format!("{}{rest}", digits.to_hex()));
        let expiry = Some(Expiry::after_transaction("2.14".parse().unwrap()));
        for (rest, expiry) in [("", None), ("-2.14", expiry), ("-2.14-1800000000", expiry)] {
            assert_eq!(parse(rest), Some(RequestIdHeader { digits, expiry }), "{rest}");
        }
        for rest in ["0", "-", "-14", "-+2.14", "--2.14", "-2.14+60", "-2.14-", "-2.14-+1", "-2.14-1-1"] {
            assert_eq!(parse(rest), None, "{rest}");
        }
    }
}
