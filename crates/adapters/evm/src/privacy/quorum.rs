//! Private contracts, as clients of GoQuorum use them.
//!
//! The client stores the input of a transaction with `/storeraw`, and gets a key of 64 bytes. It signs a legacy transaction with this key as
//! its input, as before EIP-155, and adds 10 to `v`. Here the gateway holds the input, and sends it along with the transaction.
//!
//! Each set of parties has a group of its own, which the methods of Besu cannot reach. Transactions use the sender's *public* nonce. So
//! no two contracts have the same address, and the ordinary methods can find a private contract by its address.
//!
//! Deviation: all transactions to a contract must name the same parties, as with GoQuorum's `privacyFlag` 3.

use std::collections::BTreeSet;

use alloy_consensus::{SignableTransaction as _, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Signature, keccak256};
use bytes::Bytes;
use synod_crypto::sha256;
use synod_kv::{Lookup, Tx};
use synod_types::codec::field::{Blob, List};
use synod_types::{ActorId, encode_fields};

use super::Execution;
use super::group::{Groups, check_members};
use super::party;
use crate::chain::{AcceptedTransaction, Chain, OpenBlock, Runtime};
use crate::formats::account::Account;
use crate::formats::group_names::{GroupId, MEMBERS_MAX, PartyKey};
use crate::formats::refusal::{PrivacyRefused, TxRefused};
use crate::formats::signed::{self, Envelope, SignedRefused, SignedTransaction, TRANSACTION_BYTES_MAX};
use crate::meter::{self, Meter};
use crate::state::code_cache::CodeCache;
use crate::state::settle::put_account;
use crate::state::store::{between, revision};

/// The key for `payload` of the party `from`, as `/storeraw` returns it. The signature of a transaction covers its payload through this key.
///
/// `salt` should be random, so that the key does not confirm a guess of the payload.
pub fn payload_key(salt: [u8; 32], from: &[u8; 32], payload: &[u8]) -> [u8; 64] {
    let digest = sha256(&[b"synod evm payload v1", &salt, from, payload]);
    std::array::from_fn(|at| if at < 32 { salt[at] } else { digest.0[at - 32] })
}

/// A signed transaction with the parts that travel beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QuorumTransaction {
    pub(crate) signed: SignedTransaction,
    payload: Bytes,
    from: PartyKey,
    /// `privateFor`, and `from`.
    parties: BTreeSet<PartyKey>,
}

impl QuorumTransaction {
    /// Checks that `raw` was signed for this payload, and recovers its sender.
    pub(crate) fn new(
        raw: Bytes,
        payload: Bytes,
        from: PartyKey,
        mut parties: BTreeSet<PartyKey>,
    ) -> Result<Self, TxRefused> {
        if raw.len() + payload.len() > TRANSACTION_BYTES_MAX {
            return Err(SignedRefused::TooLarge(raw.len() + payload.len()).into());
        }
        let (fields, _) = decode(&raw)?;
        let key = fields.input.first_chunk().map(|salt| payload_key(*salt, &from.0, &payload));
        if key.is_none_or(|key| key != fields.input[..]) {
            return Err(PrivacyRefused::OtherPayload.into());
        }
        parties.insert(from);
        if parties.len() > MEMBERS_MAX {
            return Err(PrivacyRefused::TooManyMembers.into());
        }
        Ok(Self { signed: SignedTransaction { sender: sender(&raw)?, raw }, payload, from, parties })
    }

    /// Whether [`Self::new`] gives this value.
    pub(crate) fn is_genuine(&self) -> bool {
        Self::new(self.signed.raw.clone(), self.payload.clone(), self.from, self.parties.clone())
            .is_ok_and(|it| it == *self)
    }

    fn group(&self) -> GroupId {
        GroupId(sha256(&[b"synod evm private contracts", &GroupId::of_parties(&self.parties).0]).0)
    }
}

/// Recovers the account that has signed `raw`.
pub(crate) fn sender(raw: &[u8]) -> Result<Address, SignedRefused> {
    let (fields, signature) = decode(raw)?;
    signed::recover_canonical(TxLegacy { chain_id: None, ..fields }.signature_hash(), &signature)
}

fn decode(raw: &[u8]) -> Result<(TxLegacy, Signature), SignedRefused> {
    let malformed = |reason: &str| Err(SignedRefused::Malformed(reason.into()));
    match signed::decode(raw)? {
        // To a decoder, 37 and 38 mean chain 1.
        Envelope::Legacy(legacy) if legacy.tx().chain_id == Some(1) => match legacy.into_parts() {
            (fields, ..) if !fields.value.is_zero() => malformed("a private transaction cannot transfer ether"),
            (fields, signature, _) => Ok((fields, signature)),
        },
        _ => malformed("a private transaction has type 0, and 37 or 38 as v"),
    }
}

