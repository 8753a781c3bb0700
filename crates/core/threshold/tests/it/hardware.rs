use p256::elliptic_curve::PrimeField;
use p256::elliptic_curve::point::AffineCoordinates;
use p256::elliptic_curve::sec1::ToSec1Point;
use p256::{NonZeroScalar, ProjectivePoint, Scalar};
use synod_crypto::DecryptionKey;
use synod_threshold::legacy::Dealing;
use synod_threshold::{KeyAgreement, KeyUnavailable, PublicKey, ShareRefused};
use zeroize::Zeroizing;

use crate::committee::{CONTEXT, Committee, actor, holders, key};

/// A device that does ECDH and nothing else, like an HSM with PKCS #11.
struct Device {
    secret: NonZeroScalar,
    public: PublicKey,
    is_unlocked: bool,
}

impl KeyAgreement for Device {
    fn public_key(&self) -> &PublicKey {
        &self.public
    }

    fn agree(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, KeyUnavailable> {
        if !self.is_unlocked {
            return Err(KeyUnavailable { why: "CKR_USER_NOT_LOGGED_IN".into() });
        }
        let peer = p256::PublicKey::from_sec1_bytes(peer.point()).unwrap();
        let shared = (peer.to_projective() * *self.secret).to_affine();
        Ok(Zeroizing::new(shared.x().into()))
    }

    fn decryption_key(&self) -> Option<&DecryptionKey> {
        None
    }
}

#[test]
fn a_device_that_only_does_ecdh_opens_its_share() {
    let secret = NonZeroScalar::new(Scalar::from_repr([7; 32].into()).unwrap()).unwrap();
    let public = (ProjectivePoint::GENERATOR * *secret).to_affine().to_sec1_point(false);
    let public = PublicKey::from_point(public.as_bytes()).unwrap();
    let mut device = Device { secret, public, is_unlocked: false };

    let mut committee = Committee::new(1, 1, 1);
    let mut holders = holders(3);
    holders.insert(actor(2), vec![key(9).public_key().clone(), device.public.clone()]);
    let dealing = Dealing::new(&CONTEXT, &committee.secret, 2, &holders, &mut committee.rng).unwrap();
    let refused = dealing.open_own_share(&CONTEXT, actor(2), &device).unwrap_err();
    assert_eq!(refused, ShareRefused::KeyUnavailable(KeyUnavailable { why: "CKR_USER_NOT_LOGGED_IN".into() }));
    device.is_unlocked = true;
    assert_eq!(dealing.open_own_share(&CONTEXT, actor(2), &device).unwrap().holder, actor(2));
}
