//! The reads of the adapter.

use synod_types::{Time, encode_variants};

pub enum Query {
    Status(Time),
    Deposits { now: Time, before: u64 },
    Withdrawals { before: u64 },
    Watched { from: u32 },
    Debts,
    Settlements { before: u64 },
}

encode_variants! {
    Query {
        0 => Status(now),
        1 => Deposits { now, before },
        2 => Withdrawals { before },
        3 => Watched { from },
        4 => Debts,
        5 => Settlements { before },
    }
}
