//! Signed transactions: decoding, sender recovery, and conversion for the EVM.
//!
//! Signatures are recovered with libsecp256k1. [`crate::frontend`] recovers the sender before ordering, and passes it
//! with the raw bytes. The authorities of authorizations (EIP-7702) are recovered during the ordered execution, after a
//! check that the transaction's gas pays for it, because the front end has no state and does not know the gas limits.

use std::sync::LazyLock;

use alloy_consensus::{EthereumTxEnvelope, Transaction as _, TxEip4844};
use alloy_eips::eip2718::{Decodable2718, Encodable2718};
use alloy_eips::eip7702::{RecoveredAuthority, RecoveredAuthorization, SignedAuthorization};
use alloy_primitives::{Address, B256, Signature, U256, keccak256, uint};
use bytes::Bytes;
use revm::context::TxEnv;
use revm::context_interface::cfg::gas::calculate_initial_tx_gas_for_tx;
use revm::context_interface::either::Either;
use revm::primitives::hardfork::SpecId;
use secp256k1::ecdsa::{RecoverableSignature, RecoveryId};
use secp256k1::{Message, Secp256k1, VerifyOnly};
use synod_types::codec::field::{Array, Blob};
use synod_types::encode_fields;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;

use crate::meter::{self, Meter};

/// A signed transaction of type 0, 1, 2, 3 or 4.
pub(crate) type Envelope = EthereumTxEnvelope<TxEip4844>;

/// A signed transaction with its recovered sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SignedTransaction {
    /// The account whose key made the signature of `raw`.
    pub(crate) sender: Address,
    /// The signed transaction.
    pub(crate) raw: Bytes,
}

encode_fields! { SignedTransaction { sender: Array::<20>, raw: Blob(REQUEST_BODY_BYTES_MAX) } }

/// A signed transaction with what follows from its bytes.
pub(crate) struct DecodedTransaction {
    pub(crate) signed: SignedTransaction,
    pub(crate) envelope: Envelope,
    pub(crate) hash: B256,
}

impl DecodedTransaction {
    pub(crate) fn new(signed: SignedTransaction) -> Result<Self, SignedRefused> {
        Ok(Self { envelope: decode(&signed.raw)?, hash: keccak256(&signed.raw), signed })
    }
}

/// The reason why bytes are not a validly signed transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SignedRefused {
    /// The bytes do not decode.
    #[error("transaction does not decode: {0}")]
    Malformed(String),
    /// More bytes than any transaction needs.
    #[error("oversized data: transaction size {0}, limit {TRANSACTION_BYTES_MAX}")]
    TooLarge(usize),
    /// A type byte that no transaction has.
    #[error("transaction type not supported")]
    TypeUnknown,
    /// The gas does not cover the authorizations.
    #[error("intrinsic gas too low: have {have}, want at least {want}")]
    Unpaid {
        /// The available gas.
        have: u64,
        /// The required gas.
        want: u64,
    },
    /// The signature is invalid.
    #[error("invalid sender")]
    SignatureInvalid,
}

/// The largest transaction, in bytes: the largest init code that a network may allow, and as much again. A
/// block may hold it twice, as the call and as what the call writes.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 2 << 20;

/// Which signatures are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Malleable {
    /// Only those with the smaller `s` (EIP-2): one signature, one hash.
    Refused,
    /// Both, as before Homestead.
    Accepted,
}

/// Decodes a transaction that is all of `raw` and in its only encoding.
pub(crate) fn decode(raw: &[u8]) -> Result<Envelope, SignedRefused> {
    if raw.len() > TRANSACTION_BYTES_MAX {
        return Err(SignedRefused::TooLarge(raw.len()));
    }
    // A legacy transaction is an RLP list, which begins at 0xc0; below are type bytes (EIP-2718).
    match raw.first() {
        Some(0x01..=0x04 | 0xc0..=0xff) => {}
        Some(0x00 | 0x05..=0x7f) => return Err(SignedRefused::TypeUnknown),
        _ => return Err(SignedRefused::Malformed("neither a type byte nor a list".into())),
    }
    let envelope = Envelope::decode_2718_exact(raw).map_err(|error| SignedRefused::Malformed(error.to_string()))?;
    if envelope.encoded_2718() == raw {
        Ok(envelope)
    } else {
        Err(SignedRefused::Malformed("not in its canonical encoding".into()))
    }
}

/// Recovers the sender of `envelope`. Takes about twice as long as a token transfer.
pub(crate) fn recover(envelope: &Envelope, malleable: Malleable) -> Result<Address, SignedRefused> {
    check_authorizations(envelope.authorization_list().unwrap_or_default().len(), envelope.gas_limit())?;
    let (hash, signature) = (envelope.signature_hash(), envelope.signature());
    match malleable {
        Malleable::Refused => recover_canonical(hash, signature),
        Malleable::Accepted => address_of(hash, signature).ok_or(SignedRefused::SignatureInvalid),
    }
}

