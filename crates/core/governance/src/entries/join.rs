//! How far a node has come since it got its slot or its key.

use crate::format::macros::{record, tagged};

record! {
    /// A join that is not complete.
    #[derive(Copy)]
    pub struct Join {
        /// The transaction that has listed the node's key.
        pub since: u64,
        /// What the node has reported since.
        pub stage: JoinStage,
    }
}

tagged! {
    /// What a node has of the ledger. Its reports only ever lead to a later stage.
    #[derive(Copy)]
    pub enum JoinStage {
        /// It has nothing yet, so its removal loses nothing.
        0 => Admitted,
        /// It may have a ledger or an empty disk, as after a new key. Nothing relies on it, but its removal can be a loss.
        1 => Unconfirmed,
        /// It follows the log, and can open its owner's share. It still fetches older records.
        2 => Joined,
        /// It also has all older records.
        3 => Complete,
    }
}

impl JoinStage {
    /// The stage of a node that reports its join.
    pub const fn reported(has_records: bool) -> Self {
        if has_records { Self::Complete } else { Self::Joined }
    }
}
