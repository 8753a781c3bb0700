//! Decides whether a [login](super::login) still holds when its token is used.
//!
//! A wallet that replaces an owner must be able to shut that owner out (ERC-4361, "Security Considerations"). There are two ways:
//!
//! - Each request asks a contract again whether it accepts the signature of the login. So a login ends when its signer leaves the wallet.
//! - An account calls `endLogins` of the [registry](crate::execution::registry). That also ends the logins that a contract has approved in
//!   its own storage, and those whose tokens were stolen.

use alloy_primitives::Address;
use synod_kv::State;
use synod_types::{ActorId, Time};

use super::contract_login;
use super::login::{self, Session, Token};
use crate::access_rules::records::logins_ended_at;
use crate::error::StateError;
use crate::formats::instance::Instance;
use crate::state::store::Store;

/// The account that `token` proves at `now`, if `actor` presents it to the instance with this name.
pub(crate) fn proven_account(
    token: &Token,
    (name, instance): (&str, &Instance),
    store: Store<'_, State>,
    actor: ActorId,
    now: Time,
) -> Result<Option<Address>, StateError> {
    let Some(Session { account, consent }) = token.session(store.view, now, actor, name) else { return Ok(None) };
    let begun_at = token.begun_at(store.view).expect("the token has a session, so its record exists");
    if logins_ended_at(store.view, &store.maps.access, account).is_some_and(|ended_at| ended_at > begun_at) {
        return Ok(None);
    }
    if let Some(consent) = consent
        && !contract_login::is_accepted(account, consent, instance, store, now)?
    {
        return Ok(None);
    }
    Ok(Some(account))
}

/// Whether `actor` has a token that proves `account` at `now`, at the instance with this name. It finds no logins of contracts, and none
/// from before revision 5.
pub(crate) fn is_logged_in(account: Address, name: &str, store: Store<'_, State>, actor: ActorId, now: Time) -> bool {
    let Some(begun_at) = login::latest_begun_at(store.view, account, actor, name, now) else { return false };
    logins_ended_at(store.view, &store.maps.access, account).is_none_or(|ended_at| ended_at <= begun_at)
}
