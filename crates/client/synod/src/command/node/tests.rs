use serde_json::{Value, json};

use super::*;

/// A status with the fields that every node sends, and these `others`.
fn status(role: &str, others: &Value) -> NodeStatus {
    let mut status = json!({"id": 2, "role": role, "view": 3, "last": "3.9", "committed": "3.8"});
    status.as_object_mut().unwrap().extend(others.as_object().unwrap().clone());
    serde_json::from_value(status).unwrap()
}

fn line_of(status: Result<NodeStatus, LinkError>) -> NodeLine {
    let entry = NodeEntry {
        is_encapsulated: false,
        id: NodeId(2),
        url: "https://127.0.0.1:7".into(),
        address: "127.0.0.1:7".parse().unwrap(),
        dir: None,
    };
    NodeLine::new(&entry, status)
}

fn line(role: Option<&str>) -> NodeLine {
    line_of(role.map(|role| status(role, &json!({"disk_low": true}))).ok_or(LinkError::TimedOut))
}

fn nodes(nodes: Vec<NodeLine>) -> Nodes {
    Nodes {
        nodes,
        state: None,
        certificates: Vec::new(),
        keys: None,
        margins: None,
        pause: None,
        wrong_clocks: Vec::new(),
        refusal: None,
        hybrid_keys: None,
        retention: None,
    }
}

fn expiring(holder: &str, name: &str, expires: u64) -> CertificateExpiring {
    CertificateExpiring { holder: holder.into(), name: name.into(), expires }
}

#[test]
fn the_answer_with_the_role_also_shows_the_faults() {
    let faults = json!({
        "damaged_files": [{"name": "a.chunk", "repaired": false}],
        "worker": {"running": false, "stalled": true, "seccomp": true, "landlock": true, "restarts": 2},
        "protocol": {"in_force": 6, "known": 8, "known_by_all": 7},
    });
    let shown = json!(line_of(Ok(status("follower", &faults))));
    for field in ["damaged_files", "worker", "protocol"] {
        assert_eq!(shown[field], faults[field]);
    }
}

#[test]
fn an_archive_that_fails_or_is_unknown_gets_a_warning() {
    for (role, archive_failing, expected) in [
        (Some("follower"), Some(true), Some("warning: the archive of node 2 is failing")),
        (Some("follower"), None, Some("warning: node 2 has not said whether its archive works")),
        (Some("follower"), Some(false), None),
        (None, None, None),
    ] {
        let warning = NodeLine { archive_failing, ..line(role) }.archive_warning();
        assert_eq!(warning.as_deref().and_then(|warning| warning.lines().next()), expected);
    }
}

#[test]
fn certificates_are_shown_with_their_remaining_days() {
    let all =
        [expiring("member", "North", 99), expiring("member", "South", 101), expiring("leaf", "desk", 100 + 3 * 86_400)];
    let text = certificates_text(&all, 100);
    let expected = "\ncertificates to renew\n         has expired  member North\nexpires within a day  member South\n\
                    \x20  expires in 3 days  leaf desk\n";
    assert_eq!(text, expected);
    assert_eq!(certificate_hints(&all).count(), 2);
    assert_eq!((certificates_text(&[], 100).as_str(), certificate_hints(&[]).count()), ("", 0));
}

#[test]
fn certificates_come_from_the_most_advanced_node() {
    let status = |committed: &str, told: Vec<CertificateExpiring>| {
        (NodeId(1), Ok(status("follower", &json!({"committed": committed, "certificates_expiring": told}))))
    };
    let lagging = vec![expiring("member", "North", 5)];
    let answers = [
        status("2.4", lagging),
        (NodeId(2), Err(LinkError::TimedOut)),
        status("2.9", vec![expiring("member", "South", 6)]),
    ];
    assert_eq!(latest(&answers).unwrap().certificates_expiring, [expiring("member", "South", 6)]);
}

#[test]
fn the_json_has_exactly_the_documented_fields() {
    let json = |line| serde_json::to_string(&nodes(vec![line])).unwrap();
    assert_eq!(
        json(line(Some("leader"))),
        r#"{"nodes":[{"id":2,"url":"https://127.0.0.1:7","pid":null,"role":"leader","view":3,"last":"3.9","committed":"3.8","disk_low":true,"archive_failing":null,"memory_low":false,"growth":null,"protocol":{"in_force":1,"known":1,"known_by_all":1},"worker":null,"dir":null,"problem":null}],"state":null,"certificates":[],"keys":null,"hybrid_keys":null}"#
    );
    assert_eq!(
        json(line(None)),
        r#"{"nodes":[{"id":2,"url":"https://127.0.0.1:7","pid":null,"role":null,"view":null,"last":null,"committed":null,"disk_low":null,"archive_failing":null,"memory_low":null,"growth":null,"protocol":null,"worker":null,"dir":null,"problem":"the response timed out"}],"state":null,"certificates":[],"keys":null,"hybrid_keys":null}"#
    );
}

fn usage_of_alpha(used: u64, quota: u64) -> StateUsage {
    let actors = vec![ActorUsage { id: "5f0c".into(), name: Some("Alpha".into()), used }];
    StateUsage { quota, actors, all_below: None }
}

#[test]
fn usage_is_shown_by_name_in_units_for_people() {
    let text = usage_text(&usage_of_alpha(3 << 29, 16 << 30));
    assert_eq!(text, "\nAlpha uses 1.5 GiB of state, of a quota of 16.0 GiB\n");
}

#[test]
fn an_actor_near_its_quota_gets_a_warning() {
    let warning = quota_warning(&usage_of_alpha(801, 1_000)).unwrap();
    assert!(warning.starts_with("warning: more than 80 % of the state quota is used by Alpha\n"), "{warning}");
    assert!(warning.contains("\nhint: ") && warning.contains("set_state_quota"), "{warning}");
    assert_eq!(quota_warning(&usage_of_alpha(800, 1_000)), None);
}

#[test]
fn nodes_with_low_disk_space_are_named() {
    let text = |roles: &[Option<&str>]| nodes(roles.iter().map(|role| line(*role)).collect()).space_text();
    let two = "\nlow on disk space: node 2, 2; if commits need them, applications cannot write\n";
    assert_eq!(text(&[Some("leader"), None, Some("follower")]), two);
    assert_eq!(text(&[None]), "");
}

#[test]
fn a_network_is_ready_once_all_answer_and_one_leads() {
    let nodes = |roles: &[Option<&str>]| nodes(roles.iter().map(|role| line(*role)).collect());
    let ready = |roles: &[Option<&str>]| nodes(roles).is_ready_but_for(0);
    assert!(ready(&[Some("leader"), Some("follower"), Some("follower")]));
    assert!(ready(&[Some("leader")]));
    assert!(!ready(&[Some("follower"), Some("follower")]));
    assert!(!ready(&[Some("leader"), None]));
    assert!(!ready(&[Some("leader"), Some("resuming")]));
    assert!(ready(&[Some("removed"), Some("leader"), Some("joining")]));
    assert!(!ready(&[Some("removed")]));
    assert!(nodes(&[Some("leader"), Some("follower"), None]).is_ready_but_for(1));
    assert!(!nodes(&[Some("leader"), None, None]).is_ready_but_for(1));
    assert!(!nodes(&[Some("follower"), Some("follower"), None]).is_ready_but_for(1));
}
