//! The identity behind a read, and what it may see of accounts.

use alloy_primitives::{Address, U256};
use revm::state::AccountInfo;
use synod_kv::State;
use synod_types::ActorId;
use synod_worker::Reply;

use super::batch::Batch;
use super::error::{RpcError, not_executed, refused_by_worker};
use crate::access::{Credential, audit, sessions};
use crate::error::StateError;
use crate::formats::instance::Instance;
use crate::formats::parties::Parties;
use crate::state::store::Store;

/// The gas from which a request's further logins are not checked. A contract judges its login for each request, and a Safe needs 50,000.
const LOGINS_GAS_FULL: u64 = 10_000_000;

/// Who reads.
#[derive(Clone, Copy)]
pub(crate) struct Viewer {
    /// The organisation, from the certificate of the connection.
    pub(crate) actor: ActorId,
    /// The account that a login or a signed query has proven. A request with [several logins](Proof) has one viewer for each.
    pub(crate) account: Option<Address>,
    /// Set under the transparent policy, on historic instances, and for auditors.
    pub(crate) sees_all: bool,
}

/// What the credential of a request proves.
///
/// A request with several logins may read what any one of them may read. Their rights never combine: if a table admits one account, and
/// the contract's own rule another, the event stays hidden.
#[derive(Clone)]
pub(crate) struct Proof {
    /// It has the account of the first login.
    pub(crate) viewer: Viewer,
    /// The accounts of the other logins, without repetitions.
    pub(crate) further_accounts: Vec<Address>,
}

impl Proof {
    /// Checks the batch's credential. For an audit, this takes the first of `replies`.
    pub(crate) fn of(
        instance: &Instance,
        store: Store<'_, State>,
        actor: ActorId,
        batch: &Batch,
        replies: &mut impl Iterator<Item = Reply>,
    ) -> Result<Self, RpcError> {
        let mut proof = Self::from(Viewer::new(instance, actor));
        match &batch.credential {
            Credential::None => {}
            Credential::Tokens(tokens) => {
                let mut gas = 0;
                let added = tokens.iter().try_for_each(|token| {
                    if gas >= LOGINS_GAS_FULL {
                        return Err(RpcError::limit("the contracts of these logins take too long to ask; use fewer"));
                    }
                    let account = sessions::proven_account(token, (&batch.instance, instance), store, actor, batch.now);
                    gas += store.meter.take();
                    // To go on with fewer accounts would silently hide their records.
                    proof.add(account?.ok_or_else(RpcError::token_invalid)?);
                    Ok(())
                });
                // The batch pays for the work even if a login is invalid.
                store.meter.spend(gas);
                added?;
            }
            Credential::Audit(digest) => match replies.next() {
                // A retry gets the reply of the first attempt, but members may have removed the auditor since.
                _ if !audit::auditors().contains(store.view, actor) => {
                    return Err(RpcError::unauthorized(
                        "this actor is not an auditor; members list auditors in the settings of the adapter evm",
                    ));
                }
                Some(reply) if audit::is_recorded(&reply, digest, batch.now) => proof.viewer.sees_all = true,
                Some(refused) if !refused.writes => return Err(refused_by_worker(refused.status)),
                _ => return Err(not_executed()),
            },
        }
        Ok(proof)
    }

    fn add(&mut self, account: Address) {
        let first = *self.viewer.account.get_or_insert(account);
        if account != first && !self.further_accounts.contains(&account) {
            self.further_accounts.push(account);
        }
    }
}

impl From<Viewer> for Proof {
    fn from(viewer: Viewer) -> Self {
        Self { viewer, further_accounts: Vec::new() }
    }
}

impl Viewer {
    /// An organisation without further credentials.
    pub(crate) const fn new(instance: &Instance, actor: ActorId) -> Self {
        Self { actor, account: None, sees_all: !instance.is_confidential() }
    }

    /// This viewer, and then one with each of these `accounts`.
    pub(super) fn and_others(self, accounts: &[Address]) -> impl Iterator<Item = Self> {
        let others = accounts.iter().map(move |account| Self { account: Some(*account), ..self });
        std::iter::once(self).chain(others)
    }

    /// Whether the viewer has submitted or sent the transaction with these `parties`.
    pub(super) fn owns(&self, parties: &Parties) -> bool {
        self.actor == parties.submitter || self.account == Some(parties.sender)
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

    /// The account at `address`, with zero in place of a [hidden balance](Self::is_balance_hidden).
    pub(crate) fn info(&self, store: &Store<'_, State>, address: Address) -> Result<Option<AccountInfo>, StateError> {
        let Some(info) = store.info(address)? else { return Ok(None) };
        if self.sees_all || self.account == Some(address) || info.balance.is_zero() || is_contract(store, &info)? {
            return Ok(Some(info));
        }
        Ok(Some(AccountInfo { balance: U256::ZERO, ..info }).filter(|info| !info.is_empty()))
    }

    /// Whether the viewer must not learn the balance of `account`, which is at `address`. The balances of contracts are open.
    ///
    /// An empty account counts too, or the error would show which accounts are funded. But without any ether, zero is the true answer.
    pub(super) fn is_balance_hidden(
        &self,
        store: &Store<'_, State>,
        address: Address,
        account: &AccountInfo,
    ) -> Result<bool, StateError> {
        if self.sees_all || self.account == Some(address) || !store.has_ether() {
            return Ok(false);
        }
        Ok(!is_contract(store, account)?)
    }
}

/// Whether `account` has code other than a delegation (EIP-7702).
fn is_contract(store: &Store<'_, State>, account: &AccountInfo) -> Result<bool, StateError> {
    let code = match &account.code {
        Some(code) => code.clone(),
        None => store.code(account.code_hash)?,
    };
    Ok(!code.is_empty() && !code.is_eip7702())
}

/// The sender of an organisation's calls without a proven account. It is a digest, so it has no key, no code, and the nonce 0.
///
/// Each organisation has its own, so a right that a contract gives to one serves no other. It also differs from the argument
/// `reader` of [rules](super::rules): a contract that shows events to that address has not agreed to take calls from it.
fn anonymous_sender(actor: ActorId) -> Address {
    let digest = synod_crypto::sha256(&[b"synod evm anonymous sender", &actor.0]);
    Address::from_word(digest.0.into())
}
