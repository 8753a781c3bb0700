//! Decides whether a rule admits the caller of a function, or the reader of an event.

use alloy_primitives::Address;
use synod_types::{ActorId, Digest};

use super::records::Records;
use super::table::{Principal, Rule, Words};
use crate::error::StateError;

/// Who calls or reads, and what the decisions about it have depended on.
pub(crate) struct Caller {
    account: Option<Address>,
    /// Whether the decision may depend on the accounts that have named `account` as their reader, which are hidden.
    is_proven: bool,
    organisation: Option<ActorId>,
    /// Whether the organisation is a regulator. Regulators send no transactions, so this is set only in reads.
    is_regulator: bool,
    /// The time for expiries, in seconds since 1970.
    now: u64,
    /// Whether another account might have got another decision.
    pub(crate) has_used_account: bool,
    /// Whether another time might have led to another decision.
    pub(crate) has_used_time: bool,
    /// The number of principals in the lists that the decisions have read. The lists are public, and no argument decides which are read.
    pub(crate) listed_count: usize,
}

impl Caller {
    /// An account alone. The zero address has no rights: it equals each unset argument, and the sender of each mint.
    pub(crate) fn new(account: Option<Address>, now: u64) -> Self {
        let account = account.filter(|account| !account.is_zero());
        Self {
            account,
            is_proven: true,
            organisation: None,
            is_regulator: false,
            now,
            has_used_account: false,
            has_used_time: false,
            listed_count: 0,
        }
    }

    /// An account that has proven nothing. It has only the rights that the public table gives it.
    pub(crate) fn unproven(account: Address, now: u64) -> Self {
        Self { is_proven: false, ..Self::new(Some(account), now) }
    }

    /// The same account, together with the organisation that asks or submits.
    #[must_use]
    pub(crate) fn of(self, organisation: ActorId, regulators: &[ActorId]) -> Self {
        Self { organisation: Some(organisation), is_regulator: regulators.contains(&organisation), ..self }
    }

    /// Whether the caller may use what `rule` is for. `table` contains the rule, and belongs to `contract`.
    pub(crate) fn is_admitted(
        &mut self,
        records: Records<'_>,
        (contract, table): (Address, Digest),
        rule: &Rule,
        words: Words<'_>,
    ) -> Result<bool, StateError> {
        if rule.admits_everyone {
            return Ok(true);
        }
        let readers = records.readers(table)?.principals;
        self.listed_count += readers.len();
        let is_listed = |principal: Principal| readers.contains(&principal) || rule.principals.contains(&principal);
        let parties = || rule.parties.iter().filter_map(|place| words.account(*place));

        // The organisation comes first, so that its users need no login for what it may read itself.
        if let Some(organisation) = self.organisation.map(Principal::from)
            && (is_listed(organisation)
                || self.regulates(records, contract)?
                || self.is_named_by_any(records, parties(), organisation)?
                || self.stands_in_for_contract(records, contract, organisation)?)
        {
            return Ok(true);
        }
        self.has_used_account = true;
        let Some(account) = self.account else { return Ok(false) };
        // A contract is its own reader: a Safe changes its owners by calling itself.
        if is_listed(account.into()) || account == contract || parties().any(|party| party == account) {
            return Ok(true);
        }
        if !self.is_proven {
            return Ok(false);
        }
        Ok(self.is_named_by_any(records, parties(), account.into())?
            || self.stands_in_for_contract(records, contract, account.into())?)
    }

    /// Whether `contract` has named `reader`, and decides about its own table.
    ///
    /// Under another manager, such a name would be a reader that no table shows, and that neither the manager nor a vote could remove.
    fn stands_in_for_contract(
        &mut self,
        records: Records<'_>,
        contract: Address,
        reader: Principal,
    ) -> Result<bool, StateError> {
        if !self.is_named_by_any(records, [contract], reader)? {
            return Ok(false);
        }
        let management = records.management(contract)?;
        Ok(management.manager == contract.into() && !management.is_pinned)
    }

    /// Whether `holder` has named the caller's organisation or account as its reader. Such names are not transitive.
    pub(crate) fn reads_for(&mut self, records: Records<'_>, holder: Address) -> Result<bool, StateError> {
        if let Some(organisation) = self.organisation
            && self.is_named_by_any(records, [holder], organisation.into())?
        {
            return Ok(true);
        }
        self.has_used_account = true;
        let Some(account) = self.account else { return Ok(false) };
        self.is_named_by_any(records, [holder], account.into())
    }

    /// Whether the caller is a regulator whose scope includes `contract`, and has not expired.
    pub(crate) fn regulates(&mut self, records: Records<'_>, contract: Address) -> Result<bool, StateError> {
        let Some(organisation) = self.organisation.filter(|_| self.is_regulator) else { return Ok(false) };
        let Some(scope) = records.scope(organisation)? else { return Ok(false) };
        self.listed_count += scope.contracts.len();
        Ok(self.now < scope.until && scope.contracts.contains(&contract.into()))
    }

    fn is_named_by_any(
        &mut self,
        records: Records<'_>,
        accounts: impl IntoIterator<Item = Address>,
        reader: Principal,
    ) -> Result<bool, StateError> {
        for account in accounts {
            if let Some(until) = records.named_until(account, reader)? {
                self.has_used_time = true;
                if self.now < until {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
