//! Answers a node that has lost its key: the running side of [`crate::renewal`].

use std::io;
use std::time::Instant;

use synod_attest::VendorRoots;
use synod_crypto::sha256;
use synod_governance::{ActionReason, Env, KeyRenewal, Reason, Refused, Tables};
use synod_kv::State;
use synod_node::Event;
use synod_transport::{Stream, key_id};
use synod_types::{ActorId, Decode, Digest, Encode, NodeId, Seqno};
use tokio::io::AsyncWriteExt;
use tokio_rustls::server::TlsStream;

use super::PeerNetwork;
use crate::frame::{read_frame, write_frame};
use crate::renewal::{RENEWAL_BYTES_MAX, RENEWAL_PAUSE, RenewalAnswer};

impl PeerNetwork {
    /// Receives one renewal, and answers it.
    pub(super) async fn serve_renewal(&self, mut tls: TlsStream<Stream>) -> io::Result<()> {
        let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let operator = certificate.and_then(|certificate| key_id(certificate).ok());
        let node = NodeId::from_bytes(&read_frame(&mut tls, size_of::<NodeId>()).await?).map_err(io::Error::other)?;
        let tables = self.nodes.tables();
        let is_operator = operator.is_some_and(|key| self.nodes.operated_by(key).contains(&node));
        let challenge = KeyRenewal::challenge(&tables, node).expect(READABLE).filter(|_| is_operator);
        write_frame(&mut tls, &challenge.to_bytes()).await?;
        if challenge.is_some() {
            let frame = read_frame(&mut tls, RENEWAL_BYTES_MAX).await?;
            // An operator must not use up the checks of other slots.
            let renewal = KeyRenewal { node, ..KeyRenewal::from_bytes(&frame).map_err(io::Error::other)? };
            write_frame(&mut tls, &self.submit(renewal, tables).await?.to_frame()).await?;
        }
        tls.shutdown().await
    }

    /// Passes on a renewal that governance accepts on these tables. So the leader's thread sees no invalid evidence.
    async fn submit(&self, renewal: KeyRenewal, tables: State) -> io::Result<RenewalAnswer> {
        let node = renewal.node;
        if self.nodes.slot_of(ActorId(sha256(&[&renewal.public_key]).0)) == Some(node) {
            return Ok(RenewalAnswer::Submitted);
        }
        // This only chooses the answer: the list includes joining nodes, which count in no quorum yet.
        let outlook = if self.reaches_quorum(&tables) { RenewalAnswer::Submitted } else { RenewalAnswer::NoQuorum };
        if !self.may_check_renewal(node) {
            return Ok(RenewalAnswer::Busy);
        }
        // A renewal depends on neither the seqno nor the root.
        let (network, time) = (self.keys.network, self.calendar.now());
        let env = Env { network, seqno: Seqno(0), time, root: Digest::default(), vendors: VendorRoots::PRODUCTION };
        match self.handshakes.run(async move { Ok(renewal.check(&tables, &env).map(|()| renewal)) }).await? {
            Ok(renewal) => self.manager.event(Event::KeyRenewal(Box::new(renewal))),
            Err(refused) => return Ok(refusal(&refused)),
        }
        // The leader decides this, because a channel can outlive a crashed machine.
        let is_running = node == self.own.node || self.peers.is_connected(node);
        Ok(if is_running { refusal(&Refused::NodeRunning { node }) } else { outlook })
    }

    fn reaches_quorum(&self, tables: &State) -> bool {
        let mut voters = Tables::new(tables).nodes().expect(READABLE);
        voters.retain(|_, node| node.role.is_voter());
        let rule = Tables::new(tables).quorum_rule().expect(READABLE);
        rule.suffice(&voters.into_keys().collect(), |node| node == self.own.node || self.peers.is_connected(node))
    }

    fn may_check_renewal(&self, node: NodeId) -> bool {
        let mut checked = self.renewals_checked.lock();
        checked.retain(|(_, at)| at.elapsed() < RENEWAL_PAUSE);
        let is_due = checked.iter().all(|(other, _)| *other != node);
        checked.extend(is_due.then(|| (node, Instant::now())));
        is_due
    }
}

fn refusal(refused: &Refused) -> RenewalAnswer {
    let lacks_key = |it: &ActionReason| matches!(it.reason, Reason::NodeLacksEncryptionKey { .. });
    let hint = match refused {
        Refused::Actions { reasons } if reasons.iter().any(lacks_key) => return RenewalAnswer::NeedsEncryptionKey,
        Refused::Actions { reasons } => reasons.first().map_or(refused.hint(), |first| first.reason.hint()),
        _ => refused.hint(),
    };
    RenewalAnswer::Refused(format!("{refused}; hint: {hint}"))
}

const READABLE: &str = "the node has read these tables";
