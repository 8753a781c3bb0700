//! Public deployers: contracts through which anyone creates a contract at an address that is the same on every chain.
//!
//! Anyone can also repeat another party's deployment, and be first. Users pay into such addresses before the contract exists. If the submitter
//! always became the manager, a rival could therefore deploy a user's wallet, and freeze it. So the submitter needs a [claim](Claim): the
//! address itself must depend on the sender of the transaction. A rival cannot add its own account without changing the address.
//!
//! Sources: the READMEs of Arachnid/deterministic-deployment-proxy and of pcaversaccio/createx ("Special Features").

use alloy_primitives::{Address, B256, U256, b256, keccak256};
use revm::context::TxEnv;
use revm::interpreter::{CreateInputs, CreateScheme};

use crate::access_rules::gate::Claim;
use crate::formats::abi;
use crate::state::predeploys::{CREATE2_PROXY, CREATEX, SAFE_SINGLETON_FACTORY};

/// The hash of the init code with which CreateX begins a CREATE3. That contract then creates any code that it is sent.
const CREATE3_HELPER_HASH: B256 = b256!("0x21c35dbe1b344a2488cf3321d6ce542f8e9f305544ff09e4993a62319a497c1f");

/// Whether `contract` is a public deployer.
pub(super) fn is_public(contract: Address) -> bool {
    [CREATEX, CREATE2_PROXY, SAFE_SINGLETON_FACTORY].contains(&contract)
}

/// The claim of the sender of `transaction` to the contract that the callee of that transaction is creating.
pub(super) fn claim(transaction: &TxEnv, chain_id: u64, creation: &CreateInputs) -> Claim {
    let is_createx = creation.caller() == CREATEX;
    if !is_public(creation.caller()) {
        return Claim::None;
    }
    let CreateScheme::Create2 { salt } = creation.scheme() else { return Claim::Address };
    let salt = B256::from(salt);
    let contains_sender = |bytes: &[u8]| memchr::memmem::find(bytes, transaction.caller.as_slice()).is_some();
    let is_own_address = if is_createx {
        is_guarded_salt(transaction, chain_id, salt) || keccak256(creation.init_code()) == CREATE3_HELPER_HASH
    } else {
        contains_sender(salt.as_slice())
    };
    if is_own_address {
        Claim::Address
    } else if contains_sender(creation.init_code()) {
        Claim::InitCode { code: creation.init_code().clone(), sender: transaction.caller }
    } else {
        Claim::None
    }
}

/// Whether CreateX has hashed its first argument with the sender to get `salt`. It does so if that argument begins with the sender.
fn is_guarded_salt(transaction: &TxEnv, chain_id: u64, salt: B256) -> bool {
    let Some(argument) = transaction.data.get(4..).and_then(|arguments| abi::word(arguments, 0)) else { return false };
    let sender = transaction.caller.into_word();
    let for_all_chains = keccak256([sender, argument].concat());
    let for_this_chain = keccak256([sender, U256::from(chain_id).into(), argument].concat());
    salt == for_all_chains || salt == for_this_chain
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Bytes, bytes};

    use super::*;

    const SENDER: Address = Address::repeat_byte(7);

    /// The claim to what CreateX creates with `scheme`, after a call whose first argument is `argument`.
    fn claim_at_createx(argument: B256, scheme: CreateScheme, init_code: Bytes) -> Claim {
        let transaction = TxEnv { caller: SENDER, data: [&[0; 4], &argument[..]].concat().into(), ..TxEnv::default() };
        claim(&transaction, 1337, &CreateInputs::new(CREATEX, scheme, U256::ZERO, init_code, 0, 0))
    }

    fn create2(preimage: &[B256]) -> CreateScheme {
        CreateScheme::Create2 { salt: keccak256(preimage.concat()).into() }
    }

    #[test]
    fn createx_gives_a_claim_only_to_addresses_that_no_other_party_relies_on() {
        let (argument, sender) = (B256::right_padding_from(SENDER.as_slice()), SENDER.into_word());
        let create3_helper = bytes!("67363d3d37363d34f03d5260086018f3");
        for (scheme, init_code) in [
            (create2(&[sender, argument]), Bytes::new()),
            (create2(&[sender, U256::from(1337).into(), argument]), Bytes::new()),
            (create2(&[argument]), create3_helper),
            (CreateScheme::Create, Bytes::new()),
        ] {
            assert!(matches!(claim_at_createx(argument, scheme, init_code), Claim::Address), "{scheme:?}");
        }
        // The argument names the sender, but CreateX has not used that.
        assert!(matches!(claim_at_createx(argument, create2(&[argument]), Bytes::new()), Claim::None));
    }
}
