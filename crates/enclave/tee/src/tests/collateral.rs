//! Intel lowers its verdict on an unchanged machine.

use std::sync::{Arc, Mutex};

use synod_attest::{Platform, PlatformRule, Policy, TcbStatus, Tee};
use synod_pki::cloud::Cloud;
use synod_pki::machine::Machine;

use crate::endorsements::Endorsed;
use crate::source::Source;

#[test]
fn collateral_that_peers_would_refuse_waits_for_the_members() {
    let machine = Machine::default();
    let [good, lowered] =
        ["UpToDate", "OutOfDate"].map(|status| machine.quote(Platform::Tdx, status, |report| report[520..].fill(0)));
    let file = Arc::new(Mutex::new(good.endorsements.clone()));
    let start = |earlier| {
        let report = good.report.clone();
        let file = Arc::clone(&file);
        let source = Source::new(Tee::Tdx, move |_| Ok(report.clone()), move || Ok(file.lock().unwrap().clone()));
        Endorsed::new(source, machine.roots()).continuing(earlier)
    };
    let accepting = |statuses: &[TcbStatus]| {
        let rule = PlatformRule { tcb_statuses: statuses.iter().copied().collect(), ..PlatformRule::default() };
        Some(Policy { platforms: [(Tee::Tdx, rule)].into(), ..Policy::default() })
    };
    let verdict = |node: &Endorsed| node.check(Cloud::NOW).unwrap().claims.tcb_status.unwrap();

    let node = start(Vec::new());
    node.set_rules(accepting(&[]));
    assert_eq!(verdict(&node), TcbStatus::UpToDate);
    file.lock().unwrap().clone_from(&lowered.endorsements);
    assert_eq!(verdict(&node), TcbStatus::UpToDate);
    assert!(node.status().is_valid && node.status().is_file_refused);

    let restarted = start(node.items());
    assert_eq!(verdict(&restarted), TcbStatus::UpToDate);
    restarted.set_rules(accepting(&[TcbStatus::OutOfDate]));
    assert_eq!(verdict(&restarted), TcbStatus::OutOfDate);
    assert_eq!(restarted.items(), lowered.endorsements);
    assert!(!restarted.status().is_file_refused);

    assert_eq!(verdict(&start(vec![b"no longer valid".to_vec()])), TcbStatus::OutOfDate);
}
