//! The accounts that a test controls: those whose keys the chain has, and impersonated ones.

use alloy_primitives::{Address, B256, Signature, keccak256};
use secp256k1::ecdsa::RecoveryId;
use secp256k1::{Message, PublicKey, SECP256K1, SecretKey};

use crate::rpc::{LIMIT, RpcError, SERVER};

/// The most accounts that are impersonated at once. Each request may search them.
const IMPERSONATED_MAX: usize = 10_000;

/// The unlocked accounts.
pub(crate) struct Accounts {
    keys: Vec<(Address, SecretKey)>,
    /// The latest is last.
    impersonated: Vec<Address>,
    /// Whether every account counts as impersonated.
    pub(crate) impersonates_all: bool,
}

impl Accounts {
    pub(crate) fn new(keys: &[SecretKey]) -> Self {
        let keys = keys.iter().map(|key| (address_of(key), *key)).collect();
        Self { keys, impersonated: Vec::new(), impersonates_all: false }
    }

    /// The accounts with a key.
    pub(crate) fn signers(&self) -> impl Iterator<Item = Address> {
        self.keys.iter().map(|(address, _)| *address)
    }

    /// The accounts with a key, and then the impersonated ones from the latest back.
    pub(crate) fn unlocked(&self) -> impl Iterator<Item = Address> {
        self.signers().chain(self.impersonated.iter().rev().copied())
    }

    pub(crate) fn is_unlocked(&self, account: Address) -> bool {
        self.impersonates_all || self.unlocked().any(|unlocked| unlocked == account)
    }

    pub(crate) fn impersonate(&mut self, account: Address) -> Result<(), RpcError> {
        self.stop_impersonating(account);
        if self.impersonated.len() == IMPERSONATED_MAX {
            return Err(RpcError::new(LIMIT, "too many impersonated accounts; use anvil_autoImpersonateAccount"));
        }
        self.impersonated.push(account);
        Ok(())
    }

    /// Returns whether `account` was impersonated.
    pub(crate) fn stop_impersonating(&mut self, account: Address) -> bool {
        let place = self.impersonated.iter().position(|impersonated| *impersonated == account);
        place.map(|place| self.impersonated.remove(place)).is_some()
    }

    pub(crate) fn stop_impersonating_all(&mut self) {
        self.impersonated.clear();
        self.impersonates_all = false;
    }

    pub(crate) fn key(&self, account: Address) -> Result<SecretKey, RpcError> {
        let found = self.keys.iter().find(|(address, _)| *address == account);
        let unknown = || {
            RpcError::new(
                SERVER,
                format!("unknown account {account}: the chain has only the keys of eth_accounts at /"),
            )
        };
        found.map(|(_, key)| *key).ok_or_else(unknown)
    }

    /// The key of `account`, or one that stands in for it. Each account has its own, so that transactions have different hashes.
    pub(crate) fn key_or_substitute(&self, account: Address) -> SecretKey {
        let substitute =
            || SecretKey::from_byte_array(keccak256(account).0).expect("all but 2^-128 of the digests are keys");
        self.key(account).unwrap_or_else(|_| substitute())
    }
}

pub(crate) fn sign(key: &SecretKey, hash: B256) -> Signature {
    let (id, compact) = SECP256K1.sign_ecdsa_recoverable(Message::from_digest(hash.0), key).serialize_compact();
    Signature::from_bytes_and_parity(&compact, id == RecoveryId::One)
}

fn address_of(key: &SecretKey) -> Address {
    Address::from_raw_public_key(&PublicKey::from_secret_key(SECP256K1, key).serialize_uncompressed()[1..])
}
