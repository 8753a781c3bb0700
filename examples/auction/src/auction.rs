//! The ordered part: executes calls one after the other.

use std::time::Duration;

use synod_adapter::codec::Decode;
use synod_adapter::{ActorId, Adapter, CallContext, Reply, SetupError, Tx};

use crate::request::{Act, Call};
use crate::store::{AUCTIONS, Auction, BIDS, Sale};
use crate::{NAME, Refusal};

/// The ordered part. All data is in the maps.
pub struct Auctions;

impl Adapter for Auctions {
    fn genesis(&mut self, _tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        if settings.is_empty() {
            Ok(())
        } else {
            Err(SetupError { adapter: NAME, reason: "auctions have no settings".into() })
        }
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let Ok(Call { auction, act }) = Call::from_bytes(input) else {
            return Refusal::CallMalformed.reply().with_gas(CALL_GAS);
        };
        let done = match act {
            Act::Open(seconds) => open(tx, context, auction, seconds),
            Act::Bid(amount) => bid(tx, context, auction, amount),
            Act::Close => close(tx, context, auction),
        };
        let reply = done.unwrap_or_else(Refusal::reply);
        let gas = CALL_GAS + reply.gas;
        reply.with_gas(gas)
    }
}

fn open(tx: &mut Tx<'_>, context: &CallContext<'_>, id: u64, seconds: u64) -> Result<Reply, Refusal> {
    if AUCTIONS.has(tx, &id) {
        return Err(Refusal::AuctionExists);
    }
    let closes_at = context.block.time.after(Duration::from_secs(seconds));
    let auction = Auction { seller: context.actor.id, closes_at, is_closed: false, sale: None };
    AUCTIONS.put(tx, &id, &auction);
    Ok(Reply::json(200, auction.to_json()).with_writes())
}

fn bid(tx: &mut Tx<'_>, context: &CallContext<'_>, id: u64, amount: u64) -> Result<Reply, Refusal> {
    let auction = find(tx, id)?;
    if auction.is_closed || context.block.time >= auction.closes_at {
        return Err(Refusal::AuctionIsOver);
    }
    if auction.seller == context.actor.id {
        return Err(Refusal::SellerMayNotBid);
    }
    BIDS.put(tx, &(id, context.actor.id), &amount);
    // The digests in a receipt would let other actors confirm a guess of the amount.
    Ok(Reply::text(200, amount.to_string()).with_writes().private())
}

fn close(tx: &mut Tx<'_>, context: &CallContext<'_>, id: u64) -> Result<Reply, Refusal> {
    let mut auction = find(tx, id)?;
    if auction.is_closed {
        return Err(Refusal::AuctionIsOver);
    }
    if context.block.time < auction.closes_at {
        return Err(Refusal::AuctionIsNotOver);
    }
    auction.is_closed = true;
    let bids = bids(tx, id);
    let gas = BID_GAS * bids.len() as u64;
    auction.sale = settle(bids);
    AUCTIONS.put(tx, &id, &auction);
    Ok(Reply::json(200, auction.to_json()).with_writes().with_gas(gas))
}

fn find(tx: &Tx<'_>, id: u64) -> Result<Auction, Refusal> {
    AUCTIONS.get(tx, &id).ok().flatten().ok_or(Refusal::AuctionUnknown)
}

/// All bids of one auction, by bidder: keys are ordered as their parts are.
fn bids(tx: &Tx<'_>, id: u64) -> Vec<(ActorId, u64)> {
    let all = BIDS.range(tx, (id, ActorId([0; 32]))..=(id, ActorId([0xff; 32])));
    all.filter_map(Result::ok).map(|((_, bidder), amount)| (bidder, amount)).collect()
}

fn settle(mut bids: Vec<(ActorId, u64)>) -> Option<Sale> {
    // The sort is stable: among equal bids, the one with the lowest bidder id comes first.
    bids.sort_by_key(|(_, amount)| std::cmp::Reverse(*amount));
    let (winner, highest) = *bids.first()?;
    let price = bids.get(1).map_or(highest, |(_, second)| *second);
    Some(Sale { winner, price })
}

/// A billion gas corresponds to a second. A call reads and writes a few entries, which takes some microseconds.
const CALL_GAS: u64 = 5_000;

/// For each bid that closing an auction reads and sorts.
const BID_GAS: u64 = 300;
