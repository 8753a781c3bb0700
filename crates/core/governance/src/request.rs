//! The requests of actors.

use synod_crypto::SIGNATURE_SIZE;
use synod_types::NodeId;
use synod_types::limits::NODES_MAX;

use crate::entries::{Deposit, EncodedProof, RetentionStep};
use crate::format::bounded::{Blob, List};
use crate::format::macros::{record, tagged};
use crate::hybrid_keys::SignedEncryptionKey;
use crate::lease::Renewal;
use crate::limits::{
    APPROVALS_MAX, CERTIFICATE_BYTES_MAX, CHAIN_CERTIFICATES_MAX, CRL_BYTES_MAX, EVIDENCE_BYTES_MAX,
    STATEMENT_BYTES_MAX,
};
use crate::tables::PublicKeyDer;

/// A signed statement, see [`crate::statement`].
pub type Statement = Blob<STATEMENT_BYTES_MAX>;

/// The certificate of a CA below an actor, and those between the two, DER.
pub type SubCaChain = List<Blob<CERTIFICATE_BYTES_MAX>, CHAIN_CERTIFICATES_MAX>;

tagged! {
    /// A request of an actor.
    pub enum Request {
        /// Submits a proposal: a signed [`crate::ProposalBody`].
        0 => Propose(Statement),
        /// Withdraws a proposal: a signed [`crate::WithdrawalBody`].
        1 => Withdraw(Statement),
        /// Casts a ballot: a signed [`crate::BallotBody`].
        2 => Vote(Statement),
        /// Registers a standing rule: a signed [`crate::RuleBody`].
        3 => SetStandingRule(Statement),
        /// Removes a standing rule: a signed [`crate::RuleRemovalBody`].
        4 => RemoveStandingRule(Statement),
        /// Revokes leaf certificates: a revocation list, DER, signed with the actor's certificate.
        5 => Revoke(Blob<CRL_BYTES_MAX>),
        /// Closes expired proposals. Every other request closes some of them, too.
        6 => CloseExpired,
        /// Replaces all nodes after a disaster: signed [`crate::RecoveryBody`]s. Never in a running network.
        7 => Recover(List<Statement, APPROVALS_MAX>),
        /// Pauses the network after a stop of all nodes. Only a leader makes this request, in the name of its owner.
        8 => Pause,
        /// Convicts a node. Only nodes make this request and the next three, in the name of their owners.
        9 => Convict(EncodedProof),
        /// Replaces the service key after a conviction, or after an operator has left.
        10 => RotateServiceKey,
        /// Takes the next step of a node's lease: begins it, challenges the node, or suspends the node.
        11 => AdvanceLease(NodeId),
        /// Renews a node's lease.
        12 => RenewLease(Renewal),
        /// Revokes certificates that a CA below the actor has issued.
        13 => RevokeBelow {
            /// The revocation list of that CA, DER.
            list: Blob<CRL_BYTES_MAX>,
            /// The certificates from that CA to the actor.
            chain: SubCaChain,
        },
        /// Gives a restarted node its new key. Another node makes this request, in the name of its own owner.
        14 => RenewKey(KeyRenewal),
        /// Reports tokens that are locked for a node key. Only nodes make this request and the next.
        15 => ReportDeposit(DepositReport),
        /// Takes the steps of bonds that are due.
        16 => AdvanceBonds,
        /// Records a [departure](crate::departure) of these nodes. Only nodes make this request.
        17 => AnnounceDeparture(List<NodeId, NODES_MAX>),
        /// Records that a node has joined. Only nodes make this request and the next.
        18 => ReportJoin(JoinReport),
        /// Suspends a node that has missed the deadline for its bond.
        19 => SuspendUnbonded(NodeId),
        /// Records the encryption key of a node that members have admitted without one. Only nodes make this request.
        20 => ReportEncryptionKey(EncryptionKeyReport),
        /// Records a step towards the deletion of old data. Only nodes make this request.
        21 => ReportRetention(RetentionReport),
        /// Records a stop of all nodes, after which the network needs no [`Self::Pause`]. Only a leader makes this request.
        22 => RecordRestart,
    }
}

record! {
    /// A node's request for a new key.
    #[derive(PartialOrd, Ord)]
    pub struct KeyRenewal {
        /// Its slot.
        pub node: NodeId,
        /// Its new key.
        pub public_key: PublicKeyDer,
        /// Evidence of what it runs, as in [`crate::ReplaceNode`].
        pub evidence: Blob<EVIDENCE_BYTES_MAX>,
        /// The signature of the operator key over the other fields, the network and [`KeyRenewal::challenge`].
        pub signature: Blob<SIGNATURE_SIZE>,
    }
}

record! {
    /// A voter's statement that its committed state has a deposit.
    #[derive(PartialOrd, Ord)]
    pub struct DepositReport {
        /// The voter.
        pub node: NodeId,
        /// What it has found.
        pub deposit: Deposit,
        /// Its signature over the other fields, the network, the instance and the token.
        pub signature: Blob<SIGNATURE_SIZE>,
    }
}

record! {
    /// A node's statement that it has caught up since its key was listed.
    #[derive(PartialOrd, Ord)]
    pub struct JoinReport {
        /// The node.
        pub node: NodeId,
        /// Whether it also has all older records.
        pub has_records: bool,
        /// Its signature over the other fields, the network, and the seqno of the transaction that has listed its key.
        pub signature: Blob<SIGNATURE_SIZE>,
    }
}

record! {
    /// A node's statement of its [encryption key](crate::hybrid_keys).
    #[derive(PartialOrd, Ord)]
    pub struct EncryptionKeyReport {
        /// The node.
        pub node: NodeId,
        /// The key, and the node's signature.
        pub signed: SignedEncryptionKey,
    }
}

record! {
    /// A node's statement on the deletion of old data.
    #[derive(PartialOrd, Ord)]
    pub struct RetentionReport {
        /// The node.
        pub node: NodeId,
        /// How far it has come.
        pub step: RetentionStep,
        /// Its signature over the other fields, the network, and the seqno of the decision on the retention period.
        pub signature: Blob<SIGNATURE_SIZE>,
    }
}

impl Request {
    /// Whether only nodes may make this request.
    pub const fn is_for_nodes(&self) -> bool {
        matches!(
            self,
            Self::Convict(_)
                | Self::RotateServiceKey
                | Self::AdvanceLease(_)
                | Self::RenewLease(_)
                | Self::RenewKey(_)
                | Self::ReportDeposit(_)
                | Self::AdvanceBonds
                | Self::AnnounceDeparture(_)
                | Self::ReportJoin(_)
                | Self::SuspendUnbonded(_)
                | Self::ReportEncryptionKey(_)
                | Self::ReportRetention(_)
        )
    }

    /// Whether an encoded request is a [`Request::Revoke`] or a [`Request::RevokeBelow`].
    pub fn is_revocation(encoded: &[u8]) -> bool {
        encoded.first().is_some_and(|tag| REVOCATIONS.contains(tag))
    }
}

/// The first bytes of [`Request::Revoke`] and [`Request::RevokeBelow`].
const REVOCATIONS: [u8; 2] = [5, 13];
