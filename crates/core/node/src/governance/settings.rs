//! Applies decided settings to the adapters.
//!
//! Members decide settings in governance blocks. Decisions apply from the next transaction on, but adapters run in the
//! worker. So the leader passes each decision to its adapter in a block of its own, before it executes anything else
//! ([`synod_worker::Configure`]). The log records the last applied decision. So each decision is applied exactly once,
//! even if a leader is lost. A follower checks that the members decided these settings before it acknowledges the
//! block. It checks the adapter's result only where it checks calls. An adapter may reject its settings. That is
//! recorded too ([`synod_worker::AdapterSettings`]), and the decision counts as applied.

use std::sync::Arc;

use bytes::Bytes;
use synod_governance::protocol::Feature;
use synod_governance::{Tables, bonds_decided, settings_decided};
use synod_kv::State;
use synod_ledger::{ActorRecord, CallRecord, Content, RequestRecord};
use synod_types::{AdapterId, Decode, DecodeError, Decoder, Encode, Encoder, RequestId, Seqno, encode_fields};
use synod_worker::{DecidedSettings, Executed};

use crate::governance::bonds;

/// For each adapter, the last decision about its settings and the last one that was applied. The same for bonds follows, if there is a
/// rule for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsProgress(Arc<[Progress]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Progress {
    /// The transaction that decided the settings in the tables.
    decided: Seqno,
    /// The transaction that decided the settings that were applied last.
    applied: Seqno,
}

/// Stands for no decision. The genesis block has seqno 1.
const NEVER: Seqno = Seqno(0);

encode_fields! { Progress { decided, applied } }

impl Encode for SettingsProgress {
    fn encode(&self, out: &mut Encoder) {
        out.list(&self.0);
    }
}

impl Decode for SettingsProgress {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        Ok(Self(input.reading("settings").list(usize::from(u8::MAX))?.into()))
    }
}

impl SettingsProgress {
    /// After the genesis block, which applies all settings, but no orders about bonds.
    pub fn begin(tables: &State) -> Self {
        let settings = Self(settings_decided(tables).map(|decided| Progress { decided, applied: decided }).collect());
        settings.with_governance(tables, tables)
    }

    /// After a governance transaction that has changed the tables `before` to `tables`.
    #[must_use]
    pub fn with_governance(&self, before: &State, tables: &State) -> Self {
        // New settings may create the instance for bonds, so the orders are repeated after them.
        let bonds = bonds_decided(tables).map(|decided| settings_decided(tables).fold(decided, Seqno::max));
        // A new adapter gets its place before that of the bonds.
        let mut applied = self.0.iter().map(|progress| progress.applied);
        let adapters_before = settings_decided(before).count();
        let mut all = Vec::new();
        for (place, decided) in settings_decided(tables).enumerate() {
            let applied = if place < adapters_before { applied.next() } else { None };
            all.push(Progress { decided, applied: applied.unwrap_or(NEVER) });
        }
        all.extend(bonds.map(|decided| Progress { decided, applied: applied.next().unwrap_or(NEVER) }));
        Self(all.into())
    }

    /// After a block that applied settings.
    #[must_use]
    pub fn applied(&self, settings: &DecidedSettings) -> Self {
        let mut all = self.0.to_vec();
        let of = match settings.adapter {
            AdapterId::GOVERNANCE => all.last_mut(),
            _ => all.get_mut(usize::from(settings.recipient().0)),
        };
        of.into_iter().for_each(|of| of.applied = settings.at);
        Self(all.into())
    }

    /// Whether [`Self::due`] can rely on this progress and on `tables`, which a peer has sent.
    pub fn fits(&self, tables: &State) -> bool {
        let Ok(orders) = bonds::orders(tables) else { return false };
        let has_bonds = bonds_decided(tables).is_some();
        has_bonds == orders.is_some() && self.0.len() == settings_decided(tables).count() + usize::from(has_bonds)
    }

    /// Whether any decision is still to be applied.
    pub fn is_due(&self) -> bool {
        self.0.iter().any(|of| of.decided != of.applied)
    }

