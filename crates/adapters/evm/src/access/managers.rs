//! Who manages a contract's access rules, and the changes that organisations make as managers.
//!
//! A creation transaction makes its submitter the manager. A contract from CREATE or CREATE2 inherits its creator's manager only if
//! that organisation has submitted the transaction. So an organisation gains no power over a wallet that it deploys through a factory
//! that it does not manage, and the manager of a factory gains none over what others create. All other contracts manage themselves.
//!
//! Revision 4 changes two cases. The submitter manages a contract from a public deployer, if the sender has a [claim](Claim) to it. And a
//! bundler of ERC-4337 manages nothing that the operations of its users create, not even with its own factory.
//!
//! From revision 5 on, each contract of a confidential instance gets a [first table](super::first_table), so its manager has power at once.
//! No organisation then manages a wallet, or a contract that another one could have created at the same address. What a transaction of the
//! nodes creates has no submitter, and so no manager either.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use revm::context::result::ResultAndState;
use revm::state::{AccountInfo, Bytecode, EvmState};
use synod_types::codec::field::{Array, Text};
use synod_types::{ActorId, encode_variants};

use super::first_table::{NewContract, Role};
use super::sole_party::{self, code_of};
use crate::access_rules::entry_point::{has_account_code, is_entry_point};
use crate::access_rules::gate::{Claim, Creation, Effects, Gate};
use crate::access_rules::newcomers::Newcomers;
use crate::access_rules::records::{ChangeRefused, Editor, Management, Records};
use crate::access_rules::revision::Revision;
use crate::access_rules::table::Principal;
use crate::access_rules::{RULES_BYTES_MAX, Rules, RulesError, SAFE_CODE_HASHES};
use crate::error::StateError;
use crate::execution::registry;
use crate::meter;
use crate::state::predeploys::CREATEX;

/// A change by the organisation that manages a contract. The ledger stores the encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ManagerCall {
    /// Attach these rules, which are JSON. An empty text removes the table.
    SetRules(Address, String),
    /// Hand the contract over.
    SetManager(Address, Principal),
}

encode_variants! {
    ManagerCall {
        0 => SetRules(contract: Array::<20>, rules: Text(RULES_BYTES_MAX)),
        1 => SetManager(contract: Array::<20>, manager),
    }
}

