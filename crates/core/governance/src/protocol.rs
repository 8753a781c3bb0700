//! The protocol number: one switch for all formats and rules that earlier releases do not know.
//!
//! Each new block format, peer message and rule of governance belongs to a number. Below that number, a node behaves on the wire
//! and on disk as the earlier release does. Members raise the number with [`SetProtocol`](crate::SetProtocol), and a leader
//! orders that only if every node knows it. So a network upgrades one node at a time.

/// The protocol of networks whose constitution has no number: that of release 3541c2ab.
pub const FIRST: u32 = 1;

/// Revocation lists and platform certificates with every algorithm that authenticates, revocation lists of sub-CAs, and no
/// registration of a CA whose leaves would all be refused.
pub const CORPORATE_PKI: u32 = 2;

/// The platforms of clouds, rules for firmware, renewal of keys that no platform seals, and share keys where nodes cannot seal.
pub const CLOUDS: u32 = 3;

/// The election timeout and the quorums. Nodes that both know this protocol also use lanes on their link, which changes nothing that is stored.
pub const WIDE_AREA: u32 = 4;

/// Followers take work off the leader: they relay its messages, and execute calls ahead of it. Also replicas, packed blocks,
/// co-signatures and signed requests.
pub const SHARED_WORK: u32 = 5;

/// Revision 3 of the adapter `evm`: access rules, constant gas, and receipts of single events. Also, each privacy group calls
/// public contracts from an address of its own.
pub const ACCESS_RULES: u32 = 6;

/// The rules that let a network outlive its machines, keys and founders. They share their number with [`ACCESS_RULES`].
pub const LIFETIMES: u32 = 6;

/// Digests of private data depend on a secret, so that a receipt confirms no guess. Also revision 4 of the adapter `evm`.
pub const SALTED_DIGESTS: u32 = 7;

/// Co-signers refuse to restart a node whose share the vault needs, whatever its platform claims about sealing.
pub const CAUTIOUS_LEASES: u32 = 7;

/// Voters co-sign no block whose time is so far ahead that signatures would look expired.
pub const CLOSE_TIMES: u32 = 7;

/// Forwarded requests have an expiry, which the leader checks. It shares its number with [`SALTED_DIGESTS`].
pub const REQUEST_EXPIRY: u32 = 7;

/// The options of sources: the lifetime of idempotency keys, a content type and plain headers. Also more forms of decimals.
pub const SOURCE_OPTIONS: u32 = 7;

/// The highest protocol that this program knows. New networks begin with it.
pub const LATEST: u32 = SALTED_DIGESTS;
