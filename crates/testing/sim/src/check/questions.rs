//! The questions to the source, and what its server answers.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;
use synod_governance::entries::Agreement;
use synod_types::{Digest, NodeId, Seqno};
use synod_worker::sources::Response;

use super::secrecy::MARKER;
use super::{Checked, violated};
use crate::clock::Instant;

/// All questions so far. Each has a number of its own, its *tag*, at the end of its path.
#[derive(Debug, Default)]
pub struct Questions {
    /// The last transaction that any node has committed, and the questions that were open after it.
    latest: (Seqno, BTreeSet<u64>),
    /// When a node first committed the answer to each question.
    answered_at: BTreeMap<u64, Instant>,
    idempotency_keys: BTreeMap<u64, Digest>,
    /// The questions for which a request has failed.
    failed: BTreeSet<u64>,
    /// The prices that each node has got for each question.
    reported: BTreeMap<u64, BTreeSet<(NodeId, u64)>>,
}

impl Questions {
    /// The path of a question.
    pub fn path_of(tag: u64) -> String {
        format!("/{MARKER}/{tag}")
    }

    /// The tag in the result of [`Self::path_of`].
    ///
    /// # Panics
    /// If it is another path.
    pub fn tag_of(path: &str) -> u64 {
        let last = path.rsplit('/').next().unwrap_or_default();
        last.parse().expect("each path ends with its tag")
    }

    /// The prices that the server names for a question. They vary only where nodes need not agree on one.
    pub const fn prices(tag: u64, agreement: Agreement) -> RangeInclusive<u64> {
        match agreement {
            Agreement::Equal => 100 * tag..=100 * tag,
            Agreement::Median => 100 * tag..=100 * tag + 9,
        }
    }

    /// Notes the paths of the questions that are `open` after the transaction `seqno`, unless a later one is known.
    pub fn committed<Paths: Iterator<Item = String>>(&mut self, now: Instant, seqno: Seqno, open: impl Fn() -> Paths) {
        if seqno <= self.latest.0 {
            return;
        }
        let open: BTreeSet<_> = open().map(|path| Self::tag_of(&path)).collect();
        self.answered_at.extend(self.latest.1.difference(&open).map(|tag| (*tag, now)));
        self.latest = (seqno, open);
    }

    /// Checks a request of a node whose process has run since `started_at`.
    ///
    /// # Errors
    /// If the question was answered before that, or another request for it had another key.
    pub fn fetched(&mut self, node: NodeId, started_at: Instant, tag: u64, idempotency_key: Digest) -> Checked {
        if let Some(answered_at) = self.answered_at.get(&tag).filter(|answered_at| **answered_at < started_at) {
            let seen =
                format!("node {node} has started at {started_at} s, and asks {tag}, answered at {answered_at} s");
            return violated("a node fetches nothing from an old disk", seen);
        }
        if *self.idempotency_keys.entry(tag).or_insert(idempotency_key) != idempotency_key {
            return violated(
                "all copies of a request have one idempotency key",
                format!("node {node}, question {tag}"),
            );
        }
        Ok(())
    }

    /// Notes the price that a node reports for this question.
    pub fn note_price(&mut self, tag: u64, node: NodeId, price: u64) {
        self.reported.entry(tag).or_default().insert((node, price));
    }

    /// Whether `price` can be the median of three or more nodes: two have reported at least as much, and two at most as much.
    pub fn may_be_median(&self, tag: u64, price: u64) -> bool {
        [Ordering::Less, Ordering::Greater].into_iter().all(|excluded| {
            let reports = self.reported.get(&tag).into_iter().flatten();
            let nodes: BTreeSet<_> =
                reports.filter(|(_, reported)| reported.cmp(&price) != excluded).map(|(node, _)| node).collect();
            nodes.len() >= 2
        })
    }

    /// Notes that a request for this question has failed.
    pub fn note_failure(&mut self, tag: u64) {
        self.failed.insert(tag);
    }

    /// Whether one has.
    pub fn has_failed(&self, tag: u64) -> bool {
        self.failed.contains(&tag)
    }
}

/// The server's response with this price.
pub fn price_response(price: u64) -> Response {
    let body = format!(r#"{{"price": {price}, "note": "{MARKER}"}}"#);
    Response { certificate: Bytes::new(), status: 200, body: body.into() }
}
