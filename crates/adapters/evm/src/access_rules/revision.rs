//! The revisions of the adapter that have access rules.

/// The [revision](crate::REVISION) whose access rules an instance follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Revision {
    /// The first one with access rules. An organisation's rights reach each frame whose caller is the sender of the transaction.
    Third,
    /// An organisation's rights end with the direct call. Presets assume no library, rules can accept findings, accounts can end their
    /// logins, and constant gas spares the stipend.
    Fourth,
    /// A new contract is closed until its owner opens it.
    #[default]
    Fifth,
}

impl Revision {
    /// The access rules of the revision with this number; `None` if it has none.
    pub(crate) const fn of(number: u8) -> Option<Self> {
        match number {
            ..3 => None,
            3 => Some(Self::Third),
            4 => Some(Self::Fourth),
            5.. => Some(Self::Fifth),
        }
    }

    /// Whether confidential transactions have [account topics](crate::state::account_topics).
    pub(crate) const fn has_account_topics(self) -> bool {
        !matches!(self, Self::Third)
    }
}
