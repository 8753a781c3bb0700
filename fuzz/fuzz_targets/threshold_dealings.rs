//! Decodes arbitrary bytes as a dealing. Only the holders' keys may open its shares, and valid shares restore the dealt secret.

#![no_main]

use libfuzzer_sys::fuzz_target;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng as _;
use synod_fuzz::{canonical, seeds};
use synod_threshold::legacy::Dealing;
use synod_threshold::{Context, KeyAgreement as _, PrivateKey, Purpose, Secret};
use synod_types::{ActorId, Digest, Encode, Epoch};

const CONTEXT: Context = Context { scope: Digest([0; 32]), epoch: Epoch(1), purpose: Purpose::Service };

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let Some(dealing) = canonical::<Dealing>(bytes) else { return };
    let other_key = PrivateKey::from_seed(&[0xff; 32]);
    let mut shares = Vec::new();
    for holder in dealing.holders() {
        assert!(dealing.open_own_share(&CONTEXT, holder, &other_key).is_err());
        shares.extend(dealing.open_own_share(&CONTEXT, holder, &PrivateKey::from_seed(&holder.0)));
    }
    if let Ok(secret) = dealing.combine(&shares) {
        assert!(dealing.is_of(&secret));
    }
});

/// Dealings for three holders, whose IDs are the seeds of their keys.
fn valid_inputs() -> [Vec<u8>; 2] {
    let mut rng = ChaCha20Rng::from_seed([9; 32]);
    let holder = |number| (ActorId([number; 32]), vec![PrivateKey::from_seed(&[number; 32]).public_key().clone()]);
    let holders = (1..=3).map(holder).collect();
    [1, 2].map(|threshold| {
        let secret = Secret::generate(&mut rng);
        Dealing::new(&CONTEXT, &secret, threshold, &holders, &mut rng).expect("there are enough holders").to_bytes()
    })
}
