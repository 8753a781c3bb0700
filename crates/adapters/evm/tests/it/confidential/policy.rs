//! What members decide: the policy and the auditors.

use synod_kv::{Lookup, MapName, State, Tx};
use synod_worker::{Then, Worker};

use super::*;

#[test]
fn networks_start_confidential() {
    let instance = |settings: &Value| {
        let writes = Worker::genesis(&[synod_evm::kit()], &[(EVM, settings.to_string().as_bytes())]).ok()?;
        Tx::resume(&State::default(), writes).get(&MapName::from_static("evm.instances"), b"main").cloned()
    };
    let default = instance(&json!({"instances": settings("")["instances"]}));
    assert_eq!(default, instance(&settings("confidential")));
    assert_ne!(default, instance(&settings("transparent")));
    assert_eq!(instance(&settings("secret")), None);
}

#[test]
fn what_was_public_stays_public() {
    let mut world = World::with(&settings("transparent"));
    let send = |world: &mut World| {
        let hash = world.send(1, world.notes, note(1, B256::ZERO));
        (hash, world.network.executed.as_ref().unwrap().outcomes[0].reply.is_private)
    };
    let (early, is_private) = send(&mut world);
    assert!(!is_private);
    world.network.configure(&settings("confidential")).unwrap();
    let (late, is_private) = send(&mut world);
    assert!(is_private);
    assert_eq!([early, late].map(|hash| world.sees_transaction(&org(2), hash)), [true, false]);
    world.network.configure(&settings("transparent")).unwrap();
    assert!(world.sees_transaction(&org(2), late));
}

#[test]
fn only_the_submitter_learns_the_seqno() {
    let mut world = World::new();
    let hashes = [(); 2].map(|()| world.send(1, world.notes, note(1, B256::ZERO)));
    let [first, second] = hashes.map(|hash| world.result(&org(1), "synod_getSeqno", json!([hash])));
    assert!(first.is_string() && second.is_string() && first != second, "{first} {second}");
    assert!(world.result(&org(2), "synod_getSeqno", json!([hashes[0]])).is_null());
    assert!(world.result(&org(1), "synod_getSeqno", json!([B256::ZERO])).is_null());
}

#[test]
fn auditors_read_everything_on_the_record() {
    let mut world = World::new();
    let hash = world.send(1, world.notes, note(1, B256::ZERO));
    let auditor = Client { path: "main/audit".into(), ..org(5) };
    let member = Client { actor: ActorFacts { kind: ActorKind::Member, ..org(6).actor }, ..org(6) };
    world.assert_unauthorized(&auditor, "eth_getTransactionByHash", json!([hash]), "not an auditor");

    let mut granted = settings("confidential");
    granted["auditors"] = json!([auditor.actor.id.to_hex()]);
    world.network.configure(&granted).unwrap();
    assert!(!world.sees_transaction(&org(5), hash) && !world.sees_transaction(&member, hash));
    assert!(world.sees_transaction(&auditor, hash));
    assert_eq!(world.count_logs(&auditor, world.notes), 1);

    let records = world.result(&member, "synod_getAudits", json!([]));
    assert_eq!((records.as_array().unwrap().len(), &records[1]["auditor"]), (2, &granted["auditors"][0]));
    assert_eq!(world.result(&member, "synod_getAudits", json!([records[1]["seqno"]])), json!([records[1]]));
    world.assert_unauthorized(&org(1), "synod_getAudits", json!([]), "only members");

    // No record, no read.
    world.network.actor = auditor.actor;
    let body = json!({"id": 1, "method": "eth_getTransactionByHash", "params": [hash]}).to_string();
    let plan = world.network.plan(Method::Post, &auditor.path, body.as_bytes());
    let Plan::Execute { then: Then::Finish(token), calls } = plan else { panic!("the request is not ordered") };
    let unrecorded = world.network.finish(&token, vec![Reply::text(503, "")]).body;
    assert_eq!(serde_json::from_slice::<Value>(&unrecorded).unwrap()["error"]["code"], -32005);

    // A used request ID brings back the reply of an earlier record.
    let recorded = world.network.execute(calls);
    let mut repeat = |body: &str, seconds| {
        world.network.time = world.network.time.after(std::time::Duration::from_secs(seconds));
        let plan = world.network.plan(Method::Post, &auditor.path, body.as_bytes());
        let Plan::Execute { then: Then::Finish(token), .. } = plan else { panic!("the request is not ordered") };
        String::from_utf8_lossy(&world.network.finish(&token, recorded.clone()).body).contains("result")
    };
    assert_eq!([repeat(&body, 1), repeat(&format!("{body} "), 0), repeat(&body, 10)], [true, false, false]);

    world.network.configure(&settings("confidential")).unwrap();
    world.assert_unauthorized(&auditor, "eth_getTransactionByHash", json!([hash]), "not an auditor");
}
