//! The maps and their entries.

use synod_adapter::codec::encode_fields;
use synod_adapter::{ActorId, Map, Time};

/// Auctions by id. A map's name begins with the adapter's.
pub static AUCTIONS: Map<u64, Auction> = Map::from_static("auction.auctions");

/// Bids by auction and bidder: one for each.
pub static BIDS: Map<(u64, ActorId), u64> = Map::from_static("auction.bids");

/// One auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Auction {
    /// The seller, who may not bid.
    pub seller: ActorId,
    /// From this time on it takes no bids and may be closed.
    pub closes_at: Time,
    /// Whether it was closed.
    pub is_closed: bool,
    /// The result; `None` if there were no bids.
    pub sale: Option<Sale>,
}

/// The outcome of a closed auction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sale {
    /// The highest bidder; among equal bids, the one with the lowest id.
    pub winner: ActorId,
    /// The second highest bid, or the only one.
    pub price: u64,
}

impl Auction {
    /// The result as JSON, equal for all readers. Losing bids are not included.
    pub fn to_json(&self) -> String {
        match (&self.sale, self.is_closed) {
            (_, false) => r#"{"open":true}"#.into(),
            (None, true) => r#"{"open":false,"winner":null}"#.into(),
            (Some(Sale { winner, price }), true) => {
                format!(r#"{{"open":false,"winner":"{winner}","price":{price}}}"#)
            }
        }
    }
}

encode_fields! {
    Auction { seller, closes_at, is_closed, sale }
    Sale { winner, price }
}
