//! The operations of the manual, as data.

use std::fmt;
use std::str::FromStr;

use crate::dice::Dice;

/// One step of a lifetime. It names no node or organisation, so it keeps a meaning when earlier steps are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// What members and operators do.
    pub kind: Kind,
    /// Selects among the nodes or organisations that exist by then. With 0, it is the oldest.
    pub pick: usize,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident $name:literal $weight:literal $vault_weight:literal,)*) => {
        /// The kinds of operations.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind {
            $($(#[$doc])* $kind,)*
        }

        /// Each kind with its name, and how often it is drawn without and with a vault.
        const KINDS: &[(Kind, &str, [usize; 2])] = &[$((Kind::$kind, $name, [$weight, $vault_weight]),)*];
    };
}

kinds! {
    /// Add a voter.
    AddNode "add-node" 2 3,
    /// Add a node that only validates.
    AddValidator "add-validator" 1 1,
    /// Propose so many nodes of new organisations that a restart would need one of them, although they have not joined.
    AdmitTooMany "admit-too-many" 3 2,
    /// Remove a node.
    RemoveNode "remove-node" 2 2,
    /// Add a node for an organisation, and remove its old one as soon as the new one follows.
    ReplaceMachine "replace-machine" 5 3,
    /// Lose a node with its disk. Members remove it, and add another.
    LoseDisk "lose-disk" 2 2,
    /// Damage a node's files, and restart it.
    DamageDisk "damage-disk" 2 1,
    /// Give a node a new key.
    RenewNodeKey "renew-node-key" 2 2,
    /// Stop a node for longer than its lease, if it has one.
    Maintenance "maintenance" 2 2,
    /// Cut the power of all nodes.
    RestartAll "restart-all" 2 1,
    /// Admit a member with a share key.
    AddMember "add-member" 2 1,
    /// Remove a member with its nodes.
    RemoveMember "remove-member" 1 1,
    /// Give a member or a participant a new key.
    ReplaceActorKey "replace-actor-key" 2 1,
    /// Give the service a new key.
    RotateService "rotate-service" 1 1,
    /// Switch co-signatures on, or off.
    ToggleCosigning "toggle-cosigning" 1 0,
    /// Switch signed requests on, or off.
    ToggleSignedRequests "toggle-signed-requests" 1 1,
    /// Switch leases on, or off.
    ToggleLeases "toggle-leases" 2 1,
    /// Raise the protocol number to the latest one.
    RaiseProtocol "raise-protocol" 2 0,
    /// Add an adapter that the network lacks.
    AddAdapter "add-adapter" 2 0,
    /// Copy the ledger.
    Backup "backup" 2 2,
    /// Lose all nodes and one share key, continue the last backup, and add nodes again.
    Recover "recover" 1 1,
    /// Remove two nodes by one vote.
    RemoveTwoNodes "remove-two-nodes" 0 1,
    /// Pay bitcoin to a customer's address.
    Deposit "deposit" 0 6,
    /// Withdraw a part of a customer's bitcoin.
    Withdraw "withdraw" 0 4,
    /// Mine some blocks, or as many as the vault needs to come to rest.
    Mine "mine" 0 5,
    /// Undo up to five blocks.
    Reorganise "reorganise" 0 3,
    /// Let fees rise under a batch of withdrawals.
    FeeSpike "fee-spike" 0 2,
    /// Pause the token, or end its pause.
    ToggleToken "toggle-token" 0 2,
    /// Have the nodes generate a new key for the vault.
    ReplaceVaultKey "replace-vault-key" 0 1,
    /// Credit or pay all debts, withdraw from the reserve, and copy the ledger.
    SettleDebts "settle-debts" 0 1,
    /// Give a node an archive, and write until it can move a file there.
    Archive "archive" 1 1,
    /// Set a retention period, and write until all nodes have deleted a new record. Or remove the period.
    ToggleRetention "toggle-retention" 2 1,
}

impl Kind {
    /// All kinds.
    pub fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(|(kind, ..)| *kind)
    }

    /// How often it is drawn.
    pub const fn weight(self, has_vault: bool) -> usize {
        KINDS[self as usize].2[has_vault as usize]
    }

    /// Whether only a network with a vault can carry it out.
    pub const fn needs_vault(self) -> bool {
        self.weight(false) == 0 && !matches!(self, Self::RemoveTwoNodes)
    }

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        KINDS[self as usize].1
    }
}

impl Operation {
    /// A random operation. Half of them pick the oldest node or organisation, so that most lifetimes outlast all founders.
    pub(crate) fn draw(dice: &Dice, has_vault: bool) -> Self {
        let weighted: Vec<_> = Kind::all().flat_map(|kind| std::iter::repeat_n(kind, kind.weight(has_vault))).collect();
        let kind = dice.pick(&weighted);
        let pick = if dice.below(2) == 0 { 0 } else { dice.below(7) };
        Self { kind, pick }
    }

    /// The item that this operation selects; `None` if there is none.
    pub fn select<T: Copy>(self, items: &[T]) -> Option<T> {
        items.get(self.pick.checked_rem(items.len())?).copied()
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind.name(), self.pick)
    }
}

impl FromStr for Operation {
    type Err = String;

    /// Reads `NAME` or `NAME:PICK`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, pick) = text.split_once(':').unwrap_or((text, "0"));
        let Some(kind) = Kind::all().find(|kind| kind.name() == name) else {
            let names: Vec<_> = Kind::all().map(Kind::name).collect();
            return Err(format!("there is no operation {name:?}; the operations are {}", names.join(", ")));
        };
        let pick = pick.parse().map_err(|_| format!("{pick:?} after {name} is not a number"))?;
        Ok(Self { kind, pick })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_read_as_they_are_printed() {
        for (pick, kind) in Kind::all().enumerate() {
            let operation = Operation { kind, pick };
            assert_eq!(operation.to_string().parse(), Ok(operation));
        }
        assert!("add-nodes".parse::<Operation>().unwrap_err().contains("add-node, "));
    }
}
