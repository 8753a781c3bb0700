//! The limits of governance, each with its reason.

/// The longest name of an actor, a node, an adapter or a product, in bytes: room for a legal name.
pub const NAME_BYTES_MAX: usize = 256;

/// The longest note of a proposal, in bytes: a page of reasons.
pub const NOTE_BYTES_MAX: usize = 8 << 10;

/// The largest certificate, in bytes: an RSA-4096 certificate with a page of extensions fits.
pub const CERTIFICATE_BYTES_MAX: usize = 16 << 10;

/// The largest public key (SubjectPublicKeyInfo), in bytes: RSA-8192 fits.
pub const PUBLIC_KEY_BYTES_MAX: usize = 2 << 10;

/// The size of a SubjectPublicKeyInfo with an uncompressed point of P-256.
pub(crate) const P256_SPKI_SIZE: usize = 91;

/// The largest certificate revocation list, in bytes: some 6,000 revoked leaves. It is read whenever a leaf is checked.
pub const CRL_BYTES_MAX: usize = 256 << 10;

/// The most sub-CAs of one actor with a revocation list: its departments, with some generations of their keys.
pub const SUB_CA_CRLS_MAX: usize = 64;

/// The most bytes in these lists together: every node keeps them in memory.
pub const SUB_CA_CRL_BYTES_MAX: usize = 4 * CRL_BYTES_MAX;

/// The most certificates that a signer presents: leaf, three of the organisation's own, and the actor's.
pub const CHAIN_CERTIFICATES_MAX: usize = 5;

/// The most members and participants together: ballots are counted one by one at each decision.
pub const ACTORS_MAX: usize = 1_000;

/// How many days before the expiry of a certificate members and operators are warned: time for the organisation to
/// renew it, and for a vote.
pub const RENEWAL_NOTICE_DAYS: u64 = 90;

/// The most adapters: their ids are a byte, and each has a worker's maps.
pub const ADAPTERS_MAX: usize = 64;

/// The largest settings of an adapter, in bytes: an Ethereum genesis allocation of some thousand accounts.
pub const ADAPTER_SETTINGS_BYTES_MAX: usize = 1 << 20;

/// The most actions of one proposal: ten nodes of ten organisations at once.
pub const ACTIONS_MAX: usize = 100;

/// The largest proposal, in bytes: two adapters' settings, or a hundred certificates.
pub const PROPOSAL_BYTES_MAX: usize = 2 << 20;

/// The most members who approve a recovery.
pub const APPROVALS_MAX: usize = ACTORS_MAX;

/// The largest signed statement, in bytes: the largest proposal and the largest chain.
pub const STATEMENT_BYTES_MAX: usize = PROPOSAL_BYTES_MAX + SIGNED_BALLOT_BYTES_MAX;

/// The largest signed ballot, in bytes: the largest chain, and a few hundred bytes.
pub const SIGNED_BALLOT_BYTES_MAX: usize = 128 << 10;

/// The most proposals of members open at once: an organisation with a thousand pending votes has room for more.
pub const PROPOSALS_OPEN_MAX: u32 = 4_096;

/// The most proposals that one member may have open at once, so that one member cannot use up the quota of all.
pub const PROPOSALS_OPEN_PER_ACTOR_MAX: u32 = 1_024;

/// The most open proposals of all participants together, separate from the members' quota, so that members can always
/// govern.
pub const PROPOSALS_OPEN_OF_PARTICIPANTS_MAX: u32 = 1_024;

/// The most proposals that one participant may have open at once: its own nodes, several times over.
pub const PROPOSALS_OPEN_PER_PARTICIPANT_MAX: u32 = 32;

/// The most bytes that one member's open proposals may take: eight of the largest, or a thousand of some pages.
pub const PROPOSALS_OPEN_BYTES_PER_ACTOR_MAX: usize = 8 * PROPOSAL_BYTES_MAX;

/// The most bytes that all members' open proposals may take: the quotas of sixteen members.
pub const PROPOSALS_OPEN_BYTES_MAX: usize = 16 * PROPOSALS_OPEN_BYTES_PER_ACTOR_MAX;

/// The most bytes that one participant's open proposals may take: two of the largest.
pub const PROPOSALS_OPEN_BYTES_PER_PARTICIPANT_MAX: usize = 2 * PROPOSAL_BYTES_MAX;

