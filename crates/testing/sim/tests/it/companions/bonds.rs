use synod_sim::swarm::RuleSet;

use super::{Driver, built_in};

#[test]
fn a_node_without_bonds_asks_nothing() {
    let mut driver = Driver::new(built_in("bonds"), synod_log::kit(), RuleSet::Default);
    driver.is_leader = true;
    assert!(driver.commit().is_empty() && driver.sleeps());
    assert_eq!(driver.queries, 0);
}
