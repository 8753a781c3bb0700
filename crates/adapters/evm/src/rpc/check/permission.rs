//! Decides whose storage a check may use.

use std::cell::RefCell;
use std::collections::BTreeMap;

use alloy_primitives::Address;
use synod_types::ActorId;

use crate::access_rules::caller::Caller;
use crate::access_rules::records::Options;
use crate::access_rules::table::{Principal, Rule, Words};
use crate::error::StateError;
use crate::rpc::error::RpcError;
use crate::rpc::reader::Reader;
use crate::rpc::viewer::Viewer;

/// The work of one decision, as gas. It is constant, so it does not show which records exist.
const DECISION_GAS: u64 = 10_000;

/// The rights of the actor that asks for a check.
pub(super) struct Permission<'a> {
    reader: &'a Reader<'a>,
    viewers: Vec<Viewer>,
    regulators: Vec<ActorId>,
    decisions: RefCell<BTreeMap<Address, bool>>,
}

impl<'a> Permission<'a> {
    pub(super) fn new(reader: &'a Reader<'a>, options: &Options) -> Result<Self, RpcError> {
        let viewers = reader.viewers()?.collect();
        Ok(Self { reader, viewers, regulators: options.regulators.clone(), decisions: RefCell::default() })
    }

    /// Whether the asker is a reader of `contract`, or could make itself one as its manager. The contract's own checks may still hide
    /// data from it, so a check uses no data of the accounts that it names.
    pub(super) fn may_read(&self, contract: Address) -> Result<bool, StateError> {
        if let Some(decision) = self.decisions.borrow().get(&contract) {
            return Ok(*decision);
        }
        self.reader.spend_gas(DECISION_GAS * self.viewers.len() as u64);
        let mut decision = false;
        for viewer in &self.viewers {
            decision |= viewer.sees_all || self.is_manager(viewer, contract)? || self.is_reader(viewer, contract)?;
        }
        self.decisions.borrow_mut().insert(contract, decision);
        Ok(decision)
    }

    /// Whether the asker could set the rules of `contract`.
    pub(super) fn may_manage(&self, contract: Address) -> Result<bool, StateError> {
        for viewer in &self.viewers {
            if self.is_manager(viewer, contract)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_manager(&self, viewer: &Viewer, contract: Address) -> Result<bool, StateError> {
        let management = self.reader.store.records().management(contract)?;
        let mut principals = viewer.account.map(Principal::from).into_iter().chain([viewer.actor.into()]);
        Ok(!management.is_pinned && principals.any(|principal| management.check_manager(principal).is_ok()))
    }

    fn is_reader(&self, viewer: &Viewer, contract: Address) -> Result<bool, StateError> {
        let Some(table) = self.reader.store.table_of(contract)? else { return Ok(false) };
        let now = self.reader.now.seconds();
        let mut caller = Caller::new(viewer.account, now).of(viewer.actor, &self.regulators);
        // The empty rule admits only readers.
        let no_words = Words { topics: &[], data: &[] };
        caller.is_admitted(self.reader.store.records(), (contract, table), &Rule::default(), no_words)
    }
}
