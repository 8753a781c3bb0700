//! Runs this node's [`Signer`] for bitcoin on the committed state, and submits its messages.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_api::Service;
use synod_bitcoin::{Duties, Signer, message_call};
use synod_crypto::{NodeKey, random_bytes};
use synod_governance::Tables;
use synod_jail::Effort;
use synod_peers::NodeKeys;
use synod_types::{ActorId, AdapterId, Decode, NodeId};
use synod_worker::{ActorFacts, ActorKind};
use tokio::time::sleep;
use zeroize::Zeroizing;

/// What a node needs to take part in the custody of bitcoin.
pub struct Custody {
    pub service: Arc<Service>,
    /// Has the committed tables.
    pub nodes: Arc<NodeKeys>,
    pub adapter: AdapterId,
    pub node: NodeId,
}

impl Custody {
    /// Runs until the task is dropped. Whatever is lost on its way to the ledger is sent again in the next turn.
    pub async fn run(self, key: NodeKey) {
        let (mut signer, mut reported) = (Signer::new(key), None);
        loop {
            sleep(INTERVAL).await;
            let Some(duties) = self.duties().await else { continue };
            let metrics = &self.service.telemetry.metrics;
            metrics.vault_age.set(duties.vault_age);
            metrics.bitcoin_alerts.set(duties.alerts);

            let Some((owner, calls)) = self.calls(&mut signer, &duties, &mut reported) else { continue };
            for call in calls {
                self.service.node.submit_own(owner, self.adapter, call).await;
            }
        }
    }

    /// What this node has to submit, and its owner. `reported` is the last fault in the log.
    fn calls(
        &self,
        signer: &mut Signer,
        duties: &Duties,
        reported: &mut Option<String>,
    ) -> Option<(ActorId, Vec<Bytes>)> {
        let state = self.nodes.tables();
        let tables = Tables::new(&state);
        let owner = tables.node(self.node).ok()??.owner;
        let voters = synod_node::voters(tables)?;
        let mut calls =
            Vec::from_iter((self.service.node.leads() && voters != duties.voters).then(|| voters.to_call()));
        // Without co-signatures, one broken leader could invent a burn.
        if tables.is_cosigned() == Ok(true) {
            for result in signer.step(duties, &voters, &Zeroizing::new(random_bytes())) {
                match result.map_err(|fault| fault.to_string()) {
                    Ok(message) => calls.push(message_call(message)),
                    Err(fault) if reported.as_ref() == Some(&fault) => {}
                    Err(fault) => {
                        tracing::warn!(%fault, "this node waits for a new attempt with the key for bitcoin");
                        *reported = Some(fault);
                    }
                }
            }
        }
        Some((owner, calls))
    }

    /// `None` until members have configured the adapter, and while the worker fails.
    async fn duties(&self) -> Option<Duties> {
        let (committed, actor) =
            (&self.service.committed, ActorFacts { id: ActorId::default(), kind: ActorKind::Member });
        let query = Duties::query(committed.calendar.now());
        let reply = committed.worker.read(self.adapter, actor, query, Effort::Write, None).await.ok()?.value?;
        Duties::from_bytes(&reply.body).ok().filter(|_| reply.status == 200)
    }
}

/// How often a node looks for work. A transaction needs two of its messages.
const INTERVAL: Duration = Duration::from_millis(250);
