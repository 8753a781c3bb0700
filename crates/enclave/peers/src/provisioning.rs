//! Hands the network's keys to a node that starts. They are on no disk.
//!
//! ```text
//!  starting node  ── TLS with the slot's key, evidence on both sides ──▶  any node
//!                 ──  the last recovery record in its ledger, if it has one: a `ShareRequest`  ──▶
//!                 ◀──  an [`Answer`]  ──
//! ```
//! A node hands over keys only if its own log has reached their epoch, and shares only to nodes that the recovery record itself
//! lists. So a node with an old disk, whose list still contains a removed node, gives it nothing new. If the record is
//! later than the node's own ledger, its list decides alone: the other nodes may be unable to start without this share.
//!
//! The key must be in the committed node list, and the evidence must satisfy the members' rules: see
//! [`crate::attestation`]. So no operator copies keys. The starting node knows the network's id, the digest of the
//! genesis block, and checks everything against it. It therefore needs no proof from the other side.

use std::io;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use rustls::AlertDescription;
use synod_attest::Binding;
use synod_crypto::{HistoryKey, LedgerKeys, NetworkKeys, NodeKey, ServiceKey, SessionKeys, VerifyingKey, random_bytes};
use synod_governance::Tables;
use synod_ledger::{SealedBlock, check_genesis};
use synod_node::{KeyRecords, NoCosigners, RecoveryRecord, ShareRequest, check_peer};
use synod_threshold::{SealedKeyShares, ShareRefused};
use synod_transport::HANDSHAKE_TIME_MAX;
use synod_types::boundary::LogRecord;
use synod_types::codec::DecodeReason;
use synod_types::limits::{BLOCK_BYTES_MAX, NODES_MAX};
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, NodeId, Time};
use zeroize::Zeroizing;

use crate::attestation::RefusedByPeer;

/// What a node needs to start.
#[derive(Debug)]
pub struct Provision {
    /// Its slot. Only the ledger can confirm it.
    pub slot: NodeId,
    /// The genesis block.
    pub genesis: LogRecord,
    /// The keys that open the starting node's ledger.
    pub keys: LedgerKeys,
    /// The peer addresses that the other node's operator has configured. Nothing depends on their truth.
    pub peers: PeerAddresses,
}

/// What a node answers to one that starts.
#[derive(Debug)]
pub enum Answer {
    /// It runs, and hands over everything.
    Provision(Box<Provision>),
    /// It does not have these keys, and sends its actor's shares of them.
    Shares(ActorId, Box<SealedKeyShares>),
    /// It has no keys either, and sends the genesis block to a node without a ledger.
    Genesis(LogRecord),
}

/// Peer addresses by slot, `host:port`.
pub type PeerAddresses = Vec<(NodeId, String)>;

/// Why a node did not get the keys.
#[derive(Debug, thiserror::Error)]
pub enum ProvisionError {
    /// Co-signers are down, have no snapshot of that entry, or contradict the sender.
    #[error("too few co-signers have confirmed the snapshot")]
    Uncertified,
    /// The node cannot tell whose confirmations would count.
    #[error(transparent)]
    NoCosigners(NoCosigners),
    /// The network does not know the node's key yet.
    #[error("the node is not in the node list yet")]
    NotListed,
    /// The key was in the node list before.
    #[error("this node was removed or suspended, or its key was replaced")]
    Removed,
    /// The node's certificate names another slot than the node list.
    #[error("the other node lists this node's key under another slot than slot.crt")]
    OtherSlot,
    /// The other node does not accept this node's evidence.
    #[error(transparent)]
    Refused(RefusedByPeer),
    /// The other node belongs to another network.
    #[error("the other node belongs to another network than {expected}")]
    OtherNetwork {
        /// The network's id.
        expected: Digest,
    },
    /// The other node runs a version with another protocol.
    #[error("the other node runs another version of the program, which does not work together with this one")]
    OtherVersion,
    /// The other node sent something else than keys.
    #[error("the other node sent malformed keys")]
    Malformed(#[from] DecodeError),
    /// The other node sent a wrong share of the keys.
    #[error("the other node sent a wrong share of the keys")]
    Share(#[from] ShareRefused),
    /// Too many nodes copy from the other one.
    #[error("the other node is busy with another copy")]
    Busy,
    /// A copy of the ledger or the state is invalid: that of the other node, or a stored one.
    #[error("the copy is invalid: {0}")]
    Copy(Box<dyn std::error::Error + Send + Sync>),
    /// The connection failed.
    #[error("the connection failed: {0}")]
    Connection(io::Error),
}

impl From<io::Error> for ProvisionError {
    fn from(error: io::Error) -> Self {
        match error.downcast::<RefusedByPeer>() {
            Ok(refused) => Self::Refused(refused),
            Err(error) => match error.get_ref().and_then(|error| error.downcast_ref()) {
                Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) => Self::NotListed,
                Some(rustls::Error::AlertReceived(AlertDescription::CertificateRevoked)) => Self::Removed,
                Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => Self::OtherVersion,
                Some(rustls::Error::AlertReceived(AlertDescription::BadCertificate)) => Self::OtherSlot,
                _ => Self::Connection(error),
            },
        }
    }
}

impl Answer {
    /// Encodes the shares of the actor that owns this node for `recipient`. `own` are the keys that this node has had.
    ///
    /// The list in the request decides who the owner is and who may get shares. This node's own list may be older.
    ///
    /// # Errors
    /// If the actor holds no shares of these keys, or the recipient may not have them.
    pub fn shares(
        network: Digest,
        request: &ShareRequest,
        own: &[NodeKey],
        recipient: &VerifyingKey,
    ) -> io::Result<Vec<u8>> {
        let asked = &request.record;
        if asked.owner(recipient).is_none() {
            return Err(io::Error::other("the node was removed before the network had these keys"));
        }
        let opened = own.iter().find_map(|key| asked.open_own(network, key));
        let (holder, shares) = opened.ok_or_else(|| io::Error::other("this node has no shares of these keys"))?;
        let mut rng = ChaCha20Rng::from_seed(random_bytes());
        let mut out = Encoder::default();
        SHARES.encode(&mut out);
        holder.encode(&mut out);
        let sealed = asked.keys.seal(asked.scope(network), &shares, &request.recipient(recipient), &mut rng);
        sealed.map_err(io::Error::other)?.encode(&mut out);
        Ok(out.finish())
    }

