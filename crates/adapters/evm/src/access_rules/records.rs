//! What the state keeps of access rules: one map for each instance, with its earlier values for traces.
//!
//! ```text
//! key                       value
//! o                         Options
//! a  address                the ID of the account's table
//! c  code hash              the ID of the table for accounts that have this code and no table
//! e                         the ID of the table for EntryPoints (ERC-4337) that have no other table
//! v                         the ID of the table for contracts that hide only their views, from revision 5 on
//! s  address                Start, while the contract has its first table
//! k  address                Offspring of a factory
//! m  address                Management
//! w  address                the organisation that has deployed the contract under revision 5, while it is the manager
//! n  address, principal     until when the account has named that reader, in seconds since 1970
//! N  principal, address     the same by the reader, from revision 4 on
//! l  address                how often the account has ended its logins
//! g  actor                  Scope of a regulator
//! d  table ID               the document
//! r  table ID               Readers
//! f  table ID, Subject      Rule
//! ```
//! A table's ID is the SHA-256 of its document. Like code, a table is shared and never changes. A call frame reads only the rule of its
//! function, so the size of a table does not slow it down.

use std::ops::Bound;

use alloy_primitives::{Address, B256};
use synod_kv::{Lookup, MapName, State, Tx, Value};
use synod_types::codec::DecodeReason;
use synod_types::codec::field::{FieldCodec as _, List, Optional};
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, Seqno, encode_fields};

use super::document::Rules;
use super::revision::Revision;
use super::start::{Offspring, Start};
use super::table::{Principal, Readers, Rule, Subject, Table, TableForCreated};
use crate::error::StateError;
use crate::meter::{self, Meter};

/// The map of an instance in one state.
pub(crate) trait RecordSource {
    /// The value at `key`.
    fn record(&self, key: &[u8]) -> Result<Option<Value>, StateError>;
}

/// Reads the records.
#[derive(Clone, Copy)]
pub(crate) struct Records<'a> {
    pub(crate) source: &'a dyn RecordSource,
}

/// What members have decided for an instance. Live instances have this record from revision 3 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    /// The settings have it too, but they keep no earlier values, and a trace needs the revision of its time.
    pub(crate) revision: Revision,
    /// Whether the policy is confidential. Otherwise, nodes keep tables and managers, but check no call.
    pub(crate) is_enforced: bool,
    pub(crate) has_constant_gas: bool,
    pub(crate) protects_safes: bool,
    pub(crate) protects_entry_points: bool,
    /// The setting `start_closed`, which [revision 5](Self::closes_contracts) has replaced.
    pub(crate) starts_closed: bool,
    /// The actors that may create contracts; `None` for all.
    pub(crate) deployers: Option<Vec<ActorId>>,
    /// The actors that may only read.
    pub(crate) regulators: Vec<ActorId>,
}

/// Who may change the rules of a contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Management {
    pub(crate) manager: Principal,
    /// Whether the settings contain the contract's rules. The manager then cannot change them.
    pub(crate) is_pinned: bool,
}

/// What a regulator may read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Scope {
    /// In seconds since 1970.
    pub(crate) until: u64,
    pub(crate) contracts: Vec<Principal>,
}

/// Why a principal may not change the rules or the manager of a contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChangeRefused {
    #[error("the contract has no manager, so only a vote can change its access rules")]
    NoManager,
    #[error("only the contract's manager, {0}, or a vote can change its access rules")]
    OtherManager(Principal),
    #[error("members have set the access rules of this contract, so only a vote can change them")]
    Pinned,
}

/// The key of a record.
#[derive(Clone, Copy)]
pub(super) enum Key {
    Options,
    AccountTable(Address),
    CodeTable(B256),
    EntryPointTable,
    HiddenViewsTable,
    Start(Address),
    Offspring(Address),
    Management(Address),
    Owner(Address),
    NamedReader(Address, Principal),
    NamingAccount(Principal, Address),
    EndedLogins(Address),
    Scope(ActorId),
    Document(Digest),
    Readers(Digest),
    Rule(Digest, Subject),
}

impl Options {
    /// Whether each new contract gets a [first table](super::start).
    pub(crate) fn closes_contracts(&self) -> bool {
        self.is_enforced && self.revision >= Revision::Fifth
    }
}

