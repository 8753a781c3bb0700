//! The lies that tests can make a node tell.

/// The ways to lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    /// As leader, adds a write to one transaction.
    ForgeWriteSet,
    /// As leader, adds a node without evidence to the writes of one governance transaction.
    ForgeAdmission,
    /// As leader, shows one follower other blocks than the rest.
    Equivocate,
    /// As follower, adds a write to one speculation.
    ForgeSpeculation,
    /// States in its votes that its log is empty.
    DenyAcknowledgement,
}

impl Lie {
    /// The lie with this name, such as `equivocate`.
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "forge-write-set" => Self::ForgeWriteSet,
            "forge-admission" => Self::ForgeAdmission,
            "forge-speculation" => Self::ForgeSpeculation,
            "equivocate" => Self::Equivocate,
            "deny-acknowledgement" => Self::DenyAcknowledgement,
            _ => return None,
        })
    }
}
