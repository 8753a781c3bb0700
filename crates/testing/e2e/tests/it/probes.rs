//! Load balancers ask nodes for `/liveness` and `/readiness`, without a certificate.

use std::io::Write;

use synod_e2e::{Client, Node, RunningNode, Sandbox, Tls, wait_until};

/// The status of the answer; `None` without one.
fn probe(node: &Node, path: &str) -> Option<u16> {
    let mut tls = Tls::connect(&node.address, None, &[]).ok()?;
    tls.write_all(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).ok()?;
    let answer = String::from_utf8(tls.read_rest()).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n")?;
    assert_eq!(body, "", "{head}");
    head.split(' ').nth(1)?.parse().ok()
}

/// Waits for this status of readiness, at which the node must be alive.
fn wait_for(what: &str, node: &Node, readiness: u16) {
    wait_until(what, || (probe(node, "/readiness") == Some(readiness)).then_some(()));
    assert_eq!(probe(node, "/liveness"), Some(200), "{what}");
}

#[test]
fn nodes_are_ready_only_with_keys_and_a_majority() {
    let sandbox = Sandbox::start();
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let (node, others) = stopped.nodes.split_first().unwrap();
    let as_actor = |path: &str| Client::connect(&node.address, &identity).unwrap().get(path).map(|it| it.status).ok();

    let mut first = RunningNode::start(&node.dir);
    wait_for("a locked node is not ready", node, 503);
    assert!(!first.said().contains("the node is running"), "{}", first.said());
    assert_eq!((as_actor("/readiness"), as_actor("/node/status")), (Some(503), None));
    // It still stops on request.
    first.stop();

    let _first = RunningNode::start(&node.dir);
    let mut others: Vec<_> = others.iter().map(|other| RunningNode::start(&other.dir)).collect();
    stopped.nodes.iter().for_each(|node| wait_for("all nodes are ready", node, 200));
    wait_until("actors get the same answer", || (as_actor("/readiness") == Some(200)).then_some(()));

    others.iter_mut().for_each(RunningNode::kill);
    wait_for("a node without a majority is not ready", node, 503);
    assert_eq!(as_actor("/node/status"), Some(200));
}