/// Why the call of a manager is refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ManagerRefused {
    #[error("{NO_ACCESS_RULES}")]
    RevisionTooOld,
    #[error(transparent)]
    Change(#[from] ChangeRefused),
    #[error(transparent)]
    Rules(#[from] RulesError),
    #[error(transparent)]
    State(#[from] StateError),
}

/// Why an instance refuses all methods for access rules.
pub(crate) const NO_ACCESS_RULES: &str =
    "this instance has no access rules; members set \"revision\": 3 in the settings of the adapter evm";

/// The work of compiling rules, for their preset and for each of their bytes.
pub(crate) const COMPILATION_GAS: u64 = 150_000;
pub(crate) const COMPILATION_BYTE_GAS: u64 = 5 * meter::BYTE_GAS;

impl ManagerCall {
    /// Makes the change, if `actor` manages the contract.
    pub(crate) fn execute(&self, editor: &mut Editor<'_, '_>, actor: ActorId) -> Result<(), ManagerRefused> {
        let (Self::SetRules(contract, _) | Self::SetManager(contract, _)) = *self;
        let options = editor.records().options()?.ok_or(ManagerRefused::RevisionTooOld)?;
        let management = editor.records().management(contract)?;
        management.check_manager(actor.into())?;
        match self {
            Self::SetRules(_, rules) => {
                management.check_unpinned()?;
                editor.meter.spend(COMPILATION_GAS + COMPILATION_BYTE_GAS * rules.len() as u64);
                registry::set_rules(editor, contract, rules, options.revision)?;
            }
            Self::SetManager(_, manager) => editor.set_manager(contract, *manager)?,
        }
        Ok(())
    }
}

/// What a transaction may have changed about managers and rules.
pub(crate) struct AccessChanges {
    /// `None` for a transaction of the nodes.
    submitter: Option<ActorId>,
    starts_closed: bool,
    /// Whether each new contract gets a first table. That replaces `starts_closed`.
    closes_contracts: bool,
    revision: Revision,
    effects: Effects,
    newcomers: Newcomers,
}

impl AccessChanges {
    /// Takes them from the gate of a finished run.
    pub(crate) fn of(gate: Gate<'_>) -> Self {
        Self {
            submitter: gate.organisation(),
            starts_closed: gate.options.starts_closed,
            closes_contracts: gate.closes_contracts(),
            revision: gate.options.revision,
            effects: gate.effects,
            newcomers: gate.newcomers,
        }
    }

    /// Writes the changes of a transaction that has succeeded. What a constructor has told the registry comes last, so it prevails.
    pub(crate) fn write(&self, editor: &mut Editor<'_, '_>, outcome: &ResultAndState) -> Result<(), StateError> {
        if self.submitter.is_some() || self.closes_contracts {
            self.assign_managers(editor, outcome)?;
        }
        if self.effects.has_changes {
            registry::apply(editor, outcome.result.logs(), self.revision)?;
        }
        Ok(())
    }

    /// Records the submitter as the manager of the new contracts that get it, and gives new contracts their tables.
    fn assign_managers(
        &self,
        editor: &mut Editor<'_, '_>,
        ResultAndState { result, state }: &ResultAndState,
    ) -> Result<(), StateError> {
        // This includes creators that leave no code, such as deployment scripts.
        let mut managed = BTreeSet::new();
        let wallet_factories = self.wallet_factories(state);
        let outermost = result.created_address().map(|contract| (None, contract));
        let inner = self.effects.creations.iter().map(|creation| (Some(creation), creation.contract));
        let is_fourth = self.revision >= Revision::Fourth;
        for (creation, contract) in outermost.into_iter().chain(inner) {
            let Some(account) = state.get(&contract).filter(|account| account.is_created()) else { continue };
            let new = NewContract { address: contract, account, newcomers: &self.newcomers, state };
            let records = editor.records();
            let heir = match (self.submitter.map(Principal::from), creation) {
                (Some(submitter), Some(creation)) => {
                    self.inherits(editor, (creation, new), submitter, &managed)?.then_some(submitter)
                }
                (submitter, _) => submitter,
            };
            // A vote may have decided about the address in advance.
            let decided = records.recorded_management(contract)?;
            let manages_itself = self.manages_itself(records, &account.info)?;
            // An EntryPoint's constructor creates a helper that makes any call for anybody. If it managed itself, a rival could freeze it.
            let creator_account =
                creation.and_then(|creation| state.get(&creation.creator)).filter(|creator| creator.is_created());
            let is_helper = creator_account.is_some_and(|creator| self.is_entry_point(&creator.info));
            // CreateX serves everyone, like the predeployed contracts.
            if decided.is_none() && (is_helper || is_fourth && contract == CREATEX) {
                editor.set_management(contract, Management { manager: Principal::NONE, is_pinned: false });
                continue;
            }
            if manages_itself {
                continue;
            }
            let role = if self.closes_contracts { new.role(wallet_factories.contains(&contract)) } else { Role::Other };
            let manager = heir.filter(|_| decided.is_none() && role != Role::Wallet);
            if manager.is_some() {
                managed.insert(contract);
            }
            if account.is_selfdestructed() || account.info.is_empty_code_hash() {
                continue;
            }
            let has_rules = decided.is_some_and(|decided| decided.is_pinned) || records.own_table(contract)?.is_some();
            if let Some(manager) = manager {
                self.set_manager(editor, new, manager);
            }
            if self.closes_contracts && !has_rules {
                let decided = decided.map(|decided| decided.manager).filter(|manager| manager.account().is_none());
                new.start(editor, manager.or(decided), role)?;
            }
        }
        Ok(())
    }

    /// Whether the submitter `manager` has a claim to a contract from CREATE or CREATE2. It manages the new creators in `managed`.
    fn inherits(
        &self,
        editor: &Editor<'_, '_>,
        (creation, new): (&Creation, NewContract<'_>),
        manager: Principal,
        managed: &BTreeSet<Address>,
    ) -> Result<bool, StateError> {
        let records = editor.records();
        Ok(match creation {
            Creation { is_within_bundle: true, .. } => false,
            Creation { claim: Claim::Address, .. } => true,
            Creation { claim: Claim::InitCode { code, sender }, .. } => {
                let parties = (*sender, manager);
                sole_party::is_sole_party(editor, parties, code, new.account, new.state)?
                    && !(self.closes_contracts && sole_party::may_conceal_party(editor, parties, code, new.account)?)
            }
            Creation { creator, claim: Claim::None, is_repeatable, .. } => {
                managed.contains(creator) || !is_repeatable && records.management(*creator)?.manager == manager
            }
        })
    }

    fn set_manager(&self, editor: &mut Editor<'_, '_>, new: NewContract<'_>, manager: Principal) {
        editor.set_management(new.address, Management { manager, is_pinned: false });
        if self.closes_contracts {
            if self.newcomers.get(new.address).is_none_or(|newcomer| newcomer.is_own) {
                editor.set_owner(new.address, manager);
            }
        } else if self.starts_closed {
            let closed = Rules::closed(manager, self.revision).compile_in(self.revision);
            editor.set_table(new.address, Some(&closed.expect("an actor is a valid reader")));
        }
    }

    /// The contracts that have created the code of a smart account in this transaction, whose accounts are in `state`.
    fn wallet_factories(&self, state: &EvmState) -> BTreeSet<Address> {
        if !self.closes_contracts {
            return BTreeSet::new();
        }
        let has_created_account_code = |creation: &&Creation| {
            let created = state.get(&creation.contract).filter(|account| account.is_created());
            created.is_some_and(|account| has_account_code(code_of(account)))
        };
        self.effects.creations.iter().filter(has_created_account_code).map(|creation| creation.creator).collect()
    }

    /// Whether a new contract has rules through its code. A manager could replace them, and read through the contract.
    fn manages_itself(&self, records: Records<'_>, contract: &AccountInfo) -> Result<bool, StateError> {
        // A Safe belongs to its owners, even before members give it the preset.
        if SAFE_CODE_HASHES.contains(&contract.code_hash) || records.code_table(contract.code_hash)?.is_some() {
            return Ok(true);
        }
        Ok(self.is_entry_point(contract))
    }

    /// An EntryPoint belongs to all its accounts, even before members give it the preset.
    fn is_entry_point(&self, contract: &AccountInfo) -> bool {
        let code = contract.code.as_ref().map(Bytecode::original_byte_slice).unwrap_or_default();
        self.revision >= Revision::Fourth && is_entry_point(code)
    }
}
