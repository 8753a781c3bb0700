//! Asks running nodes to list the new key of a node that cannot read its old one: see [`KeyRenewal`].

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_attest::Tee;
use synod_crypto::ActorKey;
use synod_enclave::{ProvisionError, RENEWAL_PAUSE, RenewalAnswer, request_renewal};
use synod_governance::{Action, KeyRenewal, PublicKeyDer};
use synod_host::{Host, NodeConfig, dial};
use synod_tee::Platform;
use synod_types::Digest;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::slot_key::SlotKey;
use crate::admission::{Proposal, replacement};
use crate::failure::Failure;
use crate::node_dir::{NodeDir, PROPOSAL};
use crate::{log, platform};

/// A new key that the node list lacks, and the key that signs for it.
pub struct PendingRenewal {
    renewal: KeyRenewal,
    operator: ActorKey,
    /// Whether the node's ledger shows hybrid keys. Otherwise, peers may be too old to accept an encryption key.
    is_hybrid: bool,
}

/// What the answers of the peers mean to the operator. The lowest value says the most.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Submitted,
    Refused(String),
    Busy,
    NotRegistered,
    NoQuorum,
}

impl PendingRenewal {
    /// The renewal that the node's proposal stands for; `None` if the node needs none, or has no operator key.
    ///
    /// # Errors
    /// If the operator key is unreadable.
    pub fn read(dir: &NodeDir, slots: &[SlotKey], host: &Host) -> Result<Option<Self>, Failure> {
        let [SlotKey { is_next: true, key, .. }] = slots else { return Ok(None) };
        let proposal = fs::read_to_string(dir.join(PROPOSAL)).ok().and_then(|text| toml::from_str(&text).ok());
        let Some(Proposal { action: [Action::ReplaceNode(change)], .. }) = proposal else { return Ok(None) };
        let Some(operator) = dir.operator_key()? else { return Ok(None) };
        // It may have voted and acknowledged blocks, and remembers none of that.
        if host.next_index().is_none() {
            let hint = "restore the node's disk; otherwise add a new node, and remove this one";
            tracing::warn!(target: log::NEXT_KEY, hint, "a node without its ledger does not renew its key");
            return Ok(None);
        }
        let renewal = KeyRenewal::of(change).filter(|it| it.public_key[..] == key.verifying_key().to_spki_der());
        Ok(renewal.map(|renewal| Self { renewal, operator, is_hybrid: false }))
    }

    /// Like [`Self::read`], after a start has read the node's keys, and reported unreadable ones.
    pub fn of_node(dir: &NodeDir, platform: &Platform, host: &Host) -> Option<Self> {
        SlotKey::read_all(dir, platform).and_then(|slots| Self::read(dir, &slots, host)).ok().flatten()
    }

    /// Notes whether the node's ledger shows hybrid keys, which saves a round of requests.
    #[must_use]
    pub fn knowing_hybrid_keys(self, is_hybrid: bool) -> Self {
        Self { is_hybrid, ..self }
    }

    /// Sends the renewal to one peer, and again with the encryption key if the peer asks for that.
    async fn ask(&self, network: Digest, address: &str) -> Result<RenewalAnswer, ProvisionError> {
        if !self.is_hybrid {
            let renewal = self.renewal.without_encryption_key();
            let answer = request_renewal(dial(address).await?, network, &renewal, &self.operator).await?;
            if answer != RenewalAnswer::NeedsEncryptionKey {
                return Ok(answer);
            }
            sleep(RENEWAL_PAUSE).await;
        }
        request_renewal(dial(address).await?, network, &self.renewal, &self.operator).await
    }

