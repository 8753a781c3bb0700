//! The few encodings of the Solidity ABI that nodes need in order to act as a contract, or to call one.

use alloy_primitives::{Address, B256, Bytes, Selector, U256, keccak256};

/// The selector of the function or the error with this canonical signature.
pub(crate) fn selector(signature: &str) -> Selector {
    Selector::from_slice(&keccak256(signature)[..4])
}

/// The encoding of some words, followed by one value of the type `bytes` or `string`.
pub(crate) fn with_bytes(head: &[B256], bytes: &[u8]) -> Vec<u8> {
    let offset = U256::from((head.len() + 1) * WORD);
    let words = head.iter().copied().chain([offset.into(), U256::from(bytes.len()).into()]);
    let mut encoded: Vec<u8> = words.flat_map(|word: B256| word.0).chain(bytes.iter().copied()).collect();
    encoded.resize(encoded.len().next_multiple_of(WORD), 0);
    encoded
}

/// What `revert(reason)` returns. Every tool shows it, without the ABI of a contract.
pub(crate) fn revert_data(reason: &str) -> Bytes {
    const ERROR_SELECTOR: [u8; 4] = [0x08, 0xc3, 0x79, 0xa0];
    [&ERROR_SELECTOR[..], &with_bytes(&[], reason.as_bytes())].concat().into()
}

/// The word with this index.
pub(crate) fn word(data: &[u8], index: usize) -> Option<B256> {
    data.as_chunks::<WORD>().0.get(index).map(B256::from)
}

/// The address in the word with this index, if its padding is zero.
pub(crate) fn address(data: &[u8], index: usize) -> Option<Address> {
    let word = word(data, index)?;
    Some(Address::from_word(word)).filter(|address| address.into_word() == word)
}

/// The value of the type `bytes` or `string` whose offset is in the word with this index.
pub(crate) fn bytes(data: &[u8], index: usize) -> Option<&[u8]> {
    let size = |word: B256| usize::try_from(U256::from_be_bytes(word.0)).ok();
    let tail = data.get(size(word(data, index)?)?..)?;
    let length = size(word(tail, 0)?)?;
    tail[WORD..].get(..length)
}

const WORD: usize = size_of::<B256>();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_read_back_unless_they_are_truncated() {
        let account = Address::repeat_byte(3);
        let encoded = with_bytes(&[account.into_word()], b"rules");
        assert_eq!(
            (encoded.len(), address(&encoded, 0), bytes(&encoded, 1)),
            (128, Some(account), Some(&b"rules"[..]))
        );
        assert!((0..101).all(|end| bytes(&encoded[..end], 1).is_none()));
        assert_eq!((bytes(&[0xff; 96], 0), address(&[0xff; 32], 0)), (None, None));
    }
}
