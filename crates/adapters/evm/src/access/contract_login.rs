//! Logins of contract accounts, such as a Safe: the contract itself judges the signature (ERC-1271).

use alloy_primitives::{Address, B256, Selector, TxKind, fixed_bytes};
use bytes::Bytes;
use revm::context::TxEnv;
use revm::context::result::ExecutionResult;
use synod_kv::Lookup;
use synod_types::codec::field::Blob;
use synod_types::{Time, encode_fields};

use super::login::{Consent, Login};
use crate::access_rules::gate::{Gate, Initiator};
use crate::error::{RunError, StateError};
use crate::execution::evm::{self, PERMUTATIONS_MAX, Purpose};
use crate::execution::guarded::RULE_CALLER;
use crate::execution::marks::Marks;
use crate::execution::precompiles::Precompiles;
use crate::formats::abi;
use crate::formats::block::block_env;
use crate::formats::instance::Instance;
use crate::formats::live_header::next_header;
use crate::state::store::Store;

/// A login whose signature is not that of the account's key. The ledger stores the encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContractLogin {
    pub(crate) login: Login,
    pub(crate) signature: Bytes,
}

encode_fields! { ContractLogin { login, signature: Blob(LOGIN_SIGNATURE_BYTES_MAX) } }

/// The longest signature of a contract's login, in bytes: those of a hundred owners of a Safe.
pub(crate) const LOGIN_SIGNATURE_BYTES_MAX: usize = 8 << 10;

/// The most gas of `isValidSignature` in a login: enough for the signatures of several passkeys, which contracts verify themselves.
const LOGIN_GAS_MAX: u64 = 3_000_000;

/// The selector of `isValidSignature(bytes32,bytes)`, which the function returns for a valid signature.
const IS_VALID_SIGNATURE: Selector = fixed_bytes!("1626ba7e");

impl ContractLogin {
    /// What the contract must accept.
    pub(crate) fn consent(&self) -> Consent<'_> {
        Consent { digest: self.login.digest, signature: &self.signature }
    }
}

/// Whether `account` is a contract that accepts the signature. Instances without access rules accept none.
pub(crate) fn is_accepted<L: Lookup>(
    account: Address,
    Consent { digest, signature }: Consent<'_>,
    instance: &Instance,
    store: Store<'_, L>,
    now: Time,
) -> Result<bool, StateError> {
    let gate = Gate::new(store.records(), Initiator::Nodes, now.seconds())?;
    if gate.is_none() || store.account(account)?.is_none_or(|account| account.code_hash.is_none()) {
        return Ok(false);
    }
    let header = next_header(instance, &store.latest()?, now, B256::ZERO);
    let cfg = evm::rules(instance, &header, Purpose::Question);
    let tx = TxEnv {
        caller: RULE_CALLER,
        kind: TxKind::Call(account),
        gas_limit: LOGIN_GAS_MAX,
        data: [IS_VALID_SIGNATURE.as_slice(), &abi::with_bytes(&[digest], signature)].concat().into(),
        chain_id: Some(instance.chain_id),
        ..TxEnv::default()
    };
    let (block, precompiles) = (block_env(&header, cfg.spec), Precompiles::new(cfg.spec));
    let marks = Marks::new(store.meter, PERMUTATIONS_MAX, gate);
    let (outcome, _) = evm::run(store.database(), cfg, block, precompiles, tx, marks);
    match outcome.map(|outcome| outcome.result) {
        // Only exactly this word counts. A contract that echoes its input would return the same first four bytes.
        Ok(ExecutionResult::Success { output, .. }) => {
            Ok(output.data()[..] == B256::right_padding_from(IS_VALID_SIGNATURE.as_slice())[..])
        }
        Err(RunError::Database(error)) => Err(error),
        Ok(_) | Err(_) => Ok(false),
    }
}
