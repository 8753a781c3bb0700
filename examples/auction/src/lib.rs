//! An example adapter: sealed-bid auctions (Vickrey's: the highest bidder wins and pays the second highest bid). Losing
//! bids stay secret.
//!
//! It demonstrates features available to adapters: the caller, the block's time, ordered maps with ranges, and refusals
//! without writes.

mod auction;
mod refusal;
mod request;
mod store;

use std::sync::Arc;

use synod_adapter::AdapterKit;

pub use refusal::Refusal;

/// The adapter's name in paths and in the genesis document.
pub const NAME: &str = "auction";

/// The adapter, for a worker. Its settings are empty.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(auction::Auctions), frontend: Arc::new(request::Requests) }
}
