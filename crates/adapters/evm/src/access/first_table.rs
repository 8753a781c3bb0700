//! Gives a new contract the table with which it [starts](crate::access_rules::start).

use alloy_primitives::Address;
use revm::state::{Account, EvmState};

use super::sole_party::code_of;
use crate::access_rules::entry_point::has_account_code;
use crate::access_rules::newcomers::Newcomer;
use crate::access_rules::records::Editor;
use crate::access_rules::revision::Revision;
use crate::access_rules::start::{Offspring, Start, rules_for_hidden_views};
use crate::access_rules::table::{Principal, Table};
use crate::access_rules::{Rules, SAFE_CODE_HASHES, SAFE_HELPER_CODE_HASHES};
use crate::error::StateError;
use crate::formats::opcodes::can_create;
use crate::formats::proxy_slots::IMPLEMENTATION_SLOT;

/// A contract that a transaction has created.
#[derive(Clone, Copy)]
pub(super) struct NewContract<'a> {
    pub(super) address: Address,
    pub(super) account: &'a Account,
    /// What the run has noted. A constructor that makes no call leaves nothing.
    pub(super) newcomer: Option<&'a Newcomer>,
    /// The accounts of the transaction.
    pub(super) state: &'a EvmState,
}

/// What decides the table of a new contract, apart from its manager and its factory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A smart account or a Safe, also behind a proxy. Neither its deployer nor its factory decides about it.
    Wallet,
    /// It has created the code of a smart account. Were it closed, a wallet that is funded in advance could not be deployed.
    WalletFactory,
    Other,
}

impl NewContract<'_> {
    /// Whether it is a [wallet](Role::Wallet).
    pub(super) fn is_wallet(self) -> bool {
        let delegate = self.newcomer.and_then(|newcomer| newcomer.delegate.as_ref());
        let runs_wallet = delegate.is_some_and(|(hash, code)| SAFE_CODE_HASHES.contains(hash) || has_account_code(code));
        runs_wallet || self.codes().any(has_account_code)
    }

    /// Writes its table. `manager` is the organisation that manages it.
    pub(super) fn start(
        self,
        editor: &mut Editor<'_, '_>,
        manager: Option<Principal>,
        role: Role,
    ) -> Result<(), StateError> {
        // Safes of all organisations call these, and they keep no secrets.
        if SAFE_HELPER_CODE_HASHES.contains(&self.account.info.code_hash) {
            return Ok(());
        }
        let is_factory = role != Role::Wallet && self.codes().any(can_create);
        let offspring = match self.newcomer.and_then(|newcomer| newcomer.creator) {
            Some(creator) if role != Role::Wallet => editor.records().offspring(creator)?,
            _ => None,
        };
        let hidden_views = if is_factory { Start::HiddenViewsOfFactory } else { Start::HiddenViews };
        let (table, start) = match (manager, offspring) {
            (_, Some(Offspring::Public)) => {
                if is_factory {
                    editor.make_offspring_public(self.address);
                }
                return Ok(());
            }
            (Some(manager), _) if role == Role::WalletFactory && is_factory => {
                let rules = Rules { readers: vec![manager.to_string()], ..rules_for_hidden_views() };
                (editor.store_table(&compile(&rules)), hidden_views)
            }
            (Some(manager), _) => (editor.store_table(&compile(&Rules::closed(manager, Revision::Fifth))), Start::Closed),
            (None, Some(Offspring::Table(table))) => (table, hidden_views),
            (None, None) => (editor.records().hidden_views_table()?, hidden_views),
        };
        editor.set_first_table(self.address, table, start);
        Ok(())
    }

    /// Its own code, and that of its implementation (ERC-1967). A proxy loads that code when it checks that there is any.
    fn codes(&self) -> impl Iterator<Item = &[u8]> {
        let slot = self.account.storage.get(&IMPLEMENTATION_SLOT);
        let implementation = slot.and_then(|word| self.state.get(&Address::from_word(word.present_value.into())));
        [self.account].into_iter().chain(implementation).map(code_of)
    }
}

fn compile(rules: &Rules) -> Table {
    rules.compile_in(Revision::Fifth).expect("the entries are fixed, and an actor is a valid reader")
}
