//! A horizon does not show which hidden records have existed.

use super::*;
use crate::common::horizon::{LOSSES, PRUNED};

fn audited_world() -> (World, Client) {
    let auditor = Client { path: "main/audit".into(), ..org(5) };
    let mut settings = settings("confidential");
    settings["auditors"] = json!([auditor.actor.id.to_hex()]);
    (World::with(&settings), auditor)
}

#[test]
fn a_deleted_transaction_looks_absent() {
    for loss in LOSSES {
        let (mut world, auditor) = audited_world();
        let hash = world.send(1, world.notes, note(1, B256::ZERO));
        world.network.move_horizon(loss);
        world.send(1, world.notes, note(1, B256::ZERO));
        for method in [
            "eth_getTransactionByHash",
            "eth_getTransactionReceipt",
            "debug_getRawTransaction",
            "debug_traceTransaction",
            "synod_getSeqno",
            "synod_getEventProof",
        ] {
            let absent = world.rpc(&org(2), method, json!([B256::repeat_byte(1)]));
            assert_eq!(world.rpc(&org(2), method, json!([hash])), absent, "{method}");
            if loss.keeps_indexes() {
                assert_eq!(world.rpc(&auditor, method, json!([hash]))["error"]["code"], PRUNED, "{method}");
            }
        }
    }
}

#[test]
fn a_search_from_before_the_horizon_is_refused() {
    for loss in LOSSES {
        let mut world = World::new();
        world.send(1, world.notes, note(1, B256::ZERO));
        world.network.move_horizon(loss);
        assert_eq!(world.result(&org(1), "eth_getBlockByNumber", json!(["latest", false]))["number"], "0x2");
        world.send(1, world.notes, note(1, B256::ZERO));

        let from = |block: &str| json!([{"address": world.notes, "fromBlock": block}]);
        let [old, earliest] = ["0x2", "earliest"].map(from);
        assert_eq!(world.rpc(&org(1), "eth_getLogs", old)["error"]["code"], PRUNED);
        assert_eq!(world.result(&org(1), "eth_getLogs", earliest).as_array().unwrap().len(), 1);
    }
}

#[test]
fn the_list_of_audits_begins_at_the_horizon() {
    for loss in LOSSES {
        let (mut world, auditor) = audited_world();
        let member = Client { actor: ActorFacts { kind: ActorKind::Member, ..org(6).actor }, ..org(6) };
        world.result(&auditor, "eth_getLogs", json!([{}]));
        let horizon = world.network.move_horizon(loss);
        world.result(&auditor, "eth_getLogs", json!([{"fromBlock": "earliest"}]));

        let records = world.result(&member, "synod_getAudits", json!([]));
        assert_eq!(records.as_array().unwrap().len(), 1);
        assert_eq!(world.result(&member, "synod_getAudits", json!([format!("{:#x}", horizon.0)])), records);
        assert_eq!(world.rpc(&member, "synod_getAudits", json!(["0x1"]))["error"]["code"], PRUNED);
    }
}