    /// The next decision to apply. `tables` must contain it.
    ///
    /// # Panics
    /// If the tables cannot be decoded, or are not those of [`Self::with_governance`].
    pub fn due(&self, tables: &State) -> Option<DecidedSettings> {
        let place = self.0.iter().position(|of| of.decided != of.applied)?;
        let adapters = Tables::new(tables).adapters().expect("governance has read and written the tables");
        let Some(entry) = adapters.get(place) else {
            let orders = bonds::orders(tables).expect("governance has read and written the tables");
            let orders = orders.expect("orders are due only under a rule for bonds");
            return Some(DecidedSettings::of_bonds(self.0[place].decided, &orders));
        };
        let settings = Bytes::copy_from_slice(&entry.settings);
        let adapter = AdapterId(u8::try_from(place).expect("adapters' ids are bytes"));
        let decided = DecidedSettings { adapter, at: self.0[place].decided, settings };
        if self.0[place].applied == NEVER {
            return Some(decided.of_new_adapter(entry.name.as_str()));
        }
        // A lying leader may have removed the name from the worker's state.
        let repeats_name =
            Tables::new(tables).has(Feature::NamedSettings).expect("governance has read and written the tables");
        Some(if repeats_name { decided.with_name(entry.name.as_str()) } else { decided })
    }
}

/// The settings that a block applies; `None` if it contains requests.
pub fn applied(content: &Content) -> Option<DecidedSettings> {
    let request = content.requests.first().filter(|request| request.adapter == AdapterId::SETTINGS)?;
    DecidedSettings::from_bytes(&request.calls.first()?.input).ok()
}

/// Whether the content of a block is valid: exactly the next decision on settings, or only requests.
pub fn is_as_decided(content: &Content, progress: &SettingsProgress, tables: &State) -> bool {
    let hands_over = |request: &RequestRecord| request.adapter == AdapterId::SETTINGS;
    if !content.requests.iter().any(hands_over) {
        return true;
    }
    content.requests.len() == 1
        && content.requests[0].calls.len() == 1
        && applied(content).is_some_and(|applied| progress.due(tables) == Some(applied))
}

/// The record in the ledger: without an actor, and with a unique ID for each decision.
pub fn record(decided: &DecidedSettings, executed: Executed) -> RequestRecord {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&decided.at.0.to_le_bytes());
    id[8] = if decided.bonds().is_some() { AdapterId::GOVERNANCE.0 } else { decided.recipient().0 };
    let call = |outcome: synod_worker::Outcome| CallRecord {
        input: decided.to_bytes().into(),
        write_set: outcome.write_set,
        claims: None,
        reply: outcome.reply.to_bytes().into(),
    };
    RequestRecord {
        adapter: AdapterId::SETTINGS,
        actor: ActorRecord::default(),
        request_id: RequestId(id),
        calls: executed.outcomes.into_iter().map(call).collect(),
    }
}

#[cfg(test)]
mod tests {
    use synod_governance::entries::{Account, Amount, BondRule};
    use synod_types::Time;
    use synod_worker::BlockEnv;

    use super::*;
    use crate::governance::genesis::Genesis;

    /// The tables of a network with two adapters. `seqno` decided their settings.
    fn tables(settings: &str, seqno: u64) -> State {
        tables_of_protocol(6, settings, seqno)
    }

    fn tables_of_protocol(protocol: u32, settings: &str, seqno: u64) -> State {
        let mut genesis = Genesis::new("network", Time(1)).unwrap();
        let validity = synod_crypto::x509::Validity { from: Time(0), until: Time(4_000_000_000_000_000) };
        let key = synod_crypto::ActorKey::from_seed(&[1; 32]);
        let certificate = synod_crypto::x509::actor_certificate(&key, "Port of Antwerp", validity);
        genesis.add_actor(synod_governance::Role::Member, "Port of Antwerp", &certificate).unwrap();
        let key = synod_crypto::NodeKey::from_seed(&[3; 32]).verifying_key().clone();
        genesis.add_node(synod_types::NodeId(1), "node 1", certificate.actor_id(), &key, "127.0.0.1:7001").unwrap();
        genesis.add_adapter("log", settings).unwrap();
        genesis.add_adapter("evm", settings).unwrap();
        genesis.constitution.protocol = Some(protocol);
        let mut state = State::default();
        state.apply(&genesis.constitution.genesis_writes(Time(1)).unwrap(), Seqno(seqno));
        state
    }

    fn decided(adapter: u8, at: u64, settings: &'static str) -> DecidedSettings {
        DecidedSettings { adapter: AdapterId(adapter), at: Seqno(at), settings: settings.into() }
    }

    fn content(applied: &[DecidedSettings]) -> Content {
        let env = BlockEnv { view: synod_types::View(2), first_seqno: Seqno(9), time: Time(1), seed: [0; 32] };
        let outcome =
            || synod_worker::Outcome { write_set: None, claims: None, reply: synod_worker::Reply::text(200, "") };
        let executed = || Executed { env, outcomes: vec![outcome()] };
        let requests = applied.iter().map(|applied| record(applied, executed())).collect();
        Content { requests, ..Content::default() }
    }