impl Records<'_> {
    /// The options; `None` if the instance has no access rules.
    pub(crate) fn options(self) -> Result<Option<Options>, StateError> {
        self.get(Key::Options)
    }

    /// The table of `account`, or else that of the code that it runs.
    pub(crate) fn table(self, account: Address, code_hash: B256) -> Result<Option<Digest>, StateError> {
        match self.own_table(account)? {
            Some(table) => Ok(Some(table)),
            None => self.code_table(code_hash),
        }
    }

    /// The table that is attached to `account` itself.
    pub(crate) fn own_table(self, account: Address) -> Result<Option<Digest>, StateError> {
        self.get(Key::AccountTable(account))
    }

    /// The table that members have attached to the code with this hash.
    pub(crate) fn code_table(self, code_hash: B256) -> Result<Option<Digest>, StateError> {
        self.get(Key::CodeTable(code_hash))
    }

    /// The table of [EntryPoints](super::entry_point), if members protect them.
    pub(crate) fn entry_point_table(self) -> Result<Option<Digest>, StateError> {
        self.get(Key::EntryPointTable)
    }

    /// The table that all contracts share which hide only their views. Each instance of revision 5 has it.
    pub(crate) fn hidden_views_table(self) -> Result<Digest, StateError> {
        self.get(Key::HiddenViewsTable)?.ok_or(DAMAGED)
    }

    /// How `contract` has started, if it still has its first table.
    pub(crate) fn start(self, contract: Address) -> Result<Option<Start>, StateError> {
        self.get(Key::Start(contract))
    }

    /// What `factory` has decided for the contracts that it creates.
    pub(crate) fn offspring(self, factory: Address) -> Result<Option<Offspring>, StateError> {
        self.get(Key::Offspring(factory))
    }

    /// The organisation that has deployed `contract` from one of its own frames, and has managed it ever since.
    ///
    /// The manager alone does not show whose code it is: a rival can hand its contract to a bank without asking.
    pub(crate) fn owner(self, contract: Address) -> Result<Option<Principal>, StateError> {
        self.get(Key::Owner(contract))
    }

    /// The rule for an event of `contract`, whose table is `table`. `None` if the event is only for readers.
    pub(crate) fn event_rule(
        self,
        (contract, table): (Address, Digest),
        event: Option<Subject>,
    ) -> Result<Option<Rule>, StateError> {
        let listed = match event {
            Some(event) => self.listed_rule(table, event)?,
            None => None,
        };
        Ok(match self.start(contract)? {
            Some(start) => start.event_rule(listed),
            None => listed,
        })
    }

    /// The rule of `table` for `subject`. What is not listed has a rule that admits no caller.
    pub(crate) fn rule(self, table: Digest, subject: Option<Subject>) -> Result<Rule, StateError> {
        let Some(subject) = subject else { return Ok(Rule::default()) };
        Ok(self.get(Key::Rule(table, subject))?.unwrap_or_default())
    }

    /// The rule of `table` for `subject`, if the table lists it.
    pub(crate) fn listed_rule(self, table: Digest, subject: Subject) -> Result<Option<Rule>, StateError> {
        self.get(Key::Rule(table, subject))
    }

    /// The readers of `table`.
    pub(crate) fn readers(self, table: Digest) -> Result<Readers, StateError> {
        self.get(Key::Readers(table))?.ok_or(DAMAGED)
    }

    /// The document of `table`, as JSON.
    pub(crate) fn document(self, table: Digest) -> Result<String, StateError> {
        let value = self.value(Key::Document(table))?.ok_or(DAMAGED)?;
        String::from_utf8(value.as_slice().to_vec()).map_err(|_| DAMAGED)
    }

    /// Who may change the rules of `contract`. Without a record, the contract manages itself.
    pub(crate) fn management(self, contract: Address) -> Result<Management, StateError> {
        Ok(self.recorded_management(contract)?.unwrap_or(Management { manager: contract.into(), is_pinned: false }))
    }

    /// The manager that a creation, a handover or a vote has given `contract`.
    pub(crate) fn recorded_management(self, contract: Address) -> Result<Option<Management>, StateError> {
        self.get(Key::Management(contract))
    }

    /// Until when `account` has named `reader`, in seconds since 1970.
    pub(crate) fn named_until(self, account: Address, reader: Principal) -> Result<Option<u64>, StateError> {
        self.get(Key::NamedReader(account, reader))
    }

    /// What `actor` may read as a regulator.
    pub(crate) fn scope(self, actor: ActorId) -> Result<Option<Scope>, StateError> {
        self.get(Key::Scope(actor))
    }

    fn get<T: Decode>(self, key: Key) -> Result<Option<T>, StateError> {
        self.value(key)?.map(|value| T::from_bytes(value.as_slice()).map_err(|_| DAMAGED)).transpose()
    }

    fn value(self, key: Key) -> Result<Option<Value>, StateError> {
        key.with_bytes(|key| self.source.record(key))
    }
}

