//! Decides whether the constructor of a contract at a fixed address names the sender as its only party.
//!
//! Each party of a shared wallet or an escrow could deploy it first. So to be named among others gives no [claim](crate::access_rules::gate::Claim).
//! Nodes know no ABI, and look for words that seem to be addresses. A word that only seems so costs the claim, which a salt can still give. From
//! revision 5 on, so does whatever could conceal a party: packed bytes, a hash, or an address among the constants of the code.

use std::ops::RangeInclusive;

use alloy_primitives::{Address, B256, U256};
use revm::bytecode::opcode::{CODESIZE, PUSH2, PUSH3, PUSH17, PUSH20};
use revm::state::{Account, Bytecode, EvmState};

use crate::access_rules::entry_point::has_account_code;
use crate::access_rules::records::Editor;
use crate::access_rules::table::Principal;
use crate::error::StateError;
use crate::formats::abi;
use crate::formats::opcodes::{self, Instruction};
use crate::formats::proxy_slots::{BEACON_SLOT, IMPLEMENTATION_SLOT};
use crate::meter;

/// Arguments are words that end with the init code. Those of a call within them, such as a proxy's initialiser, follow its selector of
/// four bytes. A call within that call, such as one in a batch, follows two selectors.
const WORD_SHIFTS: [usize; 3] = [0, 4, 8];

/// A word with more bytes than these that are not zero counts as an address. Amounts have fewer, and so do few addresses.
const NUMBER_BYTES_MAX: usize = 13;

/// Twenty bytes with at least this many that are neither text nor padding could be an address. Random ones have about nine.
const BINARY_BYTES_MIN: usize = 4;

/// Compilers push an address without its leading zeros. Sixteen bytes would also match the order of secp256k1, which each token with permits has.
const ADDRESS_PUSHES: RangeInclusive<u8> = PUSH17..=PUSH20;

/// Whether the arguments in `init_code` name `sender`, and no other account except code: what `submitter` manages, and the implementation
/// of `created` if that is a proxy. `state` has the accounts of the transaction.
pub(super) fn is_sole_party(
    editor: &Editor<'_, '_>,
    (sender, submitter): (Address, Principal),
    init_code: &[u8],
    created: &Account,
    state: &EvmState,
) -> Result<bool, StateError> {
    let address_in = |slot| created.storage.get(&slot).map(|word| Address::from_word(word.present_value.into()));
    // The owner of a smart account may be a passkey, which leaves a guardian as the only address. A proxy of any kind loads the
    // account's code when it initialises it. The code behind a beacon may not be at hand, so it could be an account's.
    let has_beacon = address_in(BEACON_SLOT).is_some_and(|beacon| !beacon.is_zero());
    if has_beacon || state.values().any(|account| has_account_code(code_of(account))) {
        return Ok(false);
    }
    let implementation = address_in(IMPLEMENTATION_SLOT);
    let named = named_accounts(arguments(init_code, code_of(created)));
    editor.meter.spend_each(named.len(), meter::RECORD_GAS);
    for account in named.iter().filter(|account| **account != sender && Some(**account) != implementation) {
        if editor.records().management(*account)?.manager != submitter {
            return Ok(false);
        }
    }
    Ok(named.contains(&sender))
}

