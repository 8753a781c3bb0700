//! A planned body, passed from the planning step to the response.

use synod_types::codec::field::{List, Optional, Text};
use synod_types::limits::{REQUEST_BODY_BYTES_MAX, REQUEST_CALLS_MAX};
use synod_types::{Digest, Time, encode_fields, encode_variants};

use crate::access::Credential;
use crate::access::login::{LOGIN_TOKENS_MAX, Token};
use crate::formats::instance::NAME_SIZE_MAX;

/// A planned body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) instance: String,
    pub(crate) credential: Credential,
    /// Whether the body was one request, not an array of them.
    pub(crate) is_single: bool,
    /// The arrival time of the body. Calls and estimates run as if the next block had this time.
    pub(crate) now: Time,
    pub(crate) items: Vec<Item>,
}

/// One request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Item {
    /// The id as JSON; `None` for a notification.
    pub(crate) id: Option<String>,
    pub(crate) work: Work,
}

/// The source of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// The next call's reply.
    Call,
    /// This hash, if the next call takes its transaction, or [its failure](super::failure).
    CallHash(Digest),
    /// The receipt of the transaction with this hash, if the next call takes it.
    CallReceipt(Digest),
    /// Like `Call`, for a call that sets these access rules. If they are invalid, the response says why.
    CallRules(String),
    /// The replies of the next calls, which end the logins of the batch: one for each token.
    Revocations,
    /// A read of a committed snapshot.
    Read {
        /// The method.
        method: String,
        /// The parameters as JSON.
        params: Option<String>,
    },
    /// A known response: the member `"result"` or `"error"`.
    Answer(String),
}

impl Batch {
    /// Whether answering takes more than a few look-ups.
    pub(crate) fn takes_long(&self) -> bool {
        let is_long = |item: &Item| match &item.work {
            Work::Read { method, params } if QUICK_AT_HEAD.contains(&method.as_str()) => !is_at_head(params.as_deref()),
            Work::Read { method, .. } => !QUICK.contains(&method.as_str()),
            // A receipt may hold megabytes of logs.
            Work::CallReceipt(_) => true,
            // Invalid rules are compiled again.
            Work::CallRules(_) => true,
            Work::Call | Work::CallHash(_) | Work::Revocations | Work::Answer(_) => false,
        };
        self.asks_contract() || self.items.len() > QUICK_ITEMS_MAX || self.items.iter().any(is_long)
    }

    /// Whether a contract must judge one of the batch's logins again.
    pub(crate) fn asks_contract(&self) -> bool {
        matches!(&self.credential, Credential::Tokens(tokens) if tokens.iter().any(Token::may_ask_contract))
    }

    /// The number of calls whose replies belong to `item`.
    pub(crate) fn call_count(&self, item: &Item) -> usize {
        match (&item.work, &self.credential) {
            (Work::Call | Work::CallHash(_) | Work::CallReceipt(_) | Work::CallRules(_), _) => 1,
            (Work::Revocations, Credential::Tokens(tokens)) => tokens.len(),
            (Work::Revocations | Work::Read { .. } | Work::Answer(_), _) => 0,
        }
    }

    /// Whether any request reads, apart from the receipts of the batch's own transactions.
    pub(crate) fn has_reads(&self) -> bool {
        self.items.iter().any(|item| matches!(item.work, Work::Read { .. }))
    }
}

/// Reads with a few look-ups, regardless of the state's size. Others run code, or may return megabytes.
const QUICK: &[&str] = &[
    "eth_chainId",
    "net_version",
    "web3_clientVersion",
    "net_listening",
    "net_peerCount",
    "eth_maxPriorityFeePerGas",
    "eth_syncing",
    "eth_accounts",
    "eth_blockNumber",
    "eth_gasPrice",
    "synod_nonce",
];

/// Reads with one look-up in the latest state. For earlier blocks, they may read from disk.
const QUICK_AT_HEAD: &[&str] = &["eth_getBalance", "eth_getTransactionCount", "eth_getStorageAt"];