/// The last transaction in which `account` has ended its logins. `map` has the records of an instance, and `state` is committed.
pub(crate) fn logins_ended_at(state: &State, map: &MapName, account: Address) -> Option<Seqno> {
    Key::EndedLogins(account).with_bytes(|key| state.version(map, key))
}

impl Management {
    /// Checks that `principal` may hand the contract over.
    pub(crate) fn check_manager(self, principal: Principal) -> Result<(), ChangeRefused> {
        if self.manager == Principal::NONE {
            return Err(ChangeRefused::NoManager);
        }
        if self.manager != principal {
            return Err(ChangeRefused::OtherManager(self.manager));
        }
        Ok(())
    }

    /// Checks that no vote keeps the manager from changing the rules.
    pub(crate) const fn check_unpinned(self) -> Result<(), ChangeRefused> {
        if self.is_pinned { Err(ChangeRefused::Pinned) } else { Ok(()) }
    }
}

/// Whether any account has named `reader` under revision 4 or a later one, and has not removed it since. `map` has the records.
pub(crate) fn is_named_reader(state: &State, map: &MapName, reader: Principal) -> bool {
    let key = |byte| Key::NamingAccount(reader, Address::repeat_byte(byte)).with_bytes(<[u8]>::to_vec);
    let [first, last] = [0, u8::MAX].map(key);
    state.range(map, (Bound::Included(&first[..]), Bound::Included(&last[..]))).next().is_some()
}

/// Changes the records of an instance. Its callers decide who may.
pub(crate) struct Editor<'a, 't> {
    pub(crate) tx: &'a mut Tx<'t>,
    pub(crate) map: &'a MapName,
    pub(crate) meter: &'a Meter,
}

impl RecordSource for Editor<'_, '_> {
    fn record(&self, key: &[u8]) -> Result<Option<Value>, StateError> {
        Ok(self.tx.get(self.map, key).cloned())
    }
}

