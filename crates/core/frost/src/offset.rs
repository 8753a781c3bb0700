//! Child keys (BIP 32). Adding the same public scalar to every share gives shares of the child key.

use frost_secp256k1_tr::keys::{EvenY as _, KeyPackage, PublicKeyPackage, SigningShare, VerifyingShare};
use frost_secp256k1_tr::{Error, Field as _, Group as _, Secp256K1Group, Secp256K1ScalarField, VerifyingKey};

/// A holder's share of the child key.
pub fn child_share(parent: &KeyPackage, offset: Option<[u8; 32]>) -> Result<KeyPackage, Error> {
    let Some(offset) = offset else { return Ok(parent.clone()) };
    let scalar = Secp256K1ScalarField::deserialize(&offset)?;
    let point = Secp256K1Group::generator() * scalar;
    let parent = parent.clone().into_even_y(None);
    Ok(KeyPackage::new(
        *parent.identifier(),
        SigningShare::new(parent.signing_share().to_scalar() + scalar),
        VerifyingShare::new(parent.verifying_share().to_element() + point),
        VerifyingKey::new(parent.verifying_key().to_element() + point),
        *parent.min_signers(),
    ))
}

/// The child key, with the verifying shares of all holders.
pub fn child_keys(parent: &PublicKeyPackage, offset: Option<[u8; 32]>) -> Result<PublicKeyPackage, Error> {
    let Some(offset) = offset else { return Ok(parent.clone()) };
    let point = Secp256K1Group::generator() * Secp256K1ScalarField::deserialize(&offset)?;
    let parent = parent.clone().into_even_y(None);
    let shares = parent.verifying_shares().iter();
    let shares = shares.map(|(holder, share)| (*holder, VerifyingShare::new(share.to_element() + point)));
    let key = VerifyingKey::new(parent.verifying_key().to_element() + point);
    Ok(PublicKeyPackage::new(shares.collect(), key, parent.min_signers()))
}
