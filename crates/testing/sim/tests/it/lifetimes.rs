//! Lifetimes of networks: drawn ones, and the shortest sequences that have shown a fault.

use synod_sim::Probes;
use synod_sim::lifetimes::{Kind, Lifetime};

use crate::seeds::seeds_of_ci;

// Seeds take the rules of the founding in turn.
const PLAIN: u64 = 0;
const RELEASED: u64 = 2;
const COSIGNED: u64 = 15;
const RELEASED_COSIGNED: u64 = 5;
const WITH_LIARS: u64 = 3;

#[track_caller]
fn run(lifetime: &Lifetime) -> Probes {
    lifetime.run(false).unwrap_or_else(|failure| panic!("{failure}")).0.probes
}

fn with_operations(seed: u64, operations: &str) -> Lifetime {
    Lifetime {
        seed,
        has_vault: false,
        switches_keys: false,
        operations: operations.split(',').map(|operation| operation.parse().unwrap()).collect(),
    }
}

#[test]
fn drawn_lifetimes_keep_all_promises() {
    for seed in seeds_of_ci("lifetimes") {
        let (report, coverage) = Lifetime::draw(seed).run(false).unwrap_or_else(|failure| panic!("{failure}"));
        let done = coverage.iter().filter(|((_, mode), _)| ["plain", "co-signed"].contains(mode));
        assert!((40..=41).contains(&done.map(|(_, count)| count).sum::<u64>()), "seed {seed}: {coverage:?}");
        let probes = report.probes;
        assert!(probes.recoveries > 0 && probes.decisions > 30, "seed {seed}: {probes:?}");
    }
}

/// The only node has archived a co-signed block, and its archive is offline.
#[test]
fn an_archived_certificate_does_not_count_as_damaged() {
    let lifetime = with_operations(706, "remove-node:0,remove-node:4,remove-node:0,archive:0");
    assert!(run(&lifetime).receipts_archived > 0);
}

#[test]
fn drawn_lifetimes_with_a_vault_keep_all_promises() {
    for seed in seeds_of_ci("vault") {
        let probes = run(&Lifetime::draw_with_vault(seed));
        assert_eq!(probes.payouts_by_nodes + probes.payouts_by_council, 1, "seed {seed}");
    }
}

#[test]
fn logarithms_open_a_lifetime_only_up_to_its_switch() {
    let mut total = Probes::default();
    for seed in seeds_of_ci("switch") {
        let probes = run(&Lifetime { switches_keys: true, ..Lifetime::draw(seed) });
        assert!(probes.blocks_exposed > 0 && probes.blocks_protected > 0, "seed {seed}: {probes:?}");
        total.add(&probes);
    }
    assert!(total.hybrid_epochs_granted > 0 && total.starts_from_snapshots > 0, "{total:?}");
}

#[test]
fn a_cosigned_network_grows_again_after_a_recovery() {
    let probes = run(&with_operations(COSIGNED, "backup,recover"));
    assert!(probes.recoveries == 1 && probes.certified_receipts > 0, "{probes:?}");
}

#[test]
fn a_cosigned_network_outlives_its_founding_nodes() {
    let probes =
        run(&with_operations(COSIGNED, "replace-machine,replace-machine,replace-machine,replace-machine,add-node"));
    assert!(probes.changes >= 14 && probes.certified_receipts > 0, "{probes:?}");
}

#[test]
fn new_nodes_of_a_cosigned_network_copy_certified_snapshots() {
    let probes = run(&Lifetime::draw(10));
    assert!(probes.copies_certified > 0, "{probes:?}");
}

#[test]
fn members_cannot_admit_nodes_that_a_restart_would_need() {
    for seed in [PLAIN, COSIGNED] {
        let (report, coverage) = with_operations(seed, "admit-too-many,restart-all").run(false).unwrap();
        assert!(coverage.keys().any(|(kind, _)| *kind == Kind::AdmitTooMany));
        assert_eq!(report.probes.decisions_refused, 1);
    }
}

#[test]
fn a_recovery_counts_no_retired_key_and_no_minority() {
    let operations = "add-member,add-member,replace-actor-key,remove-member:1,backup,replace-actor-key,recover";
    assert_eq!(run(&with_operations(PLAIN, operations)).recoveries, 1);
}