impl Editor<'_, '_> {
    /// The records, with the changes so far.
    pub(crate) fn records(&self) -> Records<'_> {
        Records { source: self }
    }

    /// Attaches a table to `account`, or removes its table.
    pub(crate) fn set_table(&mut self, account: Address, table: Option<&Table>) {
        let id = table.map(|table| self.store_table(table));
        self.set(Key::AccountTable(account), id.as_ref());
        self.remove_if_present(Key::Start(account));
        match table.and_then(|table| table.created.as_ref()) {
            None => self.remove_if_present(Key::Offspring(account)),
            Some(TableForCreated::Public) => self.make_offspring_public(account),
            Some(TableForCreated::Table(table)) => {
                let id = self.store_table(table);
                self.set(Key::Offspring(account), Some(&Offspring::Table(id)));
            }
        }
    }

    /// Attaches a stored table to a new contract.
    pub(crate) fn set_first_table(&mut self, contract: Address, table: Digest, start: Start) {
        self.set(Key::AccountTable(contract), Some(&table));
        self.set(Key::Start(contract), Some(&start));
    }

    /// Lets the contracts that `factory` creates start without a table.
    pub(crate) fn make_offspring_public(&mut self, factory: Address) {
        self.set(Key::Offspring(factory), Some(&Offspring::Public));
    }

    /// Records the [owner](Records::owner) of a new contract.
    pub(crate) fn set_owner(&mut self, contract: Address, organisation: Principal) {
        self.set(Key::Owner(contract), Some(&organisation));
    }

    /// Sets who may change the rules of `contract`.
    pub(crate) fn set_management(&mut self, contract: Address, management: Management) {
        self.set(Key::Management(contract), Some(&management));
        if self.records().owner(contract).ok().flatten() != Some(management.manager) {
            self.remove_if_present(Key::Owner(contract));
        }
    }

    /// Hands `contract` to `manager`.
    pub(crate) fn set_manager(&mut self, contract: Address, manager: Principal) -> Result<(), StateError> {
        let earlier = self.records().management(contract)?;
        self.set_management(contract, Management { manager, ..earlier });
        self.hand_over_first_table(contract, earlier.manager, manager)
    }

    /// Takes the rights that its first table gives an `earlier` manager of `contract`. A closed contract is then for the new `manager`.
    ///
    /// That needs a new organisation. An account could not prepare or check rules, and without any manager the contract would be frozen.
    pub(super) fn hand_over_first_table(
        &mut self,
        contract: Address,
        earlier: Principal,
        manager: Principal,
    ) -> Result<(), StateError> {
        if manager == earlier || manager.account().is_some() {
            return Ok(());
        }
        let records = self.records();
        let Some(start) = records.start(contract)? else { return Ok(()) };
        let table = if start == Start::Closed {
            let closed = Rules::closed(manager, Revision::Fifth).compile_in(Revision::Fifth);
            self.store_table(&closed.expect("an actor is a valid reader"))
        } else if records.readers(records.own_table(contract)?.ok_or(DAMAGED)?)?.principals == [earlier] {
            records.hidden_views_table()?
        } else {
            return Ok(());
        };
        self.set_first_table(contract, table, start);
        Ok(())
    }

    /// Lets `reader` stand in for `account` until that time. Zero removes the reader.
    pub(crate) fn name_reader(&mut self, account: Address, reader: Principal, until: u64, revision: Revision) {
        self.set(Key::NamedReader(account, reader), (until != 0).then_some(&until));
        if revision >= Revision::Fourth {
            self.set(Key::NamingAccount(reader, account), (until != 0).then_some(&until));
        }
    }

    /// Ends the present logins of `account`. The count changes the record, so that [its version](logins_ended_at) is this transaction.
    pub(crate) fn end_logins(&mut self, account: Address) -> Result<(), StateError> {
        let count: u64 = self.records().get(Key::EndedLogins(account))?.unwrap_or_default();
        self.set(Key::EndedLogins(account), Some(&(count + 1)));
        Ok(())
    }

    /// Stores a table unless it is there, and returns its ID.
    pub(crate) fn store_table(&mut self, table: &Table) -> Digest {
        let id = synod_crypto::sha256(&[table.document.as_bytes()]);
        if Key::Document(id).with_bytes(|key| self.tx.has(self.map, key)) {
            return id;
        }
        self.set_bytes(Key::Document(id), Some(table.document.as_bytes()));
        self.set(Key::Readers(id), Some(&table.readers));
        for (subject, rule) in &table.rules {
            self.set(Key::Rule(id, *subject), Some(rule));
        }
        id
    }

    /// The code hashes that have a table.
    pub(super) fn code_hashes(&self) -> Vec<B256> {
        let [first, last] = [0, u8::MAX].map(|byte| Key::CodeTable(B256::repeat_byte(byte)).with_bytes(<[u8]>::to_vec));
        let bounds = (Bound::Included(&first[..]), Bound::Included(&last[..]));
        self.tx.range(self.map, bounds).map(|(key, _)| B256::from_slice(&key[1..])).collect()
    }

    pub(super) fn set(&mut self, key: Key, record: Option<&impl Encode>) {
        self.set_bytes(key, record.map(Encode::to_bytes).as_deref());
    }

    /// Counts no work for an absent record, so that calls of earlier revisions report the same gas as they did.
    fn remove_if_present(&mut self, key: Key) {
        if key.with_bytes(|key| self.tx.has(self.map, key)) {
            self.set_bytes(key, None);
        }
    }

    /// Writes only what differs, because each write adds to the history.
    fn set_bytes(&mut self, key: Key, value: Option<&[u8]>) {
        self.meter.spend(meter::WRITE_GAS);
        key.with_bytes(|key| match value {
            _ if self.tx.get(self.map, key).map(Value::as_slice) == value => {}
            Some(value) => self.tx.put(self.map, key, value),
            None => self.tx.remove(self.map, key),
        });
    }
}