    /// Encodes the payload of the genesis block.
    pub fn genesis(payload: &[u8]) -> Vec<u8> {
        let mut out = Encoder::default();
        GENESIS.encode(&mut out);
        out.bytes(payload);
        out.finish()
    }

    pub(crate) fn read(bytes: &[u8], network: Digest, records: &KeyRecords) -> Result<Self, ProvisionError> {
        let mut input = Decoder::new(bytes);
        let at = input.reading("kind of answer").clone();
        match u8::decode(&mut input)? {
            PROVISION => {
                Provision::read(&mut input, network, records).map(|provision| Self::Provision(Box::new(provision)))
            }
            SHARES => Ok(Self::Shares(ActorId::decode(&mut input)?, Box::new(SealedKeyShares::decode(&mut input)?))),
            GENESIS => {
                let genesis = SealedBlock::from_bytes(input.reading("genesis block").bytes(BLOCK_BYTES_MAX)?)?;
                match check_genesis(&genesis) {
                    Ok((_, tip)) if tip.network == network => Ok(Self::Genesis(genesis.to_record())),
                    _ => Err(ProvisionError::OtherNetwork { expected: network }),
                }
            }
            _ => Err(at.error(DecodeReason::ValueNotAllowed).into()),
        }
    }
}

/// Checks the node with this key against the node list and the rules in the record whose shares it wants.
pub fn check_recipient(
    asked: &RecoveryRecord,
    key: &VerifyingKey,
    evidence: &[u8],
    binding: &Binding,
    now: Time,
) -> io::Result<()> {
    let (tables, key) = (asked.tables().map_err(io::Error::other)?, key.to_spki_der());
    let nodes = Tables::new(&tables).nodes().map_err(io::Error::other)?;
    // Its certificate may name any slot.
    let (slot, _) = nodes
        .into_iter()
        .find(|(_, node)| node.public_key[..] == key[..])
        .ok_or_else(|| io::Error::other(ONLY_LISTED))?;
    check_peer(&tables, slot, evidence, binding, now).map_err(io::Error::other)?.map_err(io::Error::other)
}

/// Whether the record is later than a ledger that assigns `next_slot` next. It then lists no node that this ledger has removed, because slots are
/// never reused. A forged list opens no true share: see [`RecoveryRecord::scope`].
pub fn is_later_record(asked: &RecoveryRecord, next_slot: NodeId) -> io::Result<bool> {
    let tables = asked.tables().map_err(io::Error::other)?;
    let nodes = Tables::new(&tables).nodes().map_err(io::Error::other)?;
    Ok(nodes.keys().any(|slot| *slot >= next_slot))
}

/// Why a peer gets neither keys nor shares.
pub const ONLY_LISTED: &str = "only listed nodes get the keys";

// The kinds of answers.
pub const PROVISION: u8 = 0;
const SHARES: u8 = 1;
const GENESIS: u8 = 2;

impl Provision {
    fn read(input: &mut Decoder<'_>, network: Digest, records: &KeyRecords) -> Result<Self, ProvisionError> {
        let slot = NodeId::decode(input.reading("slot"))?;
        if slot == NodeId(0) {
            return Err(input.error(DecodeReason::ValueNotAllowed).into());
        }
        let count = input.reading("peer addresses").count(2 * NODES_MAX)?;
        let address = |input: &mut Decoder<'_>| Ok((NodeId::decode(input)?, input.text(ADDRESS_BYTES_MAX)?.to_owned()));
        let peers = (0..count).map(|_| address(input)).collect::<Result<_, DecodeError>>()?;
        let genesis = SealedBlock::from_bytes(input.reading("genesis block").bytes(BLOCK_BYTES_MAX)?)?;
        let service = Zeroizing::new(input.reading("service's key").text(PEM_BYTES_MAX)?.to_owned());
        let session = input.reading("session keys").bytes(SessionKeys::SIZE_MAX)?;
        let history = HistoryKey::new(input.reading("history key").array()?);
        let other = || ProvisionError::OtherNetwork { expected: network };
        let (public, tip) = check_genesis(&genesis).map_err(|_| other())?;
        let service = ServiceKey::from_pem(&service).map_err(|_| other())?;
        let session = SessionKeys::from_bytes(session).map_err(|_| other())?;
        let keys = records.unlock(network, NetworkKeys { service, session }, &history).map_err(|_| other())?;
        // The nodes' key has no check value of its own in the genesis block.
        let first_record = RecoveryRecord::from_bytes(&public.recovery).map_err(|_| other())?;
        let first = NetworkKeys { service: keys.service.clone(), session: keys.session[0].clone() };
        let is_right = tip.network == network
            && public.keys.service == *first.service.verifying_key()
            && public.fits(&first.session)
            && first_record.keys.is_of(&first);
        if is_right { Ok(Self { slot, genesis: genesis.to_record(), keys, peers }) } else { Err(other()) }
    }
}

/// The largest private key in PEM, in bytes.
const PEM_BYTES_MAX: usize = 4 << 10;

/// The longest peer address, in bytes: the longest DNS name and a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// The largest message with keys, in bytes.
pub const KEYS_BYTES_MAX: usize = BLOCK_BYTES_MAX + 4 * PEM_BYTES_MAX + 2 * NODES_MAX * (ADDRESS_BYTES_MAX + 16);

/// The time limit: a handshake, and a genesis block of the largest size over a slow line.
pub const PROVISION_TIME_MAX: std::time::Duration = HANDSHAKE_TIME_MAX.saturating_mul(6);

#[cfg(test)]
mod tests {
    use synod_crypto::x509::{Validity, organisation_certificate};
    use synod_crypto::{ActorKey, Certificate};
    use synod_governance::Role;
    use synod_kv::State;
    use synod_node::Genesis;
    use synod_threshold::HistoryShares;
    use synod_types::{Epoch, Seqno};