/// The most bytes that all participants' open proposals may take, apart from members': the quotas of sixteen participants.
pub const PROPOSALS_OPEN_BYTES_OF_PARTICIPANTS_MAX: usize = 16 * PROPOSALS_OPEN_BYTES_PER_PARTICIPANT_MAX;

/// Up to this size, in bytes, a proposal needs no part of the bytes that all share: members can remove an actor or change
/// a policy although others' large proposals take everything. Their number bounds these.
pub const PROPOSAL_BYTES_SMALL: usize = 32 << 10;

/// The most proposals of one participant on one day of ledger time: something stays in memory of each.
pub const PROPOSALS_A_DAY_MAX: u32 = 100;

/// The most expired and abandoned proposals that one transaction closes: what is left is closed by the next.
pub const EXPIRED_PER_TRANSACTION_MAX: usize = 64;

/// The maximum nesting of policies and conditions: deeper ones are unreadable.
pub const DEPTH_MAX: usize = 6;

/// The most parts of one policy or condition, counted over all its levels.
pub const PARTS_MAX: usize = 64;

/// The most standing rules of one member: each is evaluated for every new proposal.
pub const STANDING_RULES_MAX: usize = 16;

/// The most parts of conditions that are evaluated for one member's rules on one proposal, over all its actions: a rule
/// of some ten parts on the largest proposal, and far less than an election timeout for all members together.
pub const RULE_STEPS_MAX: usize = 4_096;

/// The most approved and denied measurements: builds of some years.
pub const CODE_ENTRIES_MAX: usize = 1_000;

/// The most sources. Each may take 160 KiB of the constitution.
pub const SOURCES_MAX: usize = 64;

/// The most paths, askers or actors of a source.
pub const SOURCE_RULES_MAX: usize = 64;

/// The most roots of a source: those of its present authorities, and of the next.
pub const SOURCE_ROOTS_MAX: usize = 8;

/// The highest rate of a source, per node. Each request costs a TLS handshake.
pub const SOURCE_REQUESTS_PER_MINUTE_MAX: u32 = 6_000;

/// The most plain headers of a source: versions, accounts and the like.
pub const SOURCE_HEADERS_MAX: usize = 16;

/// The shortest lifetime of idempotency keys that members can state, in seconds. Half of it must outlast an election.
pub const IDEMPOTENCY_KEY_SECONDS_MIN: u32 = 10;

/// The longest lifetime of idempotency keys that members can state, in seconds. This catches a lifetime that was given in
/// milliseconds by mistake.
pub const IDEMPOTENCY_KEY_SECONDS_MAX: u32 = 31 * 86_400;

/// The most secrets of a source: a certificate, OAuth, and some headers.
pub const SOURCE_SECRETS_MAX: usize = 8;

/// The most bytes in all secrets of a source: an RSA key with its certificates, and a long JSON Web Token.
pub const CREDENTIAL_BYTES_MAX: usize = 16 << 10;

/// The most approved firmware ids: four for each node. Every recovery record repeats them.
pub const FIRMWARE_ENTRIES_MAX: usize = 256;

/// The most listed chips of one platform: four for each node. Every recovery record repeats them.
pub const CHIPS_MAX: usize = 256;

/// The most rules for signed releases: a few products of a few publishers.
pub const RELEASE_RULES_MAX: usize = 64;

/// The most auditors at once: each can read a part of the ledger.
pub const AUDITORS_MAX: usize = 100;

/// The longest measurement, in bytes: SHA-512.
pub const MEASUREMENT_BYTES_MAX: usize = 64;

/// The most components of a TCB version: a TDX quote has 34, and a cloud adds up to five.
pub const TCB_COMPONENTS_MAX: usize = 40;

/// The most open advisories of a platform: Intel lists some thirty for the oldest versions.
pub const ADVISORIES_MAX: usize = 256;

/// The largest evidence about a node, in bytes: a TDX quote with its collateral has 30 KiB, a signed release up to 32 KiB.
pub const EVIDENCE_BYTES_MAX: usize = 96 << 10;

/// How many key renewals a node may make in a row: enough for an upgrade that goes wrong twice.
pub const KEY_RENEWALS_AT_ONCE: u32 = 5;

/// The time after which a node may make one more key renewal. Each begins an epoch, which all nodes remember for good.
pub const KEY_RENEWAL_INTERVAL_SECONDS: u64 = 600;

/// For how many renewed keys a node can be convicted: those of twenty hours, at the usual limit of the rate.
pub const FORMER_KEYS_MAX: usize = 128;