impl Key {
    /// Passes the stored form to `use_bytes`. Each call frame needs some keys, so this allocates nothing.
    pub(super) fn with_bytes<T>(self, use_bytes: impl FnOnce(&[u8]) -> T) -> T {
        let parts: [&[u8]; 4] = match &self {
            Self::Options => [b"o", &[], &[], &[]],
            Self::AccountTable(account) => [b"a", account.as_slice(), &[], &[]],
            Self::CodeTable(hash) => [b"c", hash.as_slice(), &[], &[]],
            Self::EntryPointTable => [b"e", &[], &[], &[]],
            Self::HiddenViewsTable => [b"v", &[], &[], &[]],
            Self::Start(contract) => [b"s", contract.as_slice(), &[], &[]],
            Self::Offspring(factory) => [b"k", factory.as_slice(), &[], &[]],
            Self::Owner(contract) => [b"w", contract.as_slice(), &[], &[]],
            Self::Management(contract) => [b"m", contract.as_slice(), &[], &[]],
            Self::NamedReader(account, reader) => [b"n", account.as_slice(), &reader.0, &[]],
            Self::NamingAccount(reader, account) => [b"N", &reader.0, account.as_slice(), &[]],
            Self::EndedLogins(account) => [b"l", account.as_slice(), &[], &[]],
            Self::Scope(actor) => [b"g", &actor.0, &[], &[]],
            Self::Document(table) => [b"d", &table.0, &[], &[]],
            Self::Readers(table) => [b"r", &table.0, &[], &[]],
            Self::Rule(table, Subject::Receive) => [b"f", &table.0, &[], &[]],
            Self::Rule(table, Subject::Function(selector)) => [b"f", &table.0, selector, &[]],
            Self::Rule(table, Subject::Event(topic, count)) => [b"f", &table.0, topic, std::slice::from_ref(count)],
        };
        let mut buffer = [0; 1 + 32 + 32 + 1];
        let mut size = 0;
        for part in parts {
            buffer[size..size + part.len()].copy_from_slice(part);
            size += part.len();
        }
        use_bytes(&buffer[..size])
    }
}

const DAMAGED: StateError = StateError::Damaged("access rule");

/// The most deployers of an instance, and the most regulators. Each transaction reads both lists.
pub(super) const LISTED_ACTORS_MAX: usize = 256;

/// The most contracts in the scope of a regulator. Each of its reads searches the list.
pub(super) const SCOPE_CONTRACTS_MAX: usize = 1_024;

/// The version of these records. The format of the options also gives their revision.
const FORMAT: u8 = 1;
const FORMAT_OF_REVISION_4: u8 = 2;
const FORMAT_OF_REVISION_5: u8 = 3;

impl Encode for Options {
    fn encode(&self, out: &mut Encoder) {
        match self.revision {
            Revision::Third => FORMAT.encode(out),
            Revision::Fourth => FORMAT_OF_REVISION_4.encode(out),
            Revision::Fifth => FORMAT_OF_REVISION_5.encode(out),
        }
        self.is_enforced.encode(out);
        self.has_constant_gas.encode(out);
        self.protects_safes.encode(out);
        self.starts_closed.encode(out);
        Optional(List(LISTED_ACTORS_MAX)).encode(&self.deployers, out);
        out.list(&self.regulators);
        match self.revision {
            Revision::Third => assert!(!self.protects_entry_points, "the settings refuse that key under revision 3"),
            Revision::Fourth | Revision::Fifth => self.protects_entry_points.encode(out),
        }
    }
}

impl Decode for Options {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let start = input.clone();
        let revision = match u8::decode(input)? {
            FORMAT => Revision::Third,
            FORMAT_OF_REVISION_4 => Revision::Fourth,
            FORMAT_OF_REVISION_5 => Revision::Fifth,
            _ => return Err(start.error(DecodeReason::ValueNotAllowed)),
        };
        Ok(Self {
            revision,
            is_enforced: bool::decode(input)?,
            has_constant_gas: bool::decode(input)?,
            protects_safes: bool::decode(input)?,
            starts_closed: bool::decode(input)?,
            deployers: Optional(List(LISTED_ACTORS_MAX)).decode(input)?,
            regulators: input.list(LISTED_ACTORS_MAX)?,
            protects_entry_points: revision >= Revision::Fourth && bool::decode(input)?,
        })
    }
}

