//! Shared state of all client sessions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use synod_governance::{Tables, UnchangedTables};
use synod_node::GovernanceCommitted;
use synod_node::governance_tables::kind;
use synod_transport::{Attester, ManagerPort};
use synod_types::TxId;
use synod_worker::ActorFacts;

use crate::admission::Admission;
use crate::committed::CommittedState;
use crate::committed::event_log::Contents;
use crate::committed::governance_tables::GovernanceSnapshot;
use crate::node_link::NodeLink;
use crate::payloads::PayloadStore;
use crate::pools::Pools;
use crate::telemetry::Telemetry;

/// Shared state of all client sessions.
pub struct Service {
    /// What sessions read.
    pub committed: CommittedState,
    /// Which requests the node takes.
    pub admission: Admission,
    /// The writes and queries that the node is processing.
    pub node: NodeLink,
    /// What the node reports about itself.
    pub telemetry: Telemetry,
    /// Presents this node's evidence.
    pub attester: Arc<Attester>,
    /// Thread pools for long work outside the worker.
    pub pools: Pools,
    /// Weak, because they refer to this. The drivers of the companions own them.
    payloads: OnceLock<Weak<dyn PayloadStore>>,
    has_replayed: AtomicBool,
}

impl Service {
    /// Creates the state. It serves no actor until [`Service::govern`].
    pub fn new(committed: CommittedState, manager: ManagerPort, pools: Pools, attester: Attester) -> Self {
        Self {
            committed,
            admission: Admission::default(),
            node: NodeLink::new(manager),
            telemetry: Telemetry::default(),
            attester: Arc::new(attester),
            pools,
            payloads: OnceLock::new(),
            has_replayed: AtomicBool::new(false),
        }
    }

    /// Applies a committed governance transaction. Called before its request is answered.
    pub fn governed(&self, governed: GovernanceCommitted) {
        self.committed.governance.happened(&self.committed.tables.latest().state, &governed);
        let GovernanceCommitted { txid, time, state, .. } = governed;
        self.govern(GovernanceSnapshot::new(txid, time, state));
    }

    /// Continues from a snapshot: after the last transaction of each view and the last governance transaction, and with these
    /// governance events.
    pub fn restored(&self, views: &[TxId], governed: GovernanceCommitted, events: Contents) {
        let GovernanceCommitted { txid, time, state, .. } = governed;
        self.govern(GovernanceSnapshot::new(txid, time, state));
        self.committed.governance.views.restore(views);
        self.committed.governance.log.restore(events);
    }

    /// The protocol in the committed tables.
    ///
    /// # Panics
    /// As [`Self::govern`].
    pub fn protocol(&self) -> u32 {
        Tables::new(&self.committed.tables.latest().state).protocol().expect("the node has read these tables")
    }

    /// Notes that the stored ledger is applied. Only now may the platform appraise collateral under the members' rules: earlier
    /// ones may have been laxer.
    pub fn note_replayed(&self) {
        self.has_replayed.store(true, Ordering::Relaxed);
        self.pass_rules_to_platform(Tables::new(&self.committed.tables.latest().state));
    }

    fn pass_rules_to_platform(&self, tables: Tables<'_>) {
        self.attester.platform.set_rules(tables.node_policy().expect("the node has read these tables"));
    }

    /// Replaces the governance tables and the actors.
    ///
    /// # Panics
    /// If the tables are malformed. The node validates them before it applies them.
    pub fn govern(&self, snapshot: GovernanceSnapshot) {
        let before = self.committed.tables.latest();
        let unchanged = UnchangedTables::between(&before.state, &snapshot.state);
        if !unchanged.convictions() {
            self.telemetry.proofs.add_convictions(Tables::new(&snapshot.state));
        }
        if !unchanged.adapters() {
            let names = Tables::new(&snapshot.state).adapter_names().expect("the node has read these tables");
            self.committed.worker.note_adapters(names);
        }
        if !unchanged.node_policy() && self.has_replayed.load(Ordering::Relaxed) {
            self.pass_rules_to_platform(Tables::new(&snapshot.state));
        }
        if !unchanged.actors() {
            let actors = Tables::new(&snapshot.state).actors().expect("the node has read these tables");
            let facts = actors.into_iter().map(|(id, actor)| ActorFacts { id, kind: kind(actor.role) });
            self.committed.actors.replace(facts);
        }
        self.committed.governance.views.committed(snapshot.txid);
        self.committed.calendar.note(snapshot.time);
        self.committed.tables.replace(snapshot);
        self.committed.changes.send_replace(());
    }

    /// Waits until this node has all that the network had committed at the call. Returns false if it cannot find out.
    pub async fn catch_up(&self) -> bool {
        let Ok(committed) = self.node.read_index(None).await else { return false };
        self.committed.reached(committed.seqno).await.is_ok()
    }

    /// The payloads, if the network has their adapter, and this node stores any.
    pub(crate) fn payloads(&self) -> Option<Arc<dyn PayloadStore>> {
        self.committed.worker.find(synod_companion::payloads::NAME)?;
        self.payloads.get()?.upgrade()
    }

    /// Sets the payloads. Later calls have no effect.
    pub fn set_payloads(&self, payloads: Weak<dyn PayloadStore>) {
        self.payloads.get_or_init(|| payloads);
    }
}