#[test]
fn members_operate_beside_liars_and_replace_them() {
    let operations = "admit-too-many,rotate-service,add-member,restart-all,replace-actor-key,add-validator,recover";
    let probes = run(&with_operations(WITH_LIARS, operations));
    assert!(probes.lies_beside_certificates > 0 && probes.messages_replayed > 0, "{probes:?}");
}

/// These seeds take snapshots, without and with co-signatures. The first operations fill the ledger.
#[test]
fn nodes_with_new_keys_start_from_their_snapshots() {
    let filling = "add-member,add-member,rotate-service,add-member,add-member,remove-member,rotate-service";
    for seed in [1, 16] {
        let probes =
            run(&with_operations(seed, &format!("{filling},renew-node-key,renew-node-key:1,renew-node-key:2")));
        assert!(probes.snapshots_of_earlier_keys > 0 && probes.starts_from_snapshots > 0, "seed {seed}: {probes:?}");
        assert!(probes.forged_snapshots_refused > 0, "seed {seed}: {probes:?}");
    }
}

#[test]
fn a_suspension_leaves_the_share_with_its_owner() {
    assert_eq!(run(&with_operations(PLAIN, "toggle-leases,maintenance")).suspensions, 1);
}

#[test]
fn members_raise_the_protocol_while_a_lease_restarts_a_node() {
    assert!(run(&with_operations(RELEASED, "toggle-leases,raise-protocol")).protocol_votes_repeated > 0);
}

#[test]
fn a_write_is_repeated_if_members_require_signatures_meanwhile() {
    let operations = ["toggle-signed-requests"; 20].join(",");
    assert!(run(&with_operations(COSIGNED, &operations)).decisions > 20);
}

#[test]
fn an_admission_does_not_suspend_a_node_that_has_just_returned() {
    let operations = "toggle-leases,raise-protocol,maintenance,toggle-cosigning,rotate-service,add-node,lose-disk";
    assert!(run(&with_operations(RELEASED_COSIGNED, operations)).lease_restarts > 0);
}

#[test]
fn the_same_lifetime_gives_the_same_event_log() {
    let lifetime = with_operations(PLAIN, "add-member,replace-actor-key,replace-machine,recover");
    assert_eq!(lifetime.run(false), lifetime.run(false));
}

#[test]
fn a_lifetime_with_a_vault_pays_out_every_satoshi() {
    let operations = "toggle-token,deposit,deposit:1,reorganise,mine,toggle-token,renew-node-key,remove-two-nodes,\
                      backup,fee-spike:1,replace-vault-key,mine,recover";
    let probes = run(&Lifetime { has_vault: true, ..with_operations(1, operations) });
    assert!(probes.mints_repeated > 0 && probes.withdrawals_held > 0 && probes.decisions_refused > 0, "{probes:?}");
    assert_eq!(probes.payouts_by_nodes + probes.payouts_by_council, 1);
}

/// The payout waits until no call is due. The removed member has sent the last transaction, and was to pay for an empty block.
#[test]
fn empty_blocks_follow_the_transaction_of_a_removed_member() {
    let probes = run(&Lifetime { has_vault: true, ..with_operations(3, "add-member,remove-member:2") });
    assert_eq!(probes.payouts_by_nodes + probes.payouts_by_council, 1);
}

/// These seeds take snapshots, without and with co-signatures.
#[test]
fn a_network_grows_and_recovers_after_deletions() {
    let operations = "archive,toggle-retention,add-node,renew-node-key,restart-all,backup,recover,toggle-retention";
    for seed in [1, 16] {
        let probes = run(&with_operations(seed, operations));
        assert!(probes.receipts_deleted > 0 && probes.recoveries == 1, "seed {seed}: {probes:?}");
    }
}

/// With a validator, nodes keep earlier states to check accusations.
#[test]
fn an_earlier_state_does_not_hold_up_a_deletion() {
    let probes = run(&with_operations(PLAIN, "recover,add-validator,add-node:1,replace-machine,toggle-retention"));
    assert!(probes.receipts_deleted > 0, "{probes:?}");
}