    /// Repeats the request, if there is one, and logs each change of the result. Drop the future when the node has the keys.
    pub async fn repeat(pending: Option<Self>, dir: &NodeDir) -> ! {
        let Some(mut pending) = pending.map(Arc::new) else { std::future::pending().await };
        let (mut requests, mut asked, mut logged) = (JoinSet::new(), BTreeSet::new(), None);
        let mut rounds_without_quorum = 0;
        let mut attested = Instant::now();
        loop {
            // Operators may correct the settings. The requests for the network's keys report errors in them.
            if let Ok(NodeConfig { network, peers, .. }) = dir.config() {
                for (peer, address) in peers.into_iter().filter(|(peer, _)| asked.insert(*peer)) {
                    let own = Arc::clone(&pending);
                    requests.spawn(async move { (peer, Progress::of(own.ask(network, &address).await)) });
                }
            }
            // A silent peer delays no other. The margin keeps the next request out of the peers' pause.
            sleep(RENEWAL_PAUSE * 5 / 4).await;
            let mut progress = Progress::NoQuorum;
            while let Some(Ok((peer, answer))) = requests.try_join_next() {
                asked.remove(&peer);
                progress = progress.min(answer);
            }
            rounds_without_quorum = if progress == Progress::NoQuorum { rounds_without_quorum + 1 } else { 0 };
            if matches!(progress, Progress::Refused(_)) && attested.elapsed() >= ATTEST_EVERY {
                attested = Instant::now();
                match pending.with_fresh_evidence(dir) {
                    Ok(fresh) => pending = fresh.map_or(pending, Arc::new),
                    Err(failure) => tracing::warn!(target: log::NEXT_KEY, %failure, "cannot renew the evidence"),
                }
            }
            let is_settled =
                progress != Progress::Busy && !(1..ROUNDS_BEFORE_RECOVERY).contains(&rounds_without_quorum);
            if is_settled && logged.as_ref() != Some(&progress) {
                pending.log(logged.insert(progress));
            }
        }
    }

    /// The same request with today's endorsements, which may have improved; `None` on the software platform.
    fn with_fresh_evidence(&self, dir: &NodeDir) -> Result<Option<Self>, Failure> {
        let platform = platform::of_node(dir)?;
        if platform.kind() == Tee::Software {
            return Ok(None);
        }
        let slots = SlotKey::read_all(dir, &platform)?;
        let [SlotKey { is_next: true, key, .. }] = &slots[..] else { return Ok(None) };
        let renewal = KeyRenewal::of(replacement(dir, self.renewal.node, key, &platform, dir.release()?.as_deref())?);
        Ok(renewal.zip(dir.operator_key()?).map(|(renewal, operator)| Self { renewal, operator, ..*self }))
    }

    fn log(&self, progress: &Progress) {
        match progress {
            Progress::Busy => {}
            Progress::Submitted => tracing::info!(target: log::NEXT_KEY, "a peer has submitted the node's new key"),
            Progress::Refused(reason) => {
                tracing::warn!(target: log::NEXT_KEY, reason, "the node's new key is refused; trying again");
            }
            Progress::NotRegistered => {
                let key = PublicKeyDer::new(self.operator.verifying_key().to_spki_der()).expect("a key of ours fits");
                tracing::warn!(
                    target: log::NEXT_KEY,
                    node = %self.renewal.node,
                    public_key = key.to_hex(),
                    hint = "let members accept the node's proposal, or set_operator_key with these values",
                    "members have not registered the operator key, or have removed the node; trying again"
                );
            }
            Progress::NoQuorum => tracing::warn!(
                target: log::NEXT_KEY,
                hint = "start the other nodes, and check [peers] in node.toml; if half of the voters or more have lost their \
                        keys, members must recover the network: see synod recover --help",
                "too few running nodes answer to renew the node's key; trying again"
            ),
        }
    }
}

impl Progress {
    fn of(answer: Result<RenewalAnswer, ProvisionError>) -> Self {
        match answer {
            Ok(RenewalAnswer::Submitted) => Self::Submitted,
            Ok(RenewalAnswer::Refused(reason)) => Self::Refused(reason),
            Ok(RenewalAnswer::NeedsEncryptionKey) => Self::Refused(NO_DECRYPTION_KEY.into()),
            Ok(RenewalAnswer::Busy) => Self::Busy,
            Err(ProvisionError::NotListed) => Self::NotRegistered,
            Ok(RenewalAnswer::NoQuorum) | Err(_) => Self::NoQuorum,
        }
    }
}

const NO_DECRYPTION_KEY: &str = "the network has hybrid keys, but the new key has no decryption key; hint: stop the node, and run \
                                 synod node reseal --add-decryption-key";

/// How often a refused node asks its platform for new evidence. Clouds limit the rate of reports.
const ATTEST_EVERY: Duration = Duration::from_secs(60);

/// After how many rounds without a quorum the log speaks of a recovery. A slow peer may miss one or two.
const ROUNDS_BEFORE_RECOVERY: u64 = 3;
