//! The identity behind a read, and what it may see of accounts.

use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::{Address, U256, uint};
use revm::state::AccountInfo;
use synod_kv::State;
use synod_types::ActorId;
use synod_worker::Reply;

use super::batch::Batch;
use super::error::{RpcError, not_executed, refused_by_worker};
use crate::access::{Credential, audit, sessions};
use crate::error::StateError;
use crate::formats::instance::Instance;
use crate::state::store::Store;

/// Who reads.
#[derive(Clone, Copy)]
pub(crate) struct Viewer {
    /// The organisation, from the certificate of the connection.
    pub(crate) actor: ActorId,
    /// The account that a login or a signed query has proven.
    pub(crate) account: Option<Address>,
    /// Set under the transparent policy, on historic instances, and for auditors.
    pub(crate) sees_all: bool,
}

impl Viewer {
    /// An organisation without further credentials.
    pub(crate) const fn new(instance: &Instance, actor: ActorId) -> Self {
        Self { actor, account: None, sees_all: !instance.is_confidential() }
    }

    /// Adds what the batch's credential proves. For an audit, this takes the first of `replies`.
    pub(crate) fn authenticate(
        self,
        instance: &Instance,
        store: Store<'_, State>,
        batch: &Batch,
        replies: &mut impl Iterator<Item = Reply>,
    ) -> Result<Self, RpcError> {
        match &batch.credential {
            Credential::None => Ok(self),
            Credential::Token(token) => {
                let account =
                    sessions::proven_account(token, (&batch.instance, instance), store, self.actor, batch.now)?;
                Ok(Self { account: Some(account.ok_or_else(RpcError::token_invalid)?), ..self })
            }
            Credential::Audit(digest) => match replies.next() {
                // A retry gets the reply of the first attempt, but members may have removed the auditor since.
                _ if !audit::auditors().contains(store.view, self.actor) => Err(RpcError::unauthorized(
                    "this actor is not an auditor; members list auditors in the settings of the adapter evm",
                )),
                Some(reply) if audit::is_recorded(&reply, digest, batch.now) => Ok(Self { sees_all: true, ..self }),
                Some(refused) if !refused.writes => Err(refused_by_worker(refused.status)),
                _ => Err(not_executed()),
            },
        }
    }

    /// The sender of a call that names no `from`, or an unproven one.
    ///
    /// Ethereum's default is the zero address, and a viewer that sees all keeps it. Contracts assume that no call comes from
    /// there: it equals an unset owner, and some tokens skip their approvals for it. So other viewers must never get it.
    pub(crate) fn default_sender(&self) -> Address {
        match self.account {
            Some(account) => account,
            None if self.sees_all => Address::ZERO,
            None => anonymous_sender(self.actor),
        }
    }

    /// The account at `address`. The balances of other users are zero; those of contracts are open.
    pub(crate) fn info(&self, store: &Store<'_, State>, address: Address) -> Result<Option<AccountInfo>, StateError> {
        let Some(info) = store.info(address)? else { return Ok(None) };
        if self.sees_all || self.account == Some(address) || info.balance.is_zero() {
            return Ok(Some(info));
        }
        let code = store.code(info.code_hash)?;
        if !code.is_empty() && !code.is_eip7702() {
            return Ok(Some(info));
        }
        Ok(Some(AccountInfo { balance: U256::ZERO, ..info }).filter(|info| !info.is_empty()))
    }

    /// The word in a storage slot, if the viewer may read it directly. Tools need the slots of proxies to upgrade them.
    ///
    /// A tool that forks the state would take a zero for the truth, and report that the contract reverts.
    pub(crate) fn slot(&self, store: &Store<'_, State>, address: Address, slot: U256) -> Result<U256, RpcError> {
        if self.sees_all || PROXY_SLOTS.contains(&slot) || address == HISTORY_STORAGE_ADDRESS {
            return Ok(store.slot(address, slot)?);
        }
        match store.account(address)?.and_then(|account| account.code_hash) {
            Some(_) => Err(RpcError::unauthorized(
                "the storage of contracts is hidden on a confidential network; call a view, or send without a local simulation",
            )),
            None => Ok(U256::ZERO),
        }
    }
}

/// The sender of an organisation's calls without a proven account. It is a digest, so it has no key, no code, and the nonce 0.
///
/// Each organisation has its own, so a right that a contract gives to one serves no other. It also differs from the argument
/// `reader` of [rules](super::rules): a contract that shows events to that address has not agreed to take calls from it.
fn anonymous_sender(actor: ActorId) -> Address {
    let digest = synod_crypto::sha256(&[b"synod evm anonymous sender", &actor.0]);
    Address::from_word(digest.0.into())
}

/// Implementation, beacon and admin of ERC-1967. Then the older slots for implementation and admin, which OpenZeppelin's tools read if
/// those are empty.
const PROXY_SLOTS: [U256; 5] = uint!([
    0x360894a13ba1a3210667c828492db98dca3e2076cc3735a920a3ca505d382bbc_U256,
    0xa3f0ad74e5423aebfd80d3ef4346578335a9a72aeaee59ff6cb3582b35133d50_U256,
    0xb53127684a568b3173ae13b9f8a6016e243e63b6e8ee1178d6a717850b5d6103_U256,
    0x7050c9e0f4ca769c69bd3a8ef740bc37934f8e2c036e5a723fd8ee048ed3f8c3_U256,
    0x10d6a54a4754c8869d6886b5f5d7fbfa5b4522237ea5c60d11bc4e7a1ff9390b_U256,
]);