    use super::*;

    /// Two actors with a node each.
    struct Actors(Vec<(Certificate, NodeKey)>);

    impl Actors {
        fn new() -> Self {
            let validity = Validity { from: Time(0), until: Time(4_000_000_000_000_000) };
            let actor = |name| organisation_certificate(&ActorKey::generate(), name, validity);
            Self(["Port of Antwerp", "Shipping Line"].map(|name| (actor(name), NodeKey::generate())).into())
        }

        /// The governance tables with the nodes of the first `nodes` actors.
        fn tables(&self, nodes: usize) -> State {
            let mut genesis = Genesis::new("network", Time(1)).unwrap();
            for (slot, (owner, node)) in (1..).zip(&self.0) {
                genesis.add_actor(Role::Member, &format!("actor {slot}"), owner).unwrap();
                if slot <= nodes as u64 {
                    let (name, address) = (format!("node {slot}"), format!("127.0.0.1:{}", 7_000 + slot));
                    let key = node.verifying_key();
                    genesis.add_node(NodeId(slot), &name, owner.actor_id(), key, &address).unwrap();
                }
            }
            genesis.add_adapter("log", "").unwrap();
            let mut tables = State::default();
            tables.apply(&genesis.constitution.genesis_writes(Time(1)).unwrap(), Seqno(1));
            tables
        }
    }

    #[test]
    fn keys_under_the_number_of_another_epoch_are_refused() {
        for (epoch, is_accepted) in [(1, true), (2, false)] {
            let keys = NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate(Epoch(epoch)) };
            let unlocked = KeyRecords::default().unlock(Digest([1; 32]), keys, &HistoryKey::generate());
            assert_eq!(unlocked.is_ok(), is_accepted);
        }
    }

    /// A node with an old disk still lists the removed one, and the recovery record is public.
    #[test]
    fn removed_nodes_get_no_shares_of_later_keys() {
        let (actors, network) = (Actors::new(), Digest([1; 32]));
        let keys = NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate(Epoch(2)) };
        let history = HistoryKey::generate();
        let record = |nodes| {
            RecoveryRecord::new(
                &actors.tables(nodes),
                &keys,
                HistoryShares::Split(&history),
                network,
                Digest([2; 32]),
                Vec::new(),
            )
            .unwrap()
        };
        let [(_, node), (_, removed)] = &actors.0[..] else { panic!("two actors") };
        let shares = |asked: &RecoveryRecord, recipient: &NodeKey| {
            let request = ShareRequest { record: asked.clone(), encryption_key: None };
            Answer::shares(network, &request, std::slice::from_ref(node), recipient.verifying_key()).is_ok()
        };
        assert!(shares(&record(2), removed), "it was not removed yet");
        assert!(shares(&record(1), node) && !shares(&record(1), removed));
        // It changes the list in the record.
        let mut forged = record(2);
        forged.keys = record(1).keys;
        assert!(!shares(&forged, removed) && !shares(&forged, node));
    }
}
