//! Gives a new contract the table with which it [starts](crate::access_rules::start).

use alloy_primitives::Address;
use revm::state::{Account, EvmState};

use crate::access_rules::entry_point::has_account_code;
use crate::access_rules::newcomers::{self, Newcomers};
use crate::access_rules::records::Editor;
use crate::access_rules::revision::Revision;
use crate::access_rules::start::{Offspring, Start, rules_for_hidden_views};
use crate::access_rules::table::{Principal, Table};
use crate::access_rules::{Rules, SAFE_HELPER_CODE_HASHES};
use crate::error::StateError;
use crate::formats::opcodes::can_create;

/// A contract that a transaction has created.
#[derive(Clone, Copy)]
pub(super) struct NewContract<'a> {
    pub(super) address: Address,
    pub(super) account: &'a Account,
    /// What the run has noted. A constructor that makes no call leaves nothing.
    pub(super) newcomers: &'a Newcomers,
    /// The accounts of the transaction.
    pub(super) state: &'a EvmState,
}

/// What decides the table of a new contract, apart from its manager and its factory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A smart account or a Safe, also behind a proxy. Neither its deployer nor its factory decides about it.
    Wallet,
    /// It contains the code of a smart account, or has created it. Were it closed, a wallet that is funded in advance could not be deployed.
    WalletFactory,
    Other,
}

impl NewContract<'_> {
    /// Its role. `has_created_account` says whether it has created the code of a smart account.
    pub(super) fn role(self, has_created_account: bool) -> Role {
        if self.newcomers.is_wallet(self.state, self.address) {
            Role::Wallet
        } else if has_created_account || self.codes().any(has_account_code) {
            Role::WalletFactory
        } else {
            Role::Other
        }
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
        let offspring = self.newcomers.offspring(editor.records(), self.state, self.address)?;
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
            (Some(manager), _) => {
                (editor.store_table(&compile(&Rules::closed(manager, Revision::Fifth))), Start::Closed)
            }
            (None, Some(Offspring::Table(table))) => (table, hidden_views),
            (None, None) => (editor.records().hidden_views_table()?, hidden_views),
        };
        editor.set_first_table(self.address, table, start);
        Ok(())
    }

    fn codes(&self) -> impl Iterator<Item = &[u8]> {
        newcomers::codes(self.state, self.address).map(|(_, code)| code)
    }
}

fn compile(rules: &Rules) -> Table {
    rules.compile_in(Revision::Fifth).expect("the entries are fixed, and an actor is a valid reader")
}
