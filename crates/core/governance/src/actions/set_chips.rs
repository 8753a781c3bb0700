//! Restricts a platform to chips whose place the members know. The owner of a processor may extract its keys.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::{ChipList, Tee};
use crate::tables::{CHIPS, Read};

/// Replaces the list of a platform's chips. Nodes on other chips leave the node list.
pub type SetChips = ChipList;

impl SetChips {
    fn entry(&self) -> Option<&Self> {
        (!self.ids.is_empty()).then_some(self)
    }
}

impl ActionHandler for SetChips {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if self.platform == Tee::Software {
            reasons.push(Reason::PlatformWithoutChips);
        } else if CHIPS.get(context.tables.0, &(self.platform as u8))?.as_ref() == self.entry() {
            reasons.push(Reason::NothingChanges);
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        CHIPS.set(tx, &(self.platform as u8), self.entry());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        match self.ids.len() {
            0 => format!("allow any chip on {}", self.platform),
            count => format!("allow only the listed chips ({count}) on {}", self.platform),
        }
    }
}
