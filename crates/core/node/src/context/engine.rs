//! The consensus engine, and the stages before it runs.

use std::time::Duration;

use synod_consensus::{Config, Consensus, Restored};
use synod_types::{Time, View};

use crate::context::Context;
use crate::log::quorums;
use crate::resume::Resuming;
use crate::resume::unconfirmed_peers::UnconfirmedPeers;

/// The consensus engine, or the step before it runs.
#[expect(clippy::large_enum_variant, reason = "a node has only one")]
pub enum Engine {
    /// The node is still reading its disk.
    Idle,
    /// Peers have not confirmed the disk yet. Without an engine the node cannot vote or acknowledge.
    Resuming { resuming: Resuming, restored: Option<Box<(Config, Restored)>> },
    /// The node participates.
    Running(Box<dyn Consensus>),
}

impl Context {
    /// The engine at its current stage.
    pub const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Whether the node participates in consensus.
    pub const fn is_running(&self) -> bool {
        matches!(self.engine, Engine::Running(_))
    }

    /// Consensus, if the node participates.
    pub fn consensus(&self) -> Option<&dyn Consensus> {
        match &self.engine {
            Engine::Running(consensus) => Some(&**consensus),
            Engine::Idle | Engine::Resuming { .. } => None,
        }
    }

    /// The same, to give it commands. Only the node polls its effects, and blocks go through [`Self::propose`].
    pub fn consensus_mut(&mut self) -> Option<&mut dyn Consensus> {
        match &mut self.engine {
            Engine::Running(consensus) => Some(&mut **consensus),
            Engine::Idle | Engine::Resuming { .. } => None,
        }
    }

    /// The check of the disk, while it waits for the answers of peers.
    pub const fn resuming(&mut self) -> Option<&mut Resuming> {
        match &mut self.engine {
            Engine::Resuming { resuming, .. } => Some(resuming),
            Engine::Idle | Engine::Running(_) => None,
        }
    }

    /// Begins to wait until peers confirm the disk. The engine will then start with `config` and `restored`.
    ///
    /// # Panics
    /// If the node has finished reading its disk before.
    pub fn begin_resuming(&mut self, resuming: Resuming, config: Config, restored: Restored) {
        assert!(matches!(self.engine, Engine::Idle), "a node reads its disk once");
        self.engine = Engine::Resuming { resuming, restored: Some(Box::new((config, restored))) };
    }

    /// Starts the engine if enough peers have just confirmed the disk. Returns the check for the answers of the other peers then.
    pub fn start_engine_if_confirmed(&mut self, now: Time) -> Option<UnconfirmedPeers> {
        let Engine::Resuming { resuming, restored } = &mut self.engine else { return None };
        if !resuming.is_confirmed(now) {
            return None;
        }
        let (config, restored) = *restored.take().expect("a node resumes once");
        let (disk, confirmed) = resuming.confirmed();
        let mut consensus =
            synod_consensus::start(&config, restored, now).expect("the configuration was checked at start");
        consensus.set_quorum_rules(quorums::rules(&self.log.chain));
        consensus.shorten_first_election_timeout();
        self.engine = Engine::Running(consensus);
        Some(UnconfirmedPeers::new(confirmed, disk))
    }

    /// Lets a leader ask for its election in the later `view`. Returns whether it has.
    pub fn skip_to(&mut self, view: View) -> bool {
        self.consensus_mut().is_some_and(|consensus| consensus.skip_to(view))
    }

    /// Gives the engine the quorum rules from the committed entry to the end of the log.
    pub fn follow_quorum_rules(&mut self) {
        if let Engine::Running(consensus) = &mut self.engine {
            consensus.set_quorum_rules(quorums::rules(&self.log.chain));
        }
    }

    /// Gives the engine the election timeout that members have set. Returns its minimum and maximum, if the engine runs.
    pub fn follow_election_timeout(&mut self) -> Option<(Duration, Duration)> {
        let Engine::Running(consensus) = &mut self.engine else { return None };
        consensus.set_election_timeout(self.governance.election_timeout());
        Some(consensus.election_timeout())
    }
}
