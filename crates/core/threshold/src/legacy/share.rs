//! One holder's share, in the clear and encrypted.

use std::fmt;

use p256::Scalar;
use p256::elliptic_curve::PrimeField;
use rand_chacha::rand_core::CryptoRng;
use synod_types::{ActorId, Digest, Encode, encode_fields, redacted_debug};
use zeroize::Zeroizing;

use crate::context::Context;
use crate::error::ShareRefused;
use crate::hpke;
use crate::key::{KeyAgreement, PublicKey};

/// One holder's share, which matches the commitments of its [`super::Dealing`].
#[derive(Clone)]
pub struct Share {
    /// The holder.
    pub holder: ActorId,
    pub(crate) value: Zeroizing<Scalar>,
}

redacted_debug! { Share { holder } }

/// An encrypted share: from the dealer to the holder, or from the holder to a recipient.
#[derive(Clone, PartialEq, Eq)]
pub struct SealedShare(pub(crate) [u8; Self::SIZE]);

/// The label of shares from the dealer.
pub const DEALT: &str = "synod dealt share v1";
/// The label of shares from holders.
pub const SENT: &str = "synod sent share v1";

impl SealedShare {
    /// The size in bytes.
    pub const SIZE: usize = 32 + hpke::OVERHEAD;
}

/// What binds an encrypted share to its dealing: the key that was split, and the digest of the commitments.
pub struct Sharing<'a> {
    pub context: &'a Context,
    pub commitments: Digest,
}

impl Sharing<'_> {
    pub fn seal(
        &self,
        label: &str,
        holder: ActorId,
        share: &Scalar,
        recipient: &PublicKey,
        rng: &mut impl CryptoRng,
    ) -> SealedShare {
        let mut seed = Zeroizing::new([0; 32]);
        rng.fill_bytes(&mut *seed);
        let share = Zeroizing::new(<[u8; 32]>::from(share.to_bytes()));
        let sealed = hpke::seal(recipient, &self.info(label, holder), &[], &*share, &seed);
        SealedShare(sealed.try_into().expect("a share has 32 bytes"))
    }

    pub fn open(
        &self,
        label: &str,
        holder: ActorId,
        SealedShare(sealed): &SealedShare,
        key: &impl KeyAgreement,
    ) -> Result<Zeroizing<Scalar>, ShareRefused> {
        let opened = hpke::open(key, &self.info(label, holder), &[], sealed)?;
        let share = opened.ok_or(ShareRefused::CannotBeOpened { holder })?;
        let share = <[u8; 32]>::try_from(&share[..]).ok().and_then(|bytes| Scalar::from_repr(bytes.into()).into());
        share.map(Zeroizing::new).ok_or(ShareRefused::DiffersFromCommitments { holder })
    }

    /// HPKE derives its key and nonce from this. A cloned machine that repeats its random numbers thus repeats no nonce with
    /// another share.
    fn info(&self, label: &str, holder: ActorId) -> Vec<u8> {
        [label.as_bytes(), &self.context.to_bytes(), holder.as_ref(), &self.commitments.0].concat()
    }
}

impl fmt::Debug for SealedShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealedShare(..)")
    }
}

encode_fields! { SealedShare as "sealed share" { 0 } }