encode_fields! {
    Management { manager, is_pinned }
    Scope { until, contracts: List(SCOPE_CONTRACTS_MAX) }
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use alloy_primitives::hex;

    use super::*;
    use crate::access_rules::table::{Limit, Place};

    /// Checks the stored form of `record`, and that no part of it decodes.
    #[track_caller]
    fn check<T: Encode + Decode + PartialEq + Debug>(record: &T, parts: &[&str]) {
        let bytes = record.to_bytes();
        assert_eq!(hex::encode(&bytes), parts.concat());
        assert_eq!(T::from_bytes(&bytes).as_ref(), Ok(record));
        assert!((0..bytes.len()).all(|end| T::from_bytes(&bytes[..end]).is_err()));
    }

    #[test]
    fn the_stored_forms_of_records_are_unchanged() {
        let actor = ActorId([7; 32]);
        let principal = Principal::from(actor);
        let word = &"07".repeat(32);
        let list = &format!("01000000{word}");
        let options = Options {
            revision: Revision::Third,
            protects_entry_points: false,
            is_enforced: true,
            has_constant_gas: false,
            protects_safes: true,
            starts_closed: false,
            deployers: Some(Vec::new()),
            regulators: vec![actor],
        };
        check(&options, &["01", "01000100", "0100000000", list]);
        let options = Options { revision: Revision::Fourth, protects_entry_points: true, ..options };
        check(&options, &["02", "01000100", "0100000000", list, "01"]);
        check(&Options { revision: Revision::Fifth, ..options }, &["03", "01000100", "0100000000", list, "01"]);
        check(&Management { manager: principal, is_pinned: true }, &[word, "01"]);
        check(&Start::Closed, &["00"]);
        check(&Start::HiddenViews, &["01"]);
        check(&Start::HiddenViewsOfFactory, &["02"]);
        check(&Offspring::Public, &["00"]);
        check(&Offspring::Table(Digest([7; 32])), &["01", word]);
        check(&Scope { until: 9, contracts: vec![principal] }, &["0900000000000000", list]);
        check(&Readers { principals: vec![principal] }, &[list]);
        let rule = Rule {
            admits_everyone: false,
            admits_sender: true,
            principals: vec![principal],
            parties: vec![Place::Topic(2)],
            limits: vec![Limit { place: Place::Word(3), accounts: vec![principal] }],
        };
        check(&rule, &["0001", list, "01000000", "0102", "01000000", "0003000000", list]);
    }

    #[test]
    fn the_keys_of_records_are_unchanged() {
        let account = Address::repeat_byte(b'A');
        let table = Digest([b'T'; 32]);
        let [address, id, word] = [("A", 20), ("T", 32), ("W", 32)].map(|(letter, size)| letter.repeat(size));
        for (key, expected) in [
            (Key::Options, "o".to_owned()),
            (Key::AccountTable(account), format!("a{address}")),
            (Key::CodeTable(B256::repeat_byte(b'W')), format!("c{word}")),
            (Key::EntryPointTable, "e".to_owned()),
            (Key::HiddenViewsTable, "v".to_owned()),
            (Key::Start(account), format!("s{address}")),
            (Key::Offspring(account), format!("k{address}")),
            (Key::Owner(account), format!("w{address}")),
            (Key::Management(account), format!("m{address}")),
            (Key::NamedReader(account, Principal([b'W'; 32])), format!("n{address}{word}")),
            (Key::NamingAccount(Principal([b'W'; 32]), account), format!("N{word}{address}")),
            (Key::EndedLogins(account), format!("l{address}")),
            (Key::Scope(ActorId([b'W'; 32])), format!("g{word}")),
            (Key::Document(table), format!("d{id}")),
            (Key::Readers(table), format!("r{id}")),
            (Key::Rule(table, Subject::Receive), format!("f{id}")),
            (Key::Rule(table, Subject::Function(*b"abcd")), format!("f{id}abcd")),
            (Key::Rule(table, Subject::Event([b'W'; 32], 3)), format!("f{id}{word}\x03")),
        ] {
            assert_eq!(key.with_bytes(<[u8]>::to_vec), expected.as_bytes());
        }
    }
}
