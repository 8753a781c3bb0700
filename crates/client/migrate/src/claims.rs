//! The claims in receipts of block format 1. They name no adapter and no instance.

use synod_crypto::sha256;
use synod_types::Digest;

/// The claims of a transaction that wrote `message` at `key`.
///
/// `None` for keys that spell the beginning of a label. All other claims begin with a label, and must not pass for a
/// message.
///
/// ```
/// assert!(synod_migrate::message_claims(7, b"hello").is_some());
/// assert_eq!(synod_migrate::message_claims(u64::from_be_bytes(*b"synod ad"), b"apter claims v1"), None);
/// ```
pub fn message_claims(key: u64, message: &[u8]) -> Option<Digest> {
    let key = key.to_be_bytes();
    (!key.starts_with(b"synod ")).then(|| sha256(&[&key, message]))
}

/// The claims of the Ethereum transaction with this hash.
pub fn transaction_claims(hash: [u8; 32], succeeded: bool) -> Digest {
    sha256(&[b"synod evm transaction v1", &hash, &[u8::from(succeeded)]])
}