    fn with_entry(mut tables: State, map: &'static str, key: &[u8], value: &[u8], seqno: u64) -> State {
        let mut writes = synod_kv::WriteSet::default();
        writes.put(&synod_kv::MapName::from_static(map), key, value);
        tables.apply(&writes, Seqno(seqno));
        tables
    }

    #[test]
    fn orders_about_bonds_fit_only_with_a_readable_rule() {
        let rule = BondRule {
            instance: synod_governance::bounded::Name::new("main").unwrap(),
            token: Account([1; 20]),
            amount: Amount(1),
            notice_seconds: 60,
            fund: Account([2; 20]),
            forfeit_contradictions: false,
        };
        let unbonded = tables("first", 1);
        let without_rule = with_entry(unbonded.clone(), "gov.bond_orders", &[], &[0], 5);
        let bonded = with_entry(without_rule.clone(), "gov.bond_rule", &[], &rule.to_bytes(), 5);
        let malformed = with_entry(without_rule.clone(), "gov.bond_rule", &[], &[7, 7, 7], 5);

        let progress = SettingsProgress::begin(&bonded);
        assert!(progress.fits(&bonded));
        for tables in [&unbonded, &without_rule, &malformed] {
            assert!(!progress.fits(tables));
        }
        assert!(!SettingsProgress::begin(&unbonded).fits(&bonded));
    }

    #[test]
    fn an_added_adapter_does_not_take_the_place_of_the_bonds() {
        let orders = |at| decided(AdapterId::GOVERNANCE.0, at, "");
        let bonded = with_entry(tables("first", 1), "gov.bond_orders", &[], &[0], 5);
        let progress = SettingsProgress::begin(&bonded).applied(&orders(5));
        assert!(!progress.is_due());

        let mut entry = Tables::new(&bonded).adapters().unwrap().remove(0);
        entry.name = synod_governance::bounded::Name::new("corda").unwrap();
        let extended = with_entry(bonded.clone(), "gov.adapters", &[2], &entry.to_bytes(), 7);
        let progress = progress.with_governance(&bonded, &extended);
        let addition = decided(2, 7, "first").of_new_adapter("corda");
        assert_eq!(progress.due(&extended), Some(addition.clone()));
        let progress = progress.applied(&addition);
        assert!(progress.is_due(), "the orders are repeated after new settings");
        assert!(!progress.applied(&orders(7)).is_due());
    }

    #[test]
    fn all_settings_name_their_adapter_from_protocol_7_on() {
        let first = tables_of_protocol(7, "first", 1);
        let later = tables_of_protocol(7, "second", 7);
        let progress = SettingsProgress::begin(&first).with_governance(&first, &later);
        let named = decided(0, 7, "second").with_name("log");
        assert_eq!(progress.due(&later), Some(named.clone()));
        for forged in [decided(0, 7, "second"), decided(0, 7, "second").with_name("evm")] {
            assert!(!is_as_decided(&content(&[forged]), &progress, &later));
        }
        assert_eq!(progress.applied(&named).due(&later), Some(decided(1, 7, "second").with_name("evm")));
    }

    #[test]
    fn only_pending_settings_are_accepted() {
        let begun = SettingsProgress::begin(&tables("first", 1));
        assert!(!begun.is_due() && begun.due(&tables("first", 1)).is_none());

        let later = tables("second", 7);
        let progress = begun.with_governance(&tables("first", 1), &later);
        assert!(progress.is_due());
        assert_eq!(progress.due(&later), Some(decided(0, 7, "second")));
        let check = |applied: &[DecidedSettings], expected| {
            assert_eq!(is_as_decided(&content(applied), &progress, &later), expected, "{applied:?}");
        };
        check(&[], true);
        check(&[decided(0, 7, "second")], true);
        check(&[decided(0, 7, "other")], false);
        check(&[decided(0, 1, "second")], false);
        check(&[decided(1, 7, "second")], false);
        check(&[decided(9, 7, "second")], false);
        check(&[decided(0, 7, "second"), decided(1, 7, "second")], false);
        let with_a_request = |at| {
            let mut content = content(&[decided(0, 7, "second")]);
            content.requests.insert(at, RequestRecord { adapter: AdapterId(0), ..content.requests[0].clone() });
            is_as_decided(&content, &progress, &later)
        };
        assert!(!with_a_request(0) && !with_a_request(1));

        let progress = progress.applied(&decided(0, 7, "second"));
        assert_eq!(progress.due(&later), Some(decided(1, 7, "second")));
        let progress = progress.applied(&decided(1, 7, "second"));
        assert!(!progress.is_due());
        assert!(!is_as_decided(&content(&[decided(1, 7, "second")]), &progress, &later), "once only");
    }
}
