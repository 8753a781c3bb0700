//! GoQuorum's private contracts behind the ordinary methods. See [`crate::privacy::quorum`].
//!
//! A request that names a private contract of the actor reads the state of the contract's group. For other actors, the address is empty.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256};
use serde::Deserialize;
use synod_kv::Lookup;

use super::error::RpcError;
use super::json::Json;
use super::params::{AddressParam, BlockId, Params};
use super::reader::Reader;
use super::visible::VisibleReceipt;
use super::{logs, methods, privacy};
use crate::call::Action;
use crate::hex;
use crate::privacy::Name;
use crate::privacy::group::{GroupId, Groups};
use crate::privacy::party::{self, PartyKey};
use crate::privacy::quorum::QuorumTransaction;
use crate::store::StoredTransaction;

/// The method that sends a transaction.
pub(super) const SEND: &str = "eth_sendRawPrivateTransaction";

/// The second parameter of [`SEND`]. `privacyFlag` and `mandatoryFor` are ignored: all parties get every transaction.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Options {
    private_for: BTreeSet<PartyKey>,
    /// The gateway adds this and `payload`, from the request to `/storeraw`.
    private_from: Option<PartyKey>,
    payload: Option<hex::Data>,
}

/// The call for [`SEND`].
pub(super) fn plan_call(params: &Params<'_>) -> Result<Action, RpcError> {
    let (hex::Data(raw), Options { private_for, private_from, payload }) = (params.required(0)?, params.required(1)?);
    let (from, hex::Data(payload)) = private_from.zip(payload).ok_or_else(|| {
        RpcError::server(
            "the payload is unknown; store it with /storeraw at the same gateway, and use the returned key as data",
        )
    })?;
    Ok(Action::TransactQuorum(QuorumTransaction::new(raw.0, payload.0, from, private_for)?))
}

/// Like [`methods::answer`], and also for private contracts.
pub(super) fn answer<L: Lookup>(
    reader: &Reader<'_, L>,
    method: &str,
    params: &Params<'_>,
    json: &mut Json,
) -> Result<(), RpcError> {
    let Some(id) = named_group(reader, method, params)? else { return methods::answer(reader, method, params, json) };
    within(reader, id, |group| match method {
        "eth_getLogs" => logs::get_group_logs(group, json, params.required(0)?, BlockId::Latest),
        _ => methods::answer(group, method, params, json),
    })
}

/// The private transaction with this hash and its receipt, if the actor is a party to it.
pub(super) fn find<L: Lookup>(
    reader: &Reader<'_, L>,
    hash: B256,
) -> Result<Option<(VisibleReceipt, StoredTransaction)>, RpcError> {
    if keys(reader).is_empty() {
        return Ok(None);
    }
    let lookup = || Ok(Groups::of(reader.name).find(reader.store.view, reader.actor.id, Name::Hash(hash))?);
    let found = reader.padded(lookup, Option::is_some)?;
    found.map(|(id, at)| within(reader, id, |group| privacy::load(group, at))).transpose()
}

fn keys<L: Lookup>(reader: &Reader<'_, L>) -> Vec<PartyKey> {
    if reader.instance.is_live() { party::keys_of(reader.store.view, reader.actor.id) } else { Vec::new() }
}

fn within<L: Lookup, T>(reader: &Reader<'_, L>, id: GroupId, read: impl FnOnce(&Reader<'_, L>) -> T) -> T {
    reader.in_group(&reader.store.maps.of_group(Some(Groups::of(reader.name).prefix(id))), read)
}

/// The group of the private contracts that a request names, if it names any.
fn named_group<L: Lookup>(
    reader: &Reader<'_, L>,
    method: &str,
    params: &Params<'_>,
) -> Result<Option<GroupId>, RpcError> {
    let keys = keys(reader);
    if keys.is_empty() {
        return Ok(None);
    }
    let (groups, mut named) = (Groups::of(reader.name), BTreeSet::new());
    // The method itself reports invalid parameters.
    for address in addresses(method, params).unwrap_or_default() {
        reader.count_read(0)?;
        let group = groups.contract(reader.store.view, &keys, address);
        // Members can put a public contract at any address. A private one must not hide it.
        let is_public = group.is_some() && reader.store.account(address)?.is_some_and(|it| it.code_hash.is_some());
        named.insert(group.filter(|_| !is_public));
    }
    if named.len() > 1 {
        return Err(RpcError::invalid_params("the contracts of a filter must all be public, or have the same parties"));
    }
    Ok(named.pop_first().flatten())
}

/// The contracts whose code, storage or logs a request reads.
fn addresses(method: &str, params: &Params<'_>) -> Result<Vec<Address>, RpcError> {
    #[derive(Deserialize)]
    struct Call {
        to: AddressParam,
    }
    match method {
        "eth_call" | "eth_estimateGas" => Ok(vec![params.required::<Call>(0)?.to.0]),
        "eth_getCode" | "eth_getStorageAt" => Ok(vec![params.required::<AddressParam>(0)?.0]),
        "eth_getLogs" => params.required::<logs::Filter>(0)?.into_addresses(),
        _ => Ok(Vec::new()),
    }
}
