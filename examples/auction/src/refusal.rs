//! The adapter's errors. A refused call writes nothing and takes no seqno.

use synod_adapter::Reply;

/// The reason why a request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// There is no such path.
    PathUnknown,
    /// An id, a time or an amount is not a decimal number.
    NumberNotValid,
    /// There is no auction of this id.
    AuctionUnknown,
    /// There is an auction of this id already.
    AuctionExists,
    /// The auction takes no more bids.
    AuctionIsOver,
    /// The auction's time has not come.
    AuctionIsNotOver,
    /// Sellers do not bid in their own auctions.
    SellerMayNotBid,
    /// The caller has not bid.
    NoBid,
    /// The call's bytes are not one of this adapter's calls.
    CallMalformed,
}

impl Refusal {
    /// The answer: a code for programs, a message and a hint for people.
    pub fn reply(self) -> Reply {
        let (status, message, hint) = match self {
            Self::PathUnknown => (404, "there is no such path", "see the table in the README"),
            Self::NumberNotValid => (400, "not a decimal number of 64 bits", "use digits only"),
            Self::AuctionUnknown => (404, "there is no such auction", "PUT one at this path first"),
            Self::AuctionExists => (409, "the auction id is already in use", "choose another id"),
            Self::AuctionIsOver => (409, "the auction is over", "GET its result"),
            Self::AuctionIsNotOver => (409, "the auction is not over yet", "close it later"),
            Self::SellerMayNotBid => (403, "the seller may not bid", "bid as another actor"),
            Self::NoBid => (404, "you have not bid in this auction", "POST an amount to its /bids"),
            Self::CallMalformed => (400, "the call is malformed", "run the same release on all nodes"),
        };
        let body = format!(r#"{{"error":{{"code":"{self:?}","message":"{message}","hint":"{hint}"}}}}"#);
        Reply::json(status, body)
    }
}
