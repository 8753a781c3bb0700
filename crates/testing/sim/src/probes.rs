//! The counters of a run.

macro_rules! probes {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Event counters. They show that the simulation reaches each kind of event.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Probes {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Probes {
            /// The counters with their names.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name),)*].into_iter()
            }

            /// Adds the counters of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

probes! {
    /// Events in the simulation.
    events,
    /// Starts of a process.
    starts,
    /// Crashes of any kind.
    crashes,
    /// Crashes that ended only the process; unsynced writes survived.
    process_crashes,
    /// Power losses soon after such a crash.
    losses_of_power_after,
    /// Messages with a changed byte in a block.
    corrupted,
    /// Crashes between two actions of a node.
    crashes_between_actions,
    /// Blocks that went to the worker before the previous one was sealed.
    executed_before_seal,
    /// Crashes of a leader at that moment.
    crashes_with_two_blocks,
    /// Blocks that a follower wrote before it checked their signatures.
    written_ahead,
    /// Those with an invalid signature.
    falsified_written_ahead,
    /// Crashes before a step of the disk.
    crashes_at_disk_steps,
    /// Steps of disks.
    disk_steps,
    /// Disks that hung.
    disk_stalls,
    /// Long faults during which progress was checked.
    outages,
    /// Disks with an incomplete write after a crash.
    torn_tails,
    /// Machines whose system clock became wrong.
    wrong_clocks,
    /// Paused machines.
    pauses,
    /// Pauses that last about as long as nodes remember request IDs.
    long_pauses,
    /// Copies of requests that were delayed for as long.
    late_copies,
    /// Requests that were refused because they had expired.
    expired,
    /// Partitions.
    partitions,
    /// Closed channels.
    cuts,
    /// Shutdowns of a leader.
    leadership_transfers,
    /// Truncated logs.
    truncations,
    /// Views with a leader.
    views,
    /// Blocks that committed under a later leader.
    committed_by_successors,
    /// Entries that committed before a majority had them.
    committed_by_minorities,
    /// Proposals to change the quorums.
    quorums_changed,
    /// Epochs that began after genesis.
    epochs,
    /// Session keys that nodes received from others.
    session_keys_received,
    /// Times that a node forgot the keys of old epochs.
    keys_forgotten,
    /// Times that a node restored them.
    keys_restored,
    /// Entries committed.
    committed,
    /// Responses to requests.
    answered,
    /// Refusals of requests.
    refused,
    /// Requests refused because of low disk space.
    refused_for_space,
    /// Requests of unknown actors that were refused.
    unknown_actors_refused,
    /// Retries.
    asked_again,
    /// Responses to retried requests.
    answered_again,
    /// Requests that a client has abandoned.
    given_up,
    /// Reads from snapshots.
    reads,
    /// Confirmed linearizable reads.
    read_indexes,
    /// Refused queries.
    questions_refused,
    /// Transactions reported as invalid.
    invalid,
    /// Receipts handed out.
    receipts,
    /// Ledger reads for lagging followers.
    reads_for_peers,
    /// Snapshots on disks.
    snapshots,
    /// Starts from a snapshot.
    starts_from_snapshots,
    /// Files with history that a lying sender has changed or cut, and that the new node has refused.
    forged_files_refused,
    /// Copies that a node has taken after an absence.
    absences_skipped,
    /// Those that have replaced the end of its log.
    absences_with_replaced_entries,
    /// Nodes that copied the ledger and the state of another one.
    copies,
    /// Copies that ended early, because the sender failed or the new node lost power.
    copies_interrupted,
    /// Steps of disks during copies.
    copy_steps,
    /// Receipts of transactions whose blocks are archived.
    receipts_archived,
    /// States of nodes that were compared with the announced ones.
    states_compared,
    /// Reads of entries that have left memory.
    reads_from_disk,
    /// Decisions of members.
    decisions,
    /// Configuration changes.
    changes,
    /// New service keys.
    rotations,
    /// Pauses after a stop of all nodes, which members began to end.
    network_pauses,
    /// Nodes that learned of their removal.
    removed,
    /// Nodes against which another one held a proof.
    lies_proven,
    /// Those that were ejected.
    liars_ejected,
    /// Branches of a leader with two histories that nodes dropped.
    branches_dropped,
    /// Runs that ended with two histories, of which members must choose one.
    forks_left_to_members,
    /// Lies while voters co-sign.
    lies_beside_certificates,
    /// Messages that a liar has altered.
    messages_altered,
    /// Those that it has withheld.
    messages_withheld,
    /// Those that it has sent again, to any peer.
    messages_replayed,
    /// Messages of nodes after their removal.
    messages_of_removed_nodes,
    /// Co-signers with an old disk.
    cosigners_rolled_back,
    /// Copies with a forged state from which a node has not started.
    forged_copies_refused,
    /// Nodes that have stayed dead.
    nodes_lost,
    /// Decisions that members have given up after a refusal.
    attempts_refused,
    /// Statements of an assembly that are in the ledger.
    statements_written,
    /// Those that a node has refused.
    statements_refused,
    /// Certificates for receipts.
    certified_receipts,
    /// Transactions that nodes executed again with the same result.
    reexecuted,
    /// Transactions that a follower had executed for the leader.
    speculations_used,
    /// Requests whose speculations were of little use.
    conflicts,
    /// Messages to and from relays and proxies.
    relayed,
    /// Restarts to renew a lease.
    lease_restarts,
    /// Disks rolled back.
    roll_backs,
    /// Disks of leaders rolled back.
    leaders_rolled_back,
    /// Nodes refused after a rollback.
    roll_backs_refused,
    /// Logs refused because the host had added unsigned entries.
    forgeries_refused,
    /// Calls that adapters have scheduled.
    due_calls,
    /// Queries of companions that the worker has failed to answer.
    companion_queries_failed,
    /// Transfers of a token with access rules.
    transfers,
    /// Reads that access rules have refused or filtered.
    reads_denied,
    /// Payloads that a node has copied from another.
    payloads_copied,
    /// Files of deleted payloads that nodes have removed.
    payloads_removed,
    /// Payloads that the network has deleted at their expiry.
    payloads_expired,
    /// Messages that users have deleted.
    messages_deleted,
    /// Requests to a source.
    fetches,
    /// Questions with a value.
    questions_answered,
    /// Questions that have ended without one.
    questions_failed,
    /// Bonds that went back to their depositor.
    bonds_released,
    /// Bonds that went to the fund.
    bonds_forfeited,
    /// Runs in which too few organisations had co-signing voters to generate a key for the vault.
    runs_without_vault,
    /// Wrong messages of a node with a share of the vault's key.
    lies_of_holders,
    /// Reorganisations of the Bitcoin chain.
    reorganisations,
    /// Deposits of bitcoin that were minted.
    deposits_minted,
    /// Withdrawals that were paid.
    withdrawals_paid,
    /// Bitcoin transactions that nodes signed before the faults ended.
    signed_during_faults,
    /// Keys of the vault after the first one.
    vault_keys_replaced,
    /// Batches of Sawtooth that had read an outdated value.
    batches_in_conflict,
    /// Transactions of Corda that spent a state again.
    double_spends_refused,
    /// Decisions that the network has refused with a true reason.
    decisions_refused,
    /// Requests for a new protocol that members have repeated, because a lease was restarting a node.
    protocol_votes_repeated,
    /// Nodes whose lease has ended.
    suspensions,
    /// Snapshots that a node has kept when its key was replaced.
    snapshots_of_earlier_keys,
    /// Changed, truncated or old forms of these that the node has refused.
    forged_snapshots_refused,
    /// Disaster recoveries.
    recoveries,
    /// Copies that the co-signers have confirmed. A few seeds with all adapters have them too.
    copies_certified,
    /// Receipts of transactions that have outlived the retention period.
    receipts_deleted,
    /// Rises of fees that have evicted a transaction of the vault.
    fee_spikes,
    /// Mints that a paused token has refused, and has accepted later.
    mints_repeated,
    /// Debts of the vault that members have ended by a vote.
    debts_settled,
    /// Withdrawals that were repeated after a recovery, and not paid again.
    withdrawals_held,
    /// Lifetimes at whose end the nodes have paid out all bitcoin.
    payouts_by_nodes,
    /// Lifetimes at whose end the council has done so.
    payouts_by_council,
    /// Blocks from before the vote on hybrid keys in which the oracle has read messages.
    blocks_exposed,
    /// Later blocks with messages, which it could not read.
    blocks_protected,
    /// Hybrid epochs that it has opened with the keys of their auditors.
    hybrid_epochs_granted,
}
