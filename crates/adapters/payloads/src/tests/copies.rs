//! Who removes which copy.

use super::*;

const LATEST: &str = r#"{"quota_mib": 1, "unique_ids": true, "expiry": true, "revision": 2}"#;

/// Actor 1 has stored payload 2 with these holders.
fn stored_with(holders: &[u8]) -> (World, Value) {
    let mut world = World::default();
    world.write(|tx| Payloads.genesis(tx, LATEST.as_bytes()).is_ok());
    let created = world.create(1, holders, b"contract");
    (world, created)
}

/// Whether the nodes of actors 1 to 3 remove their files.
fn removals(world: &World) -> [bool; 3] {
    [1, 2, 3].map(|owner| {
        let answer = world.answer(&PayloadQuery::Deleted(Some(actor(owner)), PayloadIds([2].into())));
        answer == PayloadIds([2].into()).to_bytes()
    })
}

#[test]
fn a_holder_removes_only_its_own_copy() {
    let (mut world, created) = stored_with(&[1, 2, 3]);
    let removed = world.ask(2, Method::Delete, "2");
    assert_eq!(removed["deleted_by"], actor(2).to_hex());
    assert_eq!(removed["holders"], json!([actor(2).to_hex()]));
    let seqno = world.seqno;
    assert_eq!(world.ask(2, Method::Delete, "2"), removed);
    assert_eq!(world.seqno, seqno, "a repetition writes nothing");
    assert_eq!(world.ask(2, Method::Get, "")["payloads"], json!([removed]));

    let mut kept = created.clone();
    kept["holders"] = json!([actor(1).to_hex(), actor(3).to_hex()]);
    for reader in [1, 3] {
        assert_eq!(world.ask(reader, Method::Get, "2"), kept);
    }
    assert_eq!(removals(&world), [false, true, false]);
    assert_eq!([1, 2, 3].map(|holder| world.held_by(holder)), [vec![2], vec![], vec![2]]);

    let deleted = world.ask(1, Method::Delete, "2");
    assert_eq!(deleted["deleted_by"], actor(1).to_hex());
    assert_eq!(deleted["holders"], created["holders"], "all nodes that had the file must confirm");
    assert_eq!(removals(&world), [true; 3]);
}

#[test]
fn the_last_holder_frees_the_quota() {
    let (mut world, _) = stored_with(&[2, 3]);
    world.ask(2, Method::Delete, "2");
    assert_eq!(used(&world.state, actor(1)), CHARGED_BYTES_MIN);
    world.ask(3, Method::Delete, "2");
    assert_eq!(world.ask(1, Method::Get, "2")["deleted_by"], actor(3).to_hex());
    assert_eq!(used(&world.state, actor(1)), 0);
}

#[test]
fn later_settings_keep_the_revision() {
    let (mut world, _) = stored_with(&[1, 2]);
    world.write(|tx| Payloads.configure(tx, b"", br#"{"quota_mib": 2}"#).is_ok());
    world.ask(2, Method::Delete, "2");
    assert_eq!(world.held_by(1), [2]);
}

#[test]
fn the_revision_needs_protocol_8() {
    assert_eq!(Payloads.protocol_needed(LATEST.as_bytes()), 8);
    let of_protocol_7 = LATEST.replace(r#", "revision": 2"#, "");
    for settings in [r#"{"quota_mib": 1}"#, r#"{"quota_mib": 1, "revision": 2}"#, &of_protocol_7] {
        assert_eq!(with_defaults(settings.as_bytes(), 8).as_deref(), Some(LATEST), "{settings}");
    }
    assert_eq!(with_defaults(LATEST.as_bytes(), 8), None);
    assert!(Settings::parse(br#"{"quota_mib": 1, "revision": 3}"#).is_err());
}
