//! The settings of the Raft engine, and its form of a configuration.

use std::collections::BTreeSet;

use raft::eraftpb::ConfState;
use raft::{NO_LIMIT, ReadOnlyOption};
use synod_types::{Configuration, NodeId};

use crate::config::{MESSAGE_ENTRIES_BYTES_MAX, Ticks};

pub(super) fn engine_config(id: NodeId, ticks: Ticks, applied: u64) -> raft::Config {
    raft::Config {
        id: id.0,
        election_tick: ticks.election_min,
        heartbeat_tick: ticks.heartbeat,
        min_election_tick: ticks.election_min,
        max_election_tick: ticks.election_max,
        applied,
        max_size_per_msg: MESSAGE_ENTRIES_BYTES_MAX,
        // `Flow` decides when the next one may follow.
        max_inflight_msgs: 1,
        check_quorum: true,
        pre_vote: true,
        read_only_option: ReadOnlyOption::Safe,
        // `announce_commit` does this with fewer messages.
        skip_bcast_commit: true,
        // The size of a combined message would be unbounded.
        batch_append: false,
        priority: 0,
        // The engine would drop an executed block. Requests are limited before execution.
        max_uncommitted_size: NO_LIMIT,
        max_committed_size_per_ready: NO_LIMIT,
    }
}

/// The engine's log lines add nothing to the effects, and some contain whole messages.
pub(super) fn silent_logger() -> slog::Logger {
    slog::Logger::root(slog::Discard, slog::o!())
}

pub(super) fn conf_state(configuration: &Configuration) -> ConfState {
    let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    ConfState::from((ids(&configuration.voters), ids(&configuration.learners)))
}

pub(super) fn is_same(state: &ConfState, configuration: &Configuration) -> bool {
    let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    nodes(state.get_voters()) == configuration.voters && nodes(state.get_learners()) == configuration.learners
}
