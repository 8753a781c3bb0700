//! GoQuorum's private contracts behind the ordinary methods. See [`crate::privacy::quorum`].
//!
//! A request that names a private contract of the actor reads the state of the contract's group. For other actors, the address is empty.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::error::RpcError;
use super::json::Json;
use super::params::{AddressParam, BlockId, Params, Quantity64};
use super::private_contracts::{keys, within};
use super::reader::{Reader, write};
use super::{logs, methods};
use crate::call::Action;
use crate::formats::group_names::{GroupId, PartyKey};
use crate::formats::hex;
use crate::privacy::group::Groups;
use crate::privacy::quorum::QuorumTransaction;

/// The second parameter of `eth_sendRawPrivateTransaction`. `privacyFlag` and `mandatoryFor` are ignored: all parties get every transaction.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Options {
    private_for: BTreeSet<PartyKey>,
    /// The gateway adds this and `payload`, from the request to `/storeraw`.
    private_from: Option<PartyKey>,
    payload: Option<hex::Data>,
}

/// The call for `eth_sendRawPrivateTransaction`.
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
pub(super) fn answer(reader: &Reader<'_>, method: &str, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    let (groups, has_public) = named_groups(reader, method, params)?;
    match (method, groups.first()) {
        (METADATA, None) => json.null(),
        (METADATA, Some(id)) => {
            let parties = Groups::of(reader.name).parties_of(reader.store.view, *id);
            let parties: Vec<_> = parties.iter().map(PartyKey::to_string).collect();
            json.raw(&serde_json::json!({"privacyFlag": 3, "mandatoryFor": parties}).to_string());
        }
        (_, None) => methods::answer(reader, method, params, json)?,
        ("eth_getLogs", Some(_)) => get_logs(reader, &groups, has_public, params, json)?,
        (_, Some(id)) => within(reader, *id, |group| methods::answer(group, method, params, json))?,
    }
    Ok(())
}

/// Shows whether a contract is private, and to whom. Any party can create one for others.
const METADATA: &str = "eth_getContractPrivacyMetadata";

/// The logs of several groups and of public contracts, in their common order.
fn get_logs(
    reader: &Reader<'_>,
    groups: &BTreeSet<GroupId>,
    has_public: bool,
    params: &Params<'_>,
    json: &mut Json,
) -> Result<(), RpcError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Place {
        block_number: Quantity64,
        transaction_index: Quantity64,
    }
    let mut lists = Vec::new();
    for group in groups.iter().map(Some).chain(has_public.then_some(None)) {
        // Each reads the filter again.
        reader.count_read(params.size())?;
        let filter = params.required(0)?;
        lists.push(write(reader, |json| match group {
            Some(id) => within(reader, *id, |group| logs::get_group_logs(group, json, filter, BlockId::Latest)),
            None => logs::get_logs(reader, json, filter),
        })?);
    }
    let mut all: Vec<&RawValue> =
        lists.iter().flat_map(|list| serde_json::from_str::<Vec<_>>(list).unwrap_or_default()).collect();
    let place =
        |log: &&RawValue| serde_json::from_str(log.get()).ok().map(|it: Place| (it.block_number, it.transaction_index));
    all.sort_by_cached_key(place);
    json.array(all, |json, log| json.raw(log.get()));
    Ok(())
}

/// The groups of the private contracts that a request names, and whether it also names other addresses.
fn named_groups(reader: &Reader<'_>, method: &str, params: &Params<'_>) -> Result<(BTreeSet<GroupId>, bool), RpcError> {
    let keys = keys(reader);
    if keys.is_empty() {
        return Ok((BTreeSet::new(), true));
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
    let has_public = named.contains(&None);
    Ok((named.into_iter().flatten().collect(), has_public))
}

/// The contracts whose code, storage or logs a request reads.
fn addresses(method: &str, params: &Params<'_>) -> Result<Vec<Address>, RpcError> {
    #[derive(Deserialize)]
    struct Call {
        to: AddressParam,
    }
    match method {
        "eth_call" | "eth_estimateGas" => Ok(vec![params.required::<Call>(0)?.to.0]),
        "eth_getCode" | "eth_getStorageAt" | METADATA => Ok(vec![params.required::<AddressParam>(0)?.0]),
        "eth_getLogs" => params.required::<logs::Filter>(0)?.into_addresses(),
        _ => Ok(Vec::new()),
    }
}
