//! Privacy groups once the state has a horizon.

use super::*;
use crate::common::horizon::{LOSSES, PRUNED};

#[test]
fn a_group_keeps_its_state_and_loses_its_history() {
    for loss in LOSSES {
        let mut network = Network::of_parties();
        let parties = To::Parties(vec![2]);
        let (group, cell) = network.deploy_cell(1, &parties);
        let marker = network.send_private(1, &parties, cell.into(), word(7))["commitmentHash"].take();
        network.move_horizon(loss);
        assert_eq!(network.read_cell(2, &group, cell), word(7));
        network.send_private(1, &parties, cell.into(), word(8));

        assert_eq!(network.result("priv_getLogs", json!([group, {}])).as_array().unwrap().len(), 1);
        assert_eq!(network.error("priv_getLogs", json!([group, {"fromBlock": "0x1"}])).0, PRUNED);
        assert_eq!(network.error("priv_call", json!([group, {"to": cell}, "0x2"])).0, PRUNED);
        if loss.keeps_indexes() {
            assert_eq!(network.error("priv_getTransactionReceipt", json!([marker])).0, PRUNED);
        }
        assert_eq!(network.as_party(3).result("priv_getTransactionReceipt", json!([marker])), Value::Null);
    }
}
