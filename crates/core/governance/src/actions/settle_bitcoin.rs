//! Settles a debt of the vault for bitcoin, or spends from its reserve.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind, CUSTODY_ADAPTER};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::bounded::Name;
use crate::format::macros::{record, tagged};
use crate::tables::{Read, SETTLEMENTS, Tables};

record! {
    /// Orders the adapter `bitcoin` to settle a debt. Governance only numbers such orders, and the adapter checks them.
    ///
    /// It moves money, so the policy of `approve_code` must accept it too.
    pub struct SettleBitcoin {
        /// The debt's ID in `synod bitcoin debts`, or `reserve`.
        pub debt: Name,
        /// The whole debt, or the part of the reserve, in satoshis.
        pub amount: u64,
        /// What happens to it.
        pub remedy: Remedy,
        /// The Ethereum account of a credit, by default the debt's own; or the Bitcoin address of a payment.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub to: Option<Name>,
    }
}

tagged! {
    /// How members end a debt.
    #[derive(Copy)]
    pub enum Remedy {
        /// The network mints tokens.
        0 => Credit,
        /// The debt was settled in another way, so its coins go to the reserve.
        1 => Close,
        /// The vault pays bitcoin.
        2 => Pay,
    }
}

impl ActionHandler for SettleBitcoin {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if !context.tables.has_adapter(CUSTODY_ADAPTER)? {
            reasons.push(Reason::NoSuchAdapter { name: Name::new(CUSTODY_ADAPTER).expect("it is a name") });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let last = SETTLEMENTS.range_back(tx, ..).next().transpose()?;
        SETTLEMENTS.put(tx, &last.map_or(0, |(number, _)| number + 1), self);
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let verb = match self.remedy {
            Remedy::Credit => "credit",
            Remedy::Close => "close without payment",
            Remedy::Pay => "pay",
        };
        let recipient = self.to.as_ref().map(|to| format!(" to {:?}", to.as_str())).unwrap_or_default();
        format!("{verb} {} satoshis of {:?}{recipient}", self.amount, self.debt.as_str())
    }
}

impl Tables<'_> {
    /// The order for the vault with this number. The first one has number 0.
    pub fn settlement(&self, number: u64) -> Read<Option<SettleBitcoin>> {
        SETTLEMENTS.get(self.0, &number)
    }
}