/// The most evidence in one proposal: verifying it takes up to two milliseconds each, on every node.
pub const EVIDENCE_PER_PROPOSAL_MAX: usize = 8;

/// The most evidence in one proposal of a participant: nodes verify it before they refuse a proposal, and participants could
/// repeat such proposals.
pub const EVIDENCE_PER_PARTICIPANT_PROPOSAL_MAX: usize = 1;

/// The most entries of a list of names, pins, advisories or measurements within one entry.
pub const LIST_MAX: usize = 64;

/// The most blocks that a constitution may allow ahead of the committed one: bounds the layers in memory.
pub const BLOCKS_UNCOMMITTED_MAX: u32 = 64;

/// The longest delay before a block closes, in microseconds: ten seconds, the patience of a client.
pub const BLOCK_DELAY_US_MAX: u64 = 10_000_000;

pub use synod_types::tolerances::LEASE_SECONDS_MIN;

/// The longest epoch, key lifetime, lease or expiry, in seconds: ten years.
pub const PERIOD_SECONDS_MAX: u64 = 10 * 366 * 86_400;

/// How many bytes of the applications' state one actor may use if the constitution does not say: some ten million token
/// transfers with their receipts, and a fraction of a large server's memory, which holds all of it.
pub const STATE_QUOTA_BYTES: u64 = 16 << 30;

/// The largest quota of state that a constitution may set, in bytes: more than any server's memory.
pub const STATE_QUOTA_BYTES_MAX: u64 = 1 << 50;

/// The most reasons that are kept of a proposal that failed.
pub const REASONS_MAX: usize = 200;

/// The election timeout in milliseconds, unless members set another: two round trips of 300 ms.
pub const ELECTION_TIMEOUT_MS: u32 = 600;

/// The shortest election timeout in milliseconds. Checking a few large blocks takes a third of it.
pub const ELECTION_TIMEOUT_MS_MIN: u32 = 300;

/// The longest election timeout in milliseconds. An election then still ends before waiting requests expire.
pub const ELECTION_TIMEOUT_MS_MAX: u32 = 3_000;

/// A leader's turn in seconds, unless members set another. One lying leader can hold back a request for this long.
pub const TURN_SECONDS: u32 = 300;

/// The shortest turn in seconds. It leaves a new leader time to commit a few blocks.
pub const TURN_SECONDS_MIN: u32 = 2;

/// The longest turn in seconds. Censorship by one leader then still ends within an hour.
pub const TURN_SECONDS_MAX: u32 = 3_600;

/// The size of a segment of history in bytes, unless members set another. A sixty-fourth of it is in a node's memory.
pub const SEGMENT_BYTES: u64 = 2 << 30;

/// The smallest segment in bytes. Such a size suits only tests, because each segment is a file.
pub const SEGMENT_BYTES_MIN: u64 = 16 << 10;

/// The largest segment in bytes. A node that joins copies up to this much history before it starts.
pub const SEGMENT_BYTES_MAX: u64 = 4 << 30;

/// The longest least time between blocks, in milliseconds. Requests must not come near their timeout while they wait.
pub const BLOCK_INTERVAL_MS_MAX: u32 = 1_000;

/// The fewest voters that commit a transaction, where there are as many: one disk may be lost.
pub const COMMIT_QUORUM_MIN: u32 = 2;

/// The default time in which members can undo a retention period before nodes delete anything, in seconds: two weeks, which outlast most
/// holidays.
pub const RETENTION_WAIT_SECONDS: u64 = 14 * 86_400;

/// The shortest such time, in seconds. It suits only tests.
pub const RETENTION_WAIT_SECONDS_MIN: u64 = 5;

/// The longest retention period, in seconds: a hundred years. A larger number is probably in the wrong unit.
pub const RETENTION_SECONDS_MAX: u64 = 10 * PERIOD_SECONDS_MAX;

/// A retention period or a waiting time below this draws a warning, in seconds: a week.
pub const RETENTION_SECONDS_ADVISED_MIN: u64 = 7 * 86_400;

/// How far the time of new blocks may be behind a node's clock before all nodes keep blocks longer than the retention period, in seconds.
pub const UNREPORTED_LAG_SECONDS_MAX: u64 = 60;

/// How often the horizon may move during one retention period, unless it would then move less often than once a week.
pub const HORIZON_MOVES_PER_PERIOD: u64 = 16;

/// That week, in seconds.
pub const HORIZON_INTERVAL_SECONDS_MAX: u64 = 7 * 86_400;
