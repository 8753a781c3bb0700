//! The groups of one instance. The members of a group never change.

use std::collections::BTreeSet;

use synod_crypto::sha256;
use synod_kv::{AppendOnly, Lookup, MapName, Tx};
use synod_types::codec::field::{List, Text};
use synod_types::{ActorId, Decode, Digest, Encode, encode_fields};

use super::party;
use crate::error::StateError;
use crate::formats::group_names::{GroupId, MEMBERS_MAX, PartyKey, SAME_MEMBERS_MAX};
use crate::formats::refusal::{PrivacyRefused, TxRefused};
use crate::meter::{self, Meter};
use crate::state::store::between;

/// The longest name or description of a group, in bytes.
pub(crate) const TEXT_BYTES_MAX: usize = 1 << 10;

/// A privacy group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) members: BTreeSet<PartyKey>,
    pub(crate) name: String,
    pub(crate) description: String,
    /// `None` for the group of transactions with `privateFor`.
    pub(crate) creator: Option<PartyKey>,
}

impl Group {
    /// The key in [`Groups::by_members`].
    fn index_key(&self, id: GroupId) -> Vec<u8> {
        [GroupId::of_parties(&self.members).0, self.creator.map_or([0; 32], |creator| creator.0), id.0].concat()
    }
}

/// The maps with the groups of one instance.
pub(crate) struct Groups {
    instance: String,
    /// Party key and group ID to nothing, for each member. Stays after a deletion, so that members can read the history.
    memberships: MapName,
    /// Group ID to [`Group`], until its deletion.
    records: MapName,
    /// [`GroupId::of_parties`] of the members, creator and group ID to nothing, until the deletion.
    by_members: MapName,
    /// [`super::Name::key`] to group ID and position, for each member.
    pub(super) positions: AppendOnly,
    /// Party key and address to group ID, for each party to a [private contract](super::quorum).
    pub(super) contracts: MapName,
    /// For the groups of such contracts: group ID to all party keys, and party key and group ID to nothing, or to 1 from revision 3 on.
    pub(super) parties: MapName,
    /// Position to return data.
    pub(super) outputs: AppendOnly,
}

impl Groups {
    /// The groups of the live instance with this name.
    pub(crate) fn of(instance: &str) -> Self {
        let map = |thing: &str| MapName::new(&format!("evm.{instance}.{thing}")).expect("instance names are short");
        Self {
            instance: instance.to_owned(),
            memberships: map("memberships"),
            records: map("groups"),
            by_members: map("groups_by_members"),
            positions: AppendOnly::new(map("_markers")),
            contracts: map("private_contracts"),
            parties: map("private_parties"),
            outputs: AppendOnly::new(map("_outputs")),
        }
    }

    /// What the keys of the group's state begin with.
    pub(crate) fn prefix(&self, id: GroupId) -> Digest {
        sha256(&[&id.0, self.instance.as_bytes()])
    }

    /// Whether one of `keys` is a member of the group, or was until its deletion.
    pub(crate) fn has_member(&self, view: &impl Lookup, keys: &[PartyKey], id: GroupId) -> bool {
        keys.iter().any(|key| view.has(&self.memberships, &[key.0, id.0].concat()))
    }

    /// The group, if one of `keys` is a member and it is not deleted.
    pub(crate) fn active(&self, view: &impl Lookup, keys: &[PartyKey], id: GroupId) -> Result<Group, TxRefused> {
        let group = if self.has_member(view, keys, id) { self.get(view, id)? } else { None };
        Ok(group.ok_or(PrivacyRefused::NoSuchGroup)?)
    }

    /// The group of a transaction from `from` with `privateFor`. The first such transaction creates it.
    pub(crate) fn get_or_create(
        &self,
        tx: &mut Tx<'_>,
        from: PartyKey,
        others: &[PartyKey],
        meter: &Meter,
    ) -> Result<(GroupId, Group), PrivacyRefused> {
        let group = Group { members: others.iter().copied().chain([from]).collect(), ..Group::default() };
        let id = GroupId::of_parties(&group.members);
        if !self.has_member(tx, &[from], id) {
            self.insert(tx, id, &group, meter)?;
        }
        Ok((id, group))
    }

