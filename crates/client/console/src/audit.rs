//! An audit as one page that needs no other file and no network.

use askama::Template;
use synod_governance::Constitution;
use synod_types::{Digest, Time, TxId};

use crate::constitution::Sections;
use crate::{STYLE, format, response};

/// The result of a successful audit of governance.
#[derive(Template)]
#[template(path = "audit.html")]
pub struct AuditReport<'a> {
    /// The network's id.
    pub network: Digest,
    /// The digest of the service's first key.
    pub service: Digest,
    /// The number of blocks whose signatures were verified.
    pub blocks: u64,
    /// The last signed transaction of the ledger.
    pub last_signed: TxId,
    /// The root over all transactions up to that one.
    pub root: Digest,
    /// The transaction after which the audit ends, if that is not the end of the ledger.
    pub upto: Option<TxId>,
    /// Whether the ledger shows that the last governance transaction is committed.
    pub is_committed: bool,
    /// The governance transactions, oldest first.
    pub transactions: &'a [AuditedTransaction],
    /// The constitution after them.
    pub constitution: &'a Constitution,
    /// The digest of the governance tables after them.
    pub tables: Digest,
}

/// A governance transaction that an audit has executed again.
#[derive(Clone, Debug)]
pub struct AuditedTransaction {
    /// Its id.
    pub txid: TxId,
    /// Its ledger time.
    pub time: Time,
    /// What it did, in words.
    pub lines: Vec<String>,
}

impl AuditReport<'_> {
    /// The page. The same ledger gives the same bytes, so the recipient can repeat the audit and compare.
    pub fn html(&self) -> String {
        response::render(self)
    }

    /// Whether `html` is an audit of the same network, on a ledger that is not longer.
    pub fn supersedes(&self, html: &str) -> bool {
        let last = html.split_once("<dt>Last signed transaction</dt><dd>").and_then(|(_, rest)| rest.split_once('<'));
        let last = last.and_then(|(txid, _)| txid.parse::<TxId>().ok());
        html.contains(&format!("<dt>Network</dt><dd><code>{}</code>", self.network))
            && last.is_some_and(|last| last.seqno <= self.last_signed.seqno)
    }
}