/// The account that has signed `hash`, if the signature has the smaller `s` (EIP-2).
pub(crate) fn recover_canonical(hash: B256, signature: &Signature) -> Result<Address, SignedRefused> {
    let address = if signature.s() > ORDER_HALF { None } else { address_of(hash, signature) };
    address.ok_or(SignedRefused::SignatureInvalid)
}

/// The gas that `tx` pays before it runs, and the least that it pays in all (EIP-7623).
pub(crate) fn intrinsic_gas(tx: &TxEnv, fork: SpecId) -> (u64, u64) {
    let gas = calculate_initial_tx_gas_for_tx(tx, fork, None);
    (gas.initial_regular_gas, gas.floor_gas)
}

/// Checks that `gas` covers this number of authorizations, before any of them is recovered.
pub(crate) fn check_authorizations(count: usize, gas: u64) -> Result<(), SignedRefused> {
    let want = (count as u64).saturating_mul(AUTHORIZATION_GAS);
    if want > gas { Err(SignedRefused::Unpaid { have: gas, want }) } else { Ok(()) }
}

/// What one authorization takes at least (EIP-7702, PER_EMPTY_ACCOUNT_COST).
const AUTHORIZATION_GAS: u64 = 25_000;

/// Recovers the authority of an authorization. Invalid signatures are marked, and the EVM skips them.
pub(crate) fn recovered(authorization: SignedAuthorization, meter: &Meter) -> RecoveredAuthorization {
    meter.spend(meter::RECOVERY_GAS);
    let authority = authority(&authorization).map_or(RecoveredAuthority::Invalid, RecoveredAuthority::Valid);
    RecoveredAuthorization::new_unchecked(authorization.strip_signature(), authority)
}

/// The account that gave an authorization (EIP-7702, "Behavior", step 3).
fn authority(authorization: &SignedAuthorization) -> Option<Address> {
    recover_canonical(authorization.signature_hash(), &authorization.signature().ok()?).ok()
}

/// The account that has signed `hash`. `signature` has the 65 bytes that wallets return.
pub(crate) fn signer(hash: B256, signature: &[u8]) -> Option<Address> {
    address_of(hash, &Signature::from_raw(signature).ok()?)
}

/// The address whose key made `signature` over `hash` (Yellow Paper, appendix F).
fn address_of(hash: B256, signature: &Signature) -> Option<Address> {
    let mut compact = [0; 64];
    compact[..32].copy_from_slice(&signature.r().to_be_bytes::<32>());
    compact[32..].copy_from_slice(&signature.s().to_be_bytes::<32>());
    let id = if signature.v() { RecoveryId::One } else { RecoveryId::Zero };
    let recoverable = RecoverableSignature::from_compact(&compact, id).ok()?;
    let key = CURVE.recover_ecdsa(Message::from_digest(hash.0), &recoverable).ok()?;
    Some(Address::from_raw_public_key(&key.serialize_uncompressed()[1..]))
}

static CURVE: LazyLock<Secp256k1<VerifyOnly>> = LazyLock::new(Secp256k1::verification_only);

/// Half of the order of secp256k1 (EIP-2).
const ORDER_HALF: U256 = uint!(0x7FFFFFFFFFFFFFFFFFFFFFFFFFFFFFFF5D576E7357A4501DDFE92F46681B20A0_U256);

/// The gas fees of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fees {
    /// What its fields say.
    Signed,
    /// Zero, regardless of the fields, because tools fill in arbitrary fees.
    Free,
}

/// The EVM's form of a transaction. Recovers the authorities: see [`check_authorizations`].
pub(crate) fn tx_env(envelope: &Envelope, sender: Address, fees: Fees, meter: &Meter) -> TxEnv {
    let authorizations = envelope.authorization_list().unwrap_or_default();
    let mut env = TxEnv {
        tx_type: envelope.tx_type() as u8,
        caller: sender,
        gas_limit: envelope.gas_limit(),
        gas_price: envelope.max_fee_per_gas(),
        kind: envelope.kind(),
        value: envelope.value(),
        data: envelope.input().clone(),
        nonce: envelope.nonce(),
        chain_id: envelope.chain_id(),
        access_list: envelope.access_list().cloned().unwrap_or_default(),
        gas_priority_fee: envelope.max_priority_fee_per_gas(),
        blob_hashes: envelope.blob_versioned_hashes().unwrap_or_default().to_vec(),
        max_fee_per_blob_gas: envelope.max_fee_per_blob_gas().unwrap_or_default(),
        authorization_list: authorizations
            .iter()
            .map(|signed| Either::Right(recovered(signed.clone(), meter)))
            .collect(),
    };
    if fees == Fees::Free {
        env.gas_price = 0;
        env.gas_priority_fee = env.gas_priority_fee.map(|_| 0);
    }
    env
}
