//! Platforms that make one report at a time, and take 3 s for each.

use std::thread;
use std::time::{Duration, Instant};

use synod_e2e::{Load, Sandbox, wait_until};

use crate::gateway::{Gateway, ask_at};

const NODES: usize = 7;

#[test]
#[ignore = "waits for slow reports for a minute"]
fn seven_nodes_and_a_gateway_stay_connected() {
    let sandbox = Sandbox::with_slow_reports(NODES);
    let metrics = |node| sandbox.client(node).get("/node/metrics").unwrap().text();
    let are_connected = || (0..NODES).all(|node| metrics(node).contains("\nsynod_peers_connected 6\n"));
    let reports = || sandbox.nodes.iter().map(|node| sandbox.slow_reports(node)).collect::<Vec<_>>();
    let channels = || sandbox.nodes.iter().map(|node| node.log().matches(" connected ").count()).sum::<usize>();
    wait_until("all nodes are connected", || are_connected().then_some(()));
    let (at_start, opened) = (reports(), channels());
    assert!(opened >= NODES * (NODES - 1));
    assert!(at_start.iter().all(|count| (1..=2).contains(count)), "one to get the keys, one to run: {at_start:?}");

    let (_gateway, url) = Gateway::start(&sandbox, &["--assurance", "operator-vouched"]);
    let load = Load::at(&sandbox.nodes, &sandbox.identity, 4, Duration::from_millis(50));
    let answers = call_concurrently(&url);
    let writes = load.stop().len();
    println!("{answers} answers of the gateway, {writes} writes; reports of each node: {:?}", reports());
    assert!(writes > 0 && are_connected());
    assert_eq!((reports(), channels()), (at_start.clone(), opened), "no further reports, and no new channels");
    assert!(metrics(0).contains("\nsynod_reports_total 1\n"));

    sandbox.synod(&["verify", "node"]).succeeded();
    assert_eq!(reports(), at_start.iter().map(|count| count + 1).collect::<Vec<_>>(), "it gets fresh reports");
}

/// Calls the gateway from 64 threads, for longer than a handshake may take. Returns the number of answers.
fn call_concurrently(url: &str) -> usize {
    let until = Instant::now() + Duration::from_secs(12);
    let call = || {
        let answer = ask_at(url);
        assert!(answer.contains(r#""result":"0x"#), "{answer}");
        thread::sleep(Duration::from_millis(100));
    };
    let caller = || std::iter::repeat_with(call).take_while(|()| Instant::now() < until).count();
    thread::scope(|scope| [(); 64].map(|()| scope.spawn(caller)).map(|thread| thread.join().unwrap()).iter().sum())
}
