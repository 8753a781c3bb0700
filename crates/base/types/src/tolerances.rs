//! How far clocks may differ, for all rules that compare two times.
//!
//! The reference is the *network's time*: the median of the system clocks of the voters' machines. Each node follows it, so the
//! clock of one machine decides nothing. A lying leader can still choose any block time that the voters accept. Block times never
//! decrease, so a time that is ahead also binds the next leaders. Every rule that compares a block's time with another clock must
//! therefore tolerate what the voters tolerate. The assertions at the end state these relations.
//!
//! Nodes apply the tolerances for signatures, logins and leases when they check blocks. Other values would need a new protocol.

use std::time::Duration;

use crate::limits::RETRY_TIME_MAX;

/// How far a node's time may be from the network's before the node corrects it. Messages take time, and real-time clocks show
/// whole seconds.
pub const NODE_CLOCK_ERROR_MAX: Duration = Duration::from_secs(2);

/// How often a node tells its peers the time of its machine.
pub const CLOCK_COMPARISON_INTERVAL: Duration = Duration::from_secs(10);

/// How far the clock of a client that signs may be from the network's time. The leader's own error uses up the rest of what a
/// signature may be ahead.
pub const CLIENT_CLOCK_ERROR_MAX: Duration = SIGNATURE_AHEAD_MAX.saturating_sub(NODE_CLOCK_ERROR_MAX);

/// How far a block may advance the time beyond that of a node that stores it. It is generous, because a leader must work even if
/// the nodes are too few to find the network's time.
pub const BLOCK_TIME_AHEAD_MAX: Duration = Duration::from_secs(60);

/// How far a block may advance the time beyond that of a voter that co-signs it, from protocol 7 on: the errors of two correct
/// nodes, and a second to spare.
pub const COSIGNED_TIME_AHEAD_MAX: Duration = Duration::from_secs(2 * NODE_CLOCK_ERROR_MAX.as_secs() + 1);

/// How far the time of a new block may be behind that of a voter that co-signs it. Otherwise, a leader could keep deadlines from
/// passing. It includes the time for execution and replication. An old time ends with the leader's turn, so it binds no other leader.
pub const BLOCK_TIME_BEHIND_MAX: Duration = Duration::from_secs(60);

/// How far the time of a signature may be ahead of its block's.
pub const SIGNATURE_AHEAD_MAX: Duration = Duration::from_secs(10);

/// How long after its signature a request may be ordered. The client's clock may lag by what the request does not spend waiting.
pub const SIGNATURE_AGE_MAX: Duration = Duration::from_secs(19);

/// The longest life of a login or a signed query: a day, and five minutes for a wallet whose clock is ahead of the block's time.
pub const LOGIN_SECONDS_MAX: u64 = DAY_SECONDS + 300;

/// By how much the clocks of an identity provider and a gateway may differ. Each may be as wrong as a node's.
pub const PROVIDER_CLOCK_SKEW_MAX: Duration = Duration::from_secs(2 * NODE_CLOCK_ERROR_MAX.as_secs() + 1);

/// The shortest lease, in seconds. A node has a quarter of it to restart and respond, and an election alone may take three seconds.
pub const LEASE_SECONDS_MIN: u64 = 12;

/// How far the time of a certified block can be ahead of the network's, if the leader lies and the voters' clocks are fast.
pub const CERTIFIED_TIME_AHEAD: Duration = COSIGNED_TIME_AHEAD_MAX.saturating_add(NODE_CLOCK_ERROR_MAX);

/// How far it can be behind.
pub const CERTIFIED_TIME_BEHIND: Duration = BLOCK_TIME_BEHIND_MAX.saturating_add(NODE_CLOCK_ERROR_MAX);

/// The age at which nodes forget a request ID. Ages are differences of block times within a view, so they compare no two clocks.
pub const REQUEST_ID_MEMORY: Duration = Duration::from_secs(60);

/// The most by which IDs age from one block to the next. Two such steps and the retries fit into [`REQUEST_ID_MEMORY`], so a
/// leader's clock may jump forward twice within it. With longer gaps between blocks, IDs age more slowly than real
/// time, but then there are few of them.
pub const AGEING_STEP_MAX: Duration = Duration::from_secs(5);

/// The lifetime in the [expiry](crate::Expiry) of a request that was never sent before.
pub const NEW_REQUEST_LIFETIME: Duration = REQUEST_ID_MEMORY;

/// The lifetime of a request whose first attempt may have run already: what remains of the memory of its ID after the last retry.
/// A lifetime begins with the block after the transaction in the expiry, which may be one step younger.
pub const POSSIBLE_RETRY_LIFETIME: Duration =
    REQUEST_ID_MEMORY.saturating_sub(RETRY_TIME_MAX).saturating_sub(AGEING_STEP_MAX);

const DAY_SECONDS: u64 = 86_400;

const _: () = {
    let between_nodes = 2 * NODE_CLOCK_ERROR_MAX.as_secs();
    let client = CLIENT_CLOCK_ERROR_MAX.as_secs();
    let ahead = CERTIFIED_TIME_AHEAD.as_secs();
    let behind = CERTIFIED_TIME_BEHIND.as_secs();

    assert!(between_nodes < COSIGNED_TIME_AHEAD_MAX.as_secs(), "voters sign the blocks of the fastest correct leader");
    assert!(between_nodes < BLOCK_TIME_BEHIND_MAX.as_secs(), "voters sign the blocks of the slowest correct leader");
    assert!(
        ahead + NODE_CLOCK_ERROR_MAX.as_secs() <= BLOCK_TIME_AHEAD_MAX.as_secs(),
        "the slowest correct node stores every certified block"
    );
    assert!(
        ahead + client < SIGNATURE_AGE_MAX.as_secs(),
        "no time that a liar gets certified makes the signature of a slow client expire"
    );
    assert!(
        DAY_SECONDS + client + behind <= LOGIN_SECONDS_MAX,
        "a fast wallet can log in for a day, whatever time a liar gets certified"
    );
    assert!(
        ahead < LEASE_SECONDS_MIN - LEASE_SECONDS_MIN / 4,
        "no time that a liar gets certified makes a new lease due for its challenge"
    );
    assert!(NEW_REQUEST_LIFETIME.as_secs() <= REQUEST_ID_MEMORY.as_secs(), "a request expires before its ID");
    assert!(NEW_REQUEST_LIFETIME.as_secs() <= u8::MAX as u64, "an expiry has one byte for the lifetime");
    assert!(
        RETRY_TIME_MAX.as_secs() + 2 * AGEING_STEP_MAX.as_secs() < NEW_REQUEST_LIFETIME.as_secs(),
        "the last retry is current, even if the leader's clock jumps forward twice"
    );
    assert!(
        2 * AGEING_STEP_MAX.as_secs() < POSSIBLE_RETRY_LIFETIME.as_secs(),
        "two such jumps end no request that has the shorter lifetime either"
    );
};
