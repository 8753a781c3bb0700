//! The formats of the [change feed](synod_worker::feed): its query, its cursor and its response.

use std::fmt;

use percent_encoding::percent_decode_str;
use synod_types::{Digest, Seqno, TxId};
use synod_worker::Reply;
use synod_worker::feed::{FEED_PAGE_CHANGES_MAX, Page};

use crate::http::error::Failure;

/// The parameters of `GET /node/changes`.
pub struct FeedQuery {
    pub start: Start,
    pub only: Vec<String>,
    pub count_max: u32,
}

/// Where a page begins.
#[derive(Clone, Copy)]
pub enum Start {
    Genesis,
    Now,
    After(Cursor),
}

/// How far a subscriber has read. It is valid at every node, and holds no secret.
#[derive(Clone, Copy)]
pub struct Cursor {
    /// The subscriber has all changes up to here.
    pub position: Seqno,
    /// The state that it has read them from. A recovery must have kept all of that state, and not only `position`: a lost
    /// transaction may have overwritten an earlier message, which the subscriber then never got.
    pub as_of: TxId,
    /// See [`Cursor::network_tag`].
    pub network: u32,
}

impl FeedQuery {
    /// # Errors
    /// If a parameter is unknown or invalid.
    pub fn parse(query: &str) -> Result<Self, Failure> {
        let refused = |message: &str| Failure::new(400, "QueryNotValid", message, "see the change feed in the manual");
        let mut parsed = Self { start: Start::Genesis, only: Vec::new(), count_max: FEED_PAGE_CHANGES_MAX };
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            match (name, &*percent_decode_str(value).decode_utf8_lossy()) {
                ("after", "now") => parsed.start = Start::Now,
                ("after", cursor) => {
                    let cursor = Cursor::parse(cursor);
                    parsed.start = Start::After(
                        cursor.ok_or_else(|| refused("`after` is neither a cursor of the feed nor `now`"))?,
                    );
                }
                ("only", paths) => parsed.only.extend(paths.split(',').map(str::to_owned)),
                ("limit", count) => {
                    let count = count.parse().ok().filter(|count| (1..=FEED_PAGE_CHANGES_MAX).contains(count));
                    parsed.count_max = count.ok_or_else(|| refused("`limit` is not a number from 1 to 1000"))?;
                }
                _ => return Err(refused("the parameters are after, only and limit")),
            }
        }
        Ok(parsed)
    }
}

impl Cursor {
    /// The beginning of a network's ID. It tells a cursor of a test network from one of production.
    pub const fn network_tag(network: &Digest) -> u32 {
        u32::from_be_bytes(*network.0.first_chunk().expect("a digest has 32 bytes"))
    }

    fn parse(text: &str) -> Option<Self> {
        let (position, rest) = text.split_once('-')?;
        let (as_of, network) = rest.split_once('-')?;
        let cursor = Self {
            position: Seqno(position.parse().ok()?),
            as_of: as_of.parse().ok()?,
            network: u32::from_str_radix(network, 16).ok()?,
        };
        // A truncated cursor must not pass for that of another network.
        (cursor.position <= cursor.as_of.seqno && cursor.to_string() == text).then_some(cursor)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{:08x}", self.position, self.as_of, self.network)
    }
}

/// The response with a page. `more` says that the ledger goes on after it.
pub fn reply(page: &Page, next: Cursor, more: bool, governance_abridged: bool) -> Reply {
    let changes = page.changes().collect::<Vec<_>>().join(",");
    let rest = format!(r#""next":"{next}","more":{more},"governance_abridged":{governance_abridged}"#);
    Reply::json(200, format!(r#"{{"changes":[{changes}],{rest}}}"#))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_cursors_are_accepted() {
        let cursor = "12-2.14-00c0ffee";
        assert_eq!(Cursor::parse(cursor).unwrap().to_string(), cursor);
        assert!((0..cursor.len()).all(|size| Cursor::parse(&cursor[..size]).is_none()));
        for query in ["after=15-2.14-00c0ffee", "after=", "after", "limit=0", "limit=1001", "colour=blue"] {
            assert_eq!(FeedQuery::parse(query).err().unwrap().code, "QueryNotValid", "{query}");
        }
        assert_eq!(FeedQuery::parse("only=log%2Cevm%2Fmain").ok().unwrap().only, ["log", "evm/main"]);
    }
}