/// Whether `created` may have a party that [`is_sole_party`] does not see, because it is no whole word of the arguments.
pub(super) fn may_conceal_party(
    editor: &Editor<'_, '_>,
    (sender, submitter): (Address, Principal),
    init_code: &[u8],
    created: &Account,
) -> Result<bool, StateError> {
    editor.meter.spend_each(init_code.len(), meter::BYTE_GAS);
    if has_opaque_bytes(exact_arguments(init_code).unwrap_or_else(|| arguments(init_code, code_of(created)))) {
        return Ok(true);
    }
    let pushes = constructor(init_code).chain(opcodes::reachable(code_of(created)));
    for push in pushes.filter(|push| ADDRESS_PUSHES.contains(&push.opcode) && could_be_address(push.operand)) {
        let account = Address::left_padding_from(push.operand);
        editor.meter.spend(meter::RECORD_GAS);
        if account != sender && editor.records().management(account)?.manager != submitter {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Solidity ends a constructor with INVALID. The deployed code, the constructor's data and the arguments follow.
fn constructor(init_code: &[u8]) -> impl Iterator<Item = Instruction<'_>> {
    opcodes::all(opcodes::before_data(init_code))
}

/// Like [`arguments`], without the constructor's data. Solidity pushes their offset, and subtracts it from CODESIZE to get their size.
fn exact_arguments(init_code: &[u8]) -> Option<&[u8]> {
    let mut last_pushed = None;
    for Instruction { opcode, operand } in constructor(init_code) {
        match opcode {
            CODESIZE => return init_code.get(last_pushed?..),
            PUSH2 | PUSH3 => last_pushed = Some(U256::from_be_slice(operand).to::<usize>()),
            _ => {}
        }
    }
    None
}

/// Whether `arguments` have more than whole addresses, amounts and text.
fn has_opaque_bytes(arguments: &[u8]) -> bool {
    let mut rest = arguments.to_vec();
    let start = arguments.len() % size_of::<B256>();
    for shift in WORD_SHIFTS {
        let (words, _) = rest.get_mut(start + shift..).unwrap_or_default().as_chunks_mut::<{ size_of::<B256>() }>();
        for word in words.iter_mut().filter(|word| named_account(word).is_some()) {
            word.fill(0);
        }
    }
    rest.windows(size_of::<Address>()).any(could_be_address)
}

fn could_be_address(bytes: &[u8]) -> bool {
    // Masks and the largest amounts are filled with 0xff.
    let is_significant = |byte: &&u8| !matches!(byte, 0 | 0xff);
    let binary_count = || bytes.utf8_chunks().flat_map(|chunk| chunk.invalid()).filter(is_significant).count();
    bytes.iter().filter(is_significant).count() > NUMBER_BYTES_MAX && binary_count() >= BINARY_BYTES_MIN
}

/// The code of an account of a transaction, if the transaction has loaded it.
pub(super) fn code_of(account: &Account) -> &[u8] {
    account.info.code.as_ref().map(Bytecode::original_byte_slice).unwrap_or_default()
}

/// What follows the copy of the deployed `code` in `init_code`; nothing if its end is not there.
///
/// Only the end is compared, because a constructor fills in the immutable values. Solidity ends code with the hash of its metadata.
fn arguments<'i>(init_code: &'i [u8], code: &[u8]) -> &'i [u8] {
    let Some(end_of_code) = code.last_chunk::<32>() else { return &[] };
    match memchr::memmem::find(init_code, end_of_code) {
        Some(start) => &init_code[start + end_of_code.len()..],
        None => &[],
    }
}

fn named_accounts(arguments: &[u8]) -> Vec<Address> {
    let aligned = &arguments[arguments.len() % size_of::<B256>()..];
    let mut accounts = Vec::new();
    for shift in WORD_SHIFTS {
        let (words, _) = aligned.get(shift..).unwrap_or_default().as_chunks::<{ size_of::<B256>() }>();
        accounts.extend(words.iter().filter_map(named_account));
    }
    accounts
}

fn named_account(word: &[u8; size_of::<B256>()]) -> Option<Address> {
    abi::address(word, 0).filter(|value| value.iter().filter(|byte| **byte != 0).count() > NUMBER_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_and_texts_name_no_account() {
        let [owner, guardian] = [1, 2].map(Address::repeat_byte);
        let supply = B256::from(U256::from(10).pow(U256::from(30)));
        let initialiser = [&abi::selector("initialize(address)")[..], guardian.into_word().as_slice()].concat();
        let text = abi::with_bytes(&[owner.into_word(), supply], b"Tokenised deposit in euros, series one");
        assert_eq!(named_accounts(&[&[0xfe; 7], &text[..]].concat()), [owner]);
        assert_eq!(named_accounts(&abi::with_bytes(&[owner.into_word()], &initialiser)), [owner, guardian]);
    }

    #[test]
    fn packed_addresses_and_hashes_are_opaque() {
        let hash = alloy_primitives::keccak256("a party");
        let party = Address::from_word(hash);
        let head = [party.into_word(), U256::from(10).pow(U256::from(30)).into(), U256::MAX.into()];
        let initialiser = [&abi::selector("initialize(address)")[..], party.into_word().as_slice()].concat();
        for (bytes, expected) in [
            ("Tokenised deposit in euros, series one".as_bytes(), false),
            ("人民币存款代币，第一期发行".as_bytes(), false),
            (&initialiser[..], false),
            (party.as_slice(), true),
            (hash.as_slice(), true),
        ] {
            assert_eq!(has_opaque_bytes(&abi::with_bytes(&head, bytes)), expected, "{bytes:?}");
        }
    }
}