impl Chain {
    /// Like [`Chain::take_private`] for a transaction of GoQuorum. Returns its own hash, by which only the parties find it.
    pub(crate) fn take_quorum(
        &self,
        tx: &mut Tx<'_>,
        groups: &Groups,
        block: &OpenBlock,
        (actor, transaction): (ActorId, &QuorumTransaction),
        salt: B256,
        meter: &Meter,
    ) -> Result<AcceptedTransaction, TxRefused> {
        let QuorumTransaction { signed: SignedTransaction { sender, raw }, payload, from, parties } = transaction;
        if !party::keys_of(tx, actor).contains(from) {
            return Err(PrivacyRefused::ForeignSender.into());
        }
        check_members(tx, parties)?;
        let (group, (fields, signature)) = (transaction.group(), decode(raw)?);
        match fields.to.to().map(|to| groups.contract(tx, &[*from], *to)) {
            Some(None) => return Err(PrivacyRefused::NoSuchContract.into()),
            Some(Some(other)) if other != group => return Err(PrivacyRefused::OtherParties.into()),
            _ => {}
        }

        // The EVM checks the nonce in the group's state, and derives addresses from it.
        let runtime = Runtime { codes: &CodeCache::default(), meter };
        let account = self.store(tx, runtime).account(*sender)?.unwrap_or_default();
        let maps = self.maps.of_group(Some(groups.prefix(group)));
        put_account(tx, &maps, *sender, &Account { nonce: account.nonce, ..Account::default() });

        let on_chain = |chain_id| {
            let fields = TxLegacy { chain_id: Some(chain_id), input: payload.clone().into(), ..fields.clone() };
            Envelope::from(fields.into_signed(signature))
        };
        let execution = Execution {
            actor,
            group,
            members: parties,
            envelope: &on_chain(self.instance.chain_id),
            // With its own `v`, by which clients recognise a private transaction.
            stored: &SignedTransaction { sender: *sender, raw: on_chain(1).encoded_2718().into() },
            hash: Some(keccak256(raw)),
        };
        let (accepted, created) = self.execute_private(tx, groups, block, &execution, salt, meter)?;
        put_account(tx, &self.maps, *sender, &Account { nonce: account.nonce.saturating_add(1), ..account });
        meter.spend_each(created.len() * parties.len(), meter::WRITE_GAS);
        for (address, party) in created.iter().flat_map(|address| parties.iter().map(move |party| (address, party))) {
            tx.put(&groups.contracts, contract_key(*party, *address).as_slice(), group.0.as_slice());
        }
        groups.note_parties(tx, group, parties, meter);
        Ok(accepted)
    }
}

impl Groups {
    fn note_parties(&self, tx: &mut Tx<'_>, group: GroupId, parties: &BTreeSet<PartyKey>, meter: &Meter) {
        if !tx.has(&self.parties, &group.0) {
            meter.spend_each(parties.len(), meter::WRITE_GAS);
            tx.put(&self.parties, group.0.as_slice(), parties.iter().flat_map(|party| party.0).collect::<Vec<_>>());
            let mark: &[u8] = if revision(&*tx) >= 3 { &[1] } else { &[] };
            parties.iter().for_each(|party| tx.put(&self.parties, [party.0, group.0].concat().as_slice(), mark));
        }
    }

    /// The parties of a group that [`Self::contract`] has returned.
    pub(crate) fn parties_of(&self, view: &impl Lookup, group: GroupId) -> Vec<PartyKey> {
        let keys = view.get(&self.parties, &group.0).map_or(&[][..], |keys| keys.as_slice());
        keys.as_chunks().0.iter().copied().map(PartyKey).collect()
    }

    /// Whether `key` was a party to any such transaction.
    pub(crate) fn is_party(&self, view: &impl Lookup, key: PartyKey) -> bool {
        let [from, to] = [0, u8::MAX].map(|byte| [key.0, [byte; 32]].concat());
        view.range(&self.parties, between(&from, &to)).next().is_some()
    }

    /// The groups of `key` that are older than revision 3. Their transactions cannot all be found by their marker.
    pub(crate) fn unindexed<'v>(&'v self, view: &'v impl Lookup, key: PartyKey) -> impl Iterator<Item = GroupId> + 'v {
        let [from, to] = [0, u8::MAX].map(|byte| [key.0, [byte; 32]].concat());
        let older = view.range(&self.parties, between(&from, &to)).filter(|(_, mark)| mark.size() == 0);
        older.filter_map(|(key, _)| key.last_chunk().copied().map(GroupId))
    }

    /// The group of the private contract at `address`, if one of `keys` is a party to it.
    pub(crate) fn contract(&self, view: &impl Lookup, keys: &[PartyKey], address: Address) -> Option<GroupId> {
        let found = keys.iter().find_map(|key| view.get(&self.contracts, &contract_key(*key, address)))?;
        found.as_slice().try_into().ok().map(GroupId)
    }
}

fn contract_key(party: PartyKey, address: Address) -> Vec<u8> {
    [&party.0, address.as_slice()].concat()
}

encode_fields! {
    QuorumTransaction { signed, payload: Blob(TRANSACTION_BYTES_MAX), from, parties: List(MEMBERS_MAX) }
}
