//! Finds the private contracts and transactions of GoQuorum's clients to which the actor is a party.

use alloy_primitives::B256;

use super::error::RpcError;
use super::privacy;
use super::reader::Reader;
use super::visible::VisibleReceipt;
use crate::formats::group_names::{GroupId, PartyKey};
use crate::formats::signed::SignedTransaction;
use crate::privacy::group::Groups;
use crate::privacy::{Name, party};

/// The private transaction with this hash and its receipt, if the actor is a party to it.
pub(super) fn find(reader: &Reader<'_>, hash: B256) -> Result<Option<(VisibleReceipt, SignedTransaction)>, RpcError> {
    if keys(reader).is_empty() {
        return Ok(None);
    }
    let lookup = || Ok(Groups::of(reader.name).find(reader.store.view, reader.actor.id, Name::Hash(hash))?);
    let found = reader.padded(lookup, Option::is_some)?;
    found.map(|(id, at)| within(reader, id, |group| privacy::load(group, at))).transpose()
}

/// The actor's party keys that private contracts concern. Without any, its reads take no longer.
pub(super) fn keys(reader: &Reader<'_>) -> Vec<PartyKey> {
    let mut keys = party::keys_of(reader.store.view, reader.actor.id);
    keys.retain(|key| reader.instance.is_live() && Groups::of(reader.name).is_party(reader.store.view, *key));
    keys
}

pub(super) fn within<T>(reader: &Reader<'_>, id: GroupId, read: impl FnOnce(&Reader<'_>) -> T) -> T {
    reader.in_group(Some(id), read)
}
