//! The senders of Ethereum transactions. Their keys are public, so that every sandbox can fund them.

use alloy_primitives::{Address, keccak256};
use secp256k1::{PublicKey, SECP256K1, SecretKey};

/// An Ethereum account with its key.
#[derive(Clone, Debug)]
pub(crate) struct Account {
    /// The key. It is public, like all keys here.
    pub secret: SecretKey,
    /// The address.
    pub address: Address,
}

/// The addresses that a network must fund for [`transfer`](crate::transfer) and [`erc20`](crate::erc20).
pub fn funded_addresses() -> impl Iterator<Item = Address> {
    senders().into_iter().map(|account| account.address)
}

/// All senders.
pub(crate) fn senders() -> Vec<Account> {
    (0..SENDERS).map(sender).collect()
}

/// The sender whose key is keccak256("synod bench account `number`").
pub(crate) fn sender(number: usize) -> Account {
    let digest = keccak256(format!("synod bench account {number}"));
    let secret = SecretKey::from_byte_array(digest.0).expect("these digests are in the curve's range");
    let point = PublicKey::from_secret_key(SECP256K1, &secret).serialize_uncompressed();
    Account { secret, address: Address::from_raw_public_key(&point[1..]) }
}

/// One sender for each transaction in the largest batch.
const SENDERS: usize = 1_000;