    /// Creates `group` with the unused ID `id`. If it lists no key of `actor`, the first one becomes a member.
    pub(crate) fn create(
        &self,
        tx: &mut Tx<'_>,
        actor: ActorId,
        id: GroupId,
        mut group: Group,
        meter: &Meter,
    ) -> Result<(), PrivacyRefused> {
        let keys = party::keys_of(tx, actor);
        let creator = keys.iter().find(|key| group.members.contains(key)).or(keys.first());
        let creator = *creator.ok_or(PrivacyRefused::NoPartyKey)?;
        group.members.insert(creator);
        group.creator = Some(creator);
        let [from, to] = [0, u8::MAX].map(|byte| group.index_key(GroupId([byte; 32])));
        let count = tx.range(&self.by_members, between(&from, &to)).count();
        meter.spend_each(count, meter::RECORD_GAS);
        if count >= SAME_MEMBERS_MAX {
            return Err(PrivacyRefused::TooManyGroups);
        }
        self.insert(tx, id, &group, meter)
    }

    /// Closes a group for further transactions.
    pub(crate) fn delete(&self, tx: &mut Tx<'_>, actor: ActorId, id: GroupId) -> Result<(), TxRefused> {
        let keys = party::keys_of(tx, actor);
        let group = self.active(tx, &keys, id)?;
        if !group.creator.is_some_and(|creator| keys.contains(&creator)) {
            return Err(PrivacyRefused::NotCreator.into());
        }
        tx.remove(&self.records, id.0.as_slice());
        tx.remove(&self.by_members, group.index_key(id).as_slice());
        Ok(())
    }

    /// The groups with exactly these members, if `actor` is one of them.
    pub(crate) fn with_members<'a>(
        &'a self,
        view: &'a impl Lookup,
        actor: ActorId,
        members: &BTreeSet<PartyKey>,
    ) -> impl Iterator<Item = Result<(GroupId, Group), StateError>> + 'a {
        let is_member = party::keys_of(view, actor).iter().any(|key| members.contains(key));
        let [from, to] = [0, u8::MAX].map(|byte| [GroupId::of_parties(members).0, [byte; 32], [byte; 32]].concat());
        let entries = is_member.then(|| view.range(&self.by_members, between(&from, &to)));
        entries.into_iter().flatten().map(|(key, _)| {
            let id = GroupId(*key.last_chunk().ok_or(StateError::Damaged("group"))?);
            Ok((id, self.get(view, id)?.ok_or(StateError::Damaged("group"))?))
        })
    }

    fn get(&self, view: &impl Lookup, id: GroupId) -> Result<Option<Group>, StateError> {
        let group = view.get(&self.records, &id.0).map(|record| Group::from_bytes(record.as_slice()));
        group.transpose().map_err(|_| StateError::Damaged("group"))
    }

    fn insert(&self, tx: &mut Tx<'_>, id: GroupId, group: &Group, meter: &Meter) -> Result<(), PrivacyRefused> {
        check_members(tx, &group.members)?;
        meter.spend_each(group.members.len(), meter::WRITE_GAS);
        for member in &group.members {
            tx.put(&self.memberships, [member.0, id.0].concat().as_slice(), Vec::new());
        }
        tx.put(&self.records, id.0.as_slice(), group.to_bytes());
        tx.put(&self.by_members, group.index_key(id).as_slice(), Vec::new());
        Ok(())
    }
}

/// Checks that these parties can form a group.
pub(super) fn check_members(view: &impl Lookup, members: &BTreeSet<PartyKey>) -> Result<(), PrivacyRefused> {
    if members.len() > MEMBERS_MAX {
        return Err(PrivacyRefused::TooManyMembers);
    }
    let unknown = members.iter().find(|key| !party::is_assigned(view, **key));
    unknown.map_or(Ok(()), |unknown| Err(PrivacyRefused::UnknownParty(*unknown)))
}

encode_fields! {
    Group as "privacy group" {
        members: List(MEMBERS_MAX),
        name: Text(TEXT_BYTES_MAX),
        description: Text(TEXT_BYTES_MAX),
        creator,
    }
}