/// Whether the last parameter is the tag of the latest block.
fn is_at_head(params: Option<&str>) -> bool {
    let last = params.unwrap_or_default().trim_end_matches(|end: char| end == ']' || end.is_ascii_whitespace());
    ["\"latest\"", "\"pending\"", "\"safe\"", "\"finalized\""].iter().any(|tag| last.ends_with(tag))
}

/// Up to so many look-ups are made at once.
const QUICK_ITEMS_MAX: usize = 16;

encode_fields! {
    Batch as "batch" { instance: Text(NAME_SIZE_MAX), credential, is_single, now, items: List(REQUEST_CALLS_MAX) }
    Item { id: Optional(Text(REQUEST_BODY_BYTES_MAX)), work }
}

encode_variants! {
    Credential {
        0 => None,
        1 => Tokens(tokens: List(LOGIN_TOKENS_MAX)),
        2 => Audit(digest),
    }
    Work {
        0 => Call,
        1 => Read { method: Text(REQUEST_BODY_BYTES_MAX), params: Optional(Text(REQUEST_BODY_BYTES_MAX)) },
        2 => Answer(member: Text(REQUEST_BODY_BYTES_MAX)),
        3 => CallReceipt(hash),
        4 => CallHash(hash),
        6 => Revocations,
        7 => CallRules(rules: Text(REQUEST_BODY_BYTES_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{Decode, Encode};

    use super::*;

    #[test]
    fn reads_of_unbounded_size_and_many_reads_take_long() {
        let read = |method: &str| Work::Read { method: method.into(), params: None };
        let takes_long = |works: Vec<Work>| {
            let items = works.into_iter().map(|work| Item { id: None, work }).collect();
            Batch { instance: "main".into(), credential: Credential::None, is_single: false, now: Time(0), items }
                .takes_long()
        };
        assert!(!takes_long(vec![read("eth_chainId"), Work::Call]));
        assert!(takes_long(vec![Work::Call, read("eth_call")]));
        for method in
            ["eth_getLogs", "eth_getBlockReceipts", "eth_getTransactionReceipt", "eth_getCode", "eth_unheardOf"]
        {
            assert!(takes_long(vec![read(method)]), "{method}");
        }
        assert!(takes_long(vec![Work::CallReceipt(Digest([1; 32]))]));
        for (params, is_long) in [
            (r#"["0x00","latest"]"#, false),
            (r#"["0x00", "pending" ] "#, false),
            (r#"["0x00","0x1"]"#, true),
            (r#"["0x00",{"blockHash":"0x00"}]"#, true),
        ] {
            let read = Work::Read { method: "eth_getTransactionCount".into(), params: Some(params.into()) };
            assert_eq!(takes_long(vec![read]), is_long, "{params}");
        }
        assert!(!takes_long(vec![read("eth_chainId"); QUICK_ITEMS_MAX]));
        assert!(takes_long(vec![read("eth_chainId"); QUICK_ITEMS_MAX + 1]));
    }

    #[test]
    fn only_batches_without_reads_count_as_writes() {
        let has_reads = |works: &[Work]| {
            let items = works.iter().cloned().map(|work| Item { id: None, work }).collect();
            Batch { instance: "main".into(), credential: Credential::None, is_single: false, now: Time(0), items }
                .has_reads()
        };
        assert!(!has_reads(&[Work::Call, Work::CallReceipt(Digest([1; 32]))]));
        assert!(has_reads(&[Work::Call, Work::Read { method: "eth_chainId".into(), params: None }]));
    }

    #[test]
    fn batches_round_trip() {
        let read = Work::Read { method: "eth_call".into(), params: Some("[]".into()) };
        let works = [Work::Call, Work::CallReceipt(Digest([1; 32])), read, Work::Answer("\"result\":1".into())];
        let items = works.map(|work| Item { id: Some("\"a\"".into()), work });
        let batch = Batch {
            instance: "main".into(),
            credential: Credential::Audit(Digest([7; 32])),
            is_single: false,
            now: Time(7),
            items: items.to_vec(),
        };
        let encoding = batch.to_bytes();
        for torn in 0..encoding.len() {
            assert!(Batch::from_bytes(&encoding[..torn]).is_err(), "torn at {torn}");
        }
        assert_eq!(Batch::from_bytes(&encoding), Ok(batch));
    }
}
