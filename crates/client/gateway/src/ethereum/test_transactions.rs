//! Signed transactions for tests.

use alloy_consensus::{SignableTransaction as _, TxEip1559, TxEnvelope};
use alloy_eips::eip2718::Encodable2718 as _;
use alloy_primitives::{Address, Signature, U256, address, b256, hex};
use secp256k1::{Message, SECP256K1, SecretKey};

/// The first account of Hardhat.
pub(crate) const SENDER: Address = address!("f39Fd6e51aad88F6F4ce6aB8827279cffFb92266");

/// A transaction of [`SENDER`] to itself on chain 1, in hexadecimal.
pub(crate) fn signed(nonce: u64, fee_cap: u128, tip: u128) -> String {
    let transaction = TxEip1559 {
        chain_id: 1,
        nonce,
        gas_limit: 21_000,
        max_fee_per_gas: fee_cap,
        max_priority_fee_per_gas: tip,
        to: SENDER.into(),
        ..TxEip1559::default()
    };
    let key = b256!("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");
    let (key, digest) =
        (SecretKey::from_byte_array(key.0).unwrap(), Message::from_digest(transaction.signature_hash().0));
    let (parity, compact) = SECP256K1.sign_ecdsa_recoverable(digest, &key).serialize_compact();
    let (r, s) = (U256::from_be_slice(&compact[..32]), U256::from_be_slice(&compact[32..]));
    let signature = Signature::new(r, s, i32::from(parity) == 1);
    hex::encode_prefixed(TxEnvelope::from(transaction.into_signed(signature)).encoded_2718())
}

#[test]
fn signatures_are_those_of_ethers() {
    let expected = "0x02f8620180808082520894f39fd6e51aad88f6f4ce6ab8827279cfffb922668080c001a0eb3dfd90adc7e520fbdd74a3612b8a14d568512b08cf6cc21ec63d6047601ad4a05e58126b81a18919e1617d1240f8c8648379ea5371599efcb1f38d60c7ef85a3";
    assert_eq!(signed(0, 0, 0), expected);
}
