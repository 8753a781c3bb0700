//! What a contract is from its creation until it gets rules, from revision 5 on.
//!
//! | contract | calls | events |
//! |---|---|---|
//! | an organisation manages it | only that organisation's | only for that organisation |
//! | no organisation manages it | all, except views | for the accounts in their topics |
//!
//! The second kind has no manager that could open it. If it refused transactions, money that was paid to its address would be frozen.
//! Nodes know no ABI, so `execution::views` recognises a view by what it does. The table in `presets/hidden_views.json` decides the
//! functions that standards define: it opens what wallets need, and shows each holder its own balance.

use synod_types::{Digest, encode_variants};

use super::document::Rules;
use super::table::{Place, Rule};

/// How a contract has started. The state keeps this until the contract's table is replaced or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Closed = 0,
    /// It takes the transactions that its table does not admit, but answers no such view.
    HiddenViews = 1,
    /// The same for code that creates contracts. A sender reads the events of its transaction, which name the new contract.
    HiddenViewsOfFactory = 2,
}

/// What a factory has decided for the contracts that it creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Offspring {
    /// They get no table.
    Public,
    /// Those that hide their views get this table. It only admits further callers and readers.
    Table(Digest),
}

encode_variants! { Start { Closed, HiddenViews, HiddenViewsOfFactory } }

encode_variants! {
    Offspring {
        0 => Public,
        1 => Table(table),
    }
}

impl Start {
    /// Whether the contract takes every transaction.
    pub(crate) const fn hides_only_views(self) -> bool {
        !matches!(self, Self::Closed)
    }

    /// The rule of an event, given the one that the contract's table has `listed`.
    pub(crate) fn event_rule(self, listed: Option<Rule>) -> Option<Rule> {
        if !self.hides_only_views() {
            return listed;
        }
        let mut rule = listed.unwrap_or_default();
        rule.parties.extend((1..=3).map(Place::Topic));
        // Other senders read only what names them. Otherwise, a rival could release a vesting contract, and read the amount.
        rule.admits_sender |= self == Self::HiddenViewsOfFactory;
        Some(rule)
    }
}

/// The rules of the contracts that hide only their views. Validators compile them again, so they change only with a revision.
pub(crate) fn rules_for_hidden_views() -> Rules {
    serde_json::from_str(include_str!("presets/hidden_views.json")).expect("each instance of revision 5 reads them")
}
