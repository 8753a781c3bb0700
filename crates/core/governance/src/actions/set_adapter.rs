//! Changes an adapter's settings, or adds an adapter.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::AdapterEntry;
use crate::limits::ADAPTERS_MAX;
use crate::proposals::standing::Subject;
use crate::protocol::Feature;
use crate::tables::{ADAPTERS, Read, Tables};

/// Changes the settings of an adapter. From protocol 6 on, it adds an adapter that the network lacks.
///
/// Governance does not parse settings. Nodes ask the adapter before they order a proposal, and give it the settings after the
/// decision. An audit therefore needs no adapter code.
pub type SetAdapter = AdapterEntry;

impl ActionHandler for SetAdapter {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let adapters = context.tables.adapters()?;
        match adapters.iter().find(|adapter| adapter.name == self.name) {
            None => reasons.extend(self.reason_against_addition(context.tables, adapters.len())?),
            Some(known) if known == self => reasons.push(Reason::NothingChanges),
            Some(_) => {}
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let adapters = Tables(tx).adapters()?;
        let place = adapters.iter().position(|adapter| adapter.name == self.name).unwrap_or(adapters.len());
        ADAPTERS.put(tx, &u8::try_from(place).expect("adapters' ids are bytes"), self);
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let digest = synod_crypto::sha256(&[&self.settings]);
        format!("set adapter {:?}: {} bytes, SHA-256 {digest}", self.name.as_str(), self.settings.len())
    }

    fn subject(&self, _tables: Tables<'_>) -> Read<Subject> {
        Ok(Subject { name: Some(self.name.clone()), ..Subject::default() })
    }
}

impl SetAdapter {
    /// Why a network with `count` adapters cannot add this one.
    fn reason_against_addition(&self, tables: Tables<'_>, count: usize) -> Read<Option<Reason>> {
        if !tables.has(Feature::AddedAdapters)? {
            return Ok(Some(Reason::NoSuchAdapter { name: self.name.clone() }));
        }
        if count >= ADAPTERS_MAX {
            return Ok(Some(Reason::TooManyEntries { what: "adapters" }));
        }
        if self.name.as_str() == CUSTODY_ADAPTER && !tables.mode()?.allows_custody() {
            return Ok(Some(Reason::CustodyNeedsCosigning));
        }
        Ok(None)
    }
}

/// The adapter that holds bitcoin.
pub const CUSTODY_ADAPTER: &str = "bitcoin";
