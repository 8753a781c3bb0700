//! The entries of the governance tables.

mod accountability;
mod actor;
mod bonds;
mod code;
mod node;
mod proposal;
mod quorums;
mod settings;
mod source;
mod standing;

pub use accountability::{Challenge, Consequence, Consequences, Conviction, EncodedProof, KeyRenewals, Lease};
pub use actor::{ActorEntry, AuditorEntry, CertificateDer, CrlEntry, Part, Pins, Role};
pub use bonds::{Account, Amount, Bond, BondRule, BondStatus, Deposit};
pub use code::{
    CodeEntry, CodeVerdict, FirmwareEntry, Measurement, NodeClaims, ReleaseClaim, ReleaseRule, TcbComponent,
    TcbVersion, TeeRule,
};
pub use node::{Address, AddressRefused, NodeEntry, NodeRole, suspended_key};
pub use proposal::{BallotRecord, Count, Decision, Outline, PolicyCount, Proposal, Source, Status};
pub(crate) use quorums::voters;
pub use quorums::{NodeGroup, QuorumSettings};
pub use settings::{
    AdapterEntry, AdminPart, Epochs, NetworkEntry, Pause, Proposers, Restart, Rules, ServiceEntry, Settings,
    shares_needed,
};
pub(crate) use source::is_plain;
pub use source::{Agreement, Credential, HttpMethod, SourceEntry, host_and_port};
pub use standing::{AutoVote, RuleRecord};
pub use synod_attest::{Platform, TcbStatus, Tee};
