//! Decides whether the constructor of a contract at a fixed address names the sender as its only party.
//!
//! Each party of a shared wallet or an escrow could deploy it first. So to be named among others gives no [claim](crate::access_rules::gate::Claim).
//! Nodes know no ABI, and look for words that seem to be addresses. A word that only seems so costs the claim, which a salt can still give. A party
//! that is packed into bytes, or is a constant of the code, goes unnoticed.

use alloy_primitives::{Address, B256};
use revm::state::{Account, Bytecode, EvmState};

use crate::access_rules::entry_point::has_account_code;
use crate::access_rules::records::Editor;
use crate::access_rules::table::Principal;
use crate::error::StateError;
use crate::formats::abi;
use crate::formats::proxy_slots::{BEACON_SLOT, IMPLEMENTATION_SLOT};
use crate::meter;

/// Arguments are words that end with the init code. Those of a call within them, such as a proxy's initialiser, follow its selector of
/// four bytes. A call within that call, such as one in a batch, follows two selectors.
const WORD_SHIFTS: [usize; 3] = [0, 4, 8];

/// A word with more bytes than these that are not zero counts as an address. Amounts have fewer, and so do few addresses.
const NUMBER_BYTES_MAX: usize = 13;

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

fn code_of(account: &Account) -> &[u8] {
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
        let padded = words.iter().filter_map(|word| abi::address(word, 0));
        accounts.extend(padded.filter(|value| value.iter().filter(|byte| **byte != 0).count() > NUMBER_BYTES_MAX));
    }
    accounts
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;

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
}
