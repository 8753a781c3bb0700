//! One holder's shares of a network's keys, in the clear and encrypted to a recipient.

use std::fmt;
use std::ops::Range;

use p256::Scalar;
use synod_crypto::hpke;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Encode, Encoder};

use crate::legacy::SealedShare;
use crate::places::{APPLICATION, HISTORY, THIRD, Values};

/// Shares of all keys, for a node that starts.
pub type KeyShares = Shares<4>;
/// Shares of the application key and the administrative key, for an auditor. With the other keys, it could open all earlier epochs.
pub type SessionShares = Shares<2>;
/// A share of the history key, for a node that has forgotten old keys.
pub type HistoryShare = Shares<1>;

/// [`KeyShares`], encrypted to a recipient.
pub type SealedKeyShares = SealedShares<4>;
/// [`SessionShares`], encrypted to a recipient.
pub type SealedSessionShares = SealedShares<2>;
/// A [`HistoryShare`], encrypted to a recipient.
pub type SealedHistoryShare = SealedShares<1>;

/// One holder's shares of `N` keys. They match what the dealer has published.
#[derive(Clone)]
pub struct Shares<const N: usize> {
    /// The holder.
    pub holder: ActorId,
    pub(crate) values: Values,
}

impl<const N: usize> Shares<N> {
    /// The places of its keys.
    pub(crate) const PLACES: Range<usize> = match N {
        4 => APPLICATION..HISTORY + 1,
        2 => APPLICATION..THIRD,
        1 => HISTORY..HISTORY + 1,
        _ => panic!("no recipient gets this number of shares"),
    };

    /// The share of the key in this place.
    pub(crate) fn at(&self, place: usize) -> (ActorId, &Scalar) {
        (self.holder, &self.values[place - Self::PLACES.start])
    }
}

impl<const N: usize> fmt::Debug for Shares<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shares({}, <redacted>)", self.holder)
    }
}

/// [`Shares`] that their holder has encrypted to a recipient.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedShares<const N: usize>(pub(crate) Sealed);

#[derive(Clone, PartialEq, Eq)]
pub enum Sealed {
    /// One message of [`hpke`] with all shares.
    Hybrid(Vec<u8>),
    /// One message for each share.
    Classical(Vec<SealedShare>),
}

/// The first byte of hybrid shares. Classical ones begin with an uncompressed point, and so with 4.
const HYBRID_FORMAT: u8 = 1;

/// The size of a message of [`hpke`] with `count` shares.
pub const fn sealed_size(count: usize) -> usize {
    hpke::OVERHEAD + 32 * count
}

impl<const N: usize> Encode for SealedShares<N> {
    fn encode(&self, out: &mut Encoder) {
        match &self.0 {
            Sealed::Hybrid(message) => {
                HYBRID_FORMAT.encode(out);
                out.raw(message);
            }
            Sealed::Classical(shares) => shares.iter().for_each(|share| share.encode(out)),
        }
    }
}

impl<const N: usize> Decode for SealedShares<N> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if input.rest().first() != Some(&HYBRID_FORMAT) {
            let shares = (0..N).map(|_| SealedShare::decode(input)).collect::<Result<_, _>>()?;
            return Ok(Self(Sealed::Classical(shares)));
        }
        input.reading("sealed shares").constant(HYBRID_FORMAT)?;
        Ok(Self(Sealed::Hybrid(input.raw(sealed_size(N))?.to_vec())))
    }
}

impl<const N: usize> fmt::Debug for SealedShares<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealedShares(..)")
    }
}
