//! Signs transactions.

use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{B256, Signature};
use secp256k1::{Message, SECP256K1, SecretKey};

/// Signs a type 2 transaction (EIP-1559). Returns the raw bytes and their hash.
pub(crate) fn sign(transaction: TxEip1559, secret: &SecretKey) -> (Vec<u8>, B256) {
    let signature = sign_hash(transaction.signature_hash(), secret);
    let signed = transaction.into_signed(signature);
    (signed.encoded_2718(), *signed.hash())
}

/// Signs the hash of a transaction or a message.
pub(crate) fn sign_hash(hash: B256, secret: &SecretKey) -> Signature {
    let (parity, compact) = SECP256K1.sign_ecdsa_recoverable(Message::from_digest(hash.0), secret).serialize_compact();
    Signature::from_bytes_and_parity(&compact, i32::from(parity) == 1)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{U256, address, b256, hex, keccak256};

    use super::*;

    #[test]
    fn signed_transactions_equal_those_of_ethers() {
        let key = b256!("ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80");
        let to = address!("f39Fd6e51aad88F6F4ce6aB8827279cffFb92266").into();
        let call =
            TxEip1559 { chain_id: 1337, nonce: 7, gas_limit: 21_000, to, value: U256::from(5), ..TxEip1559::default() };
        let (raw, hash) = sign(call, &SecretKey::from_byte_array(key.0).unwrap());
        assert_eq!(
            hex::encode_prefixed(&raw),
            "0x02f86482053907808082520894f39fd6e51aad88f6f4ce6ab8827279cfffb922660580c080a0b7cae7b534785cd43529dc8c439a77388a9044d7b70a4081aad584562084b337a00ffea5e09b08b55e1f4a250f758ddc2877809291e017665c68a12af03da5c875"
        );
        assert_eq!(hash, keccak256(&raw));
    }
}
