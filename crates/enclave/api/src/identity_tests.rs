use rcgen::{ExtendedKeyUsagePurpose, KeyUsagePurpose, date_time_ymd};
use synod_governance::bounded::{Name, Set};
use synod_governance::{Pins, Role};
use synod_pki::{Holder, Organisation, ca, leaf, leaf_but, make, until};
use synod_types::{Seqno, TxId, View};

use super::*;
use crate::testing::{Tables, World, settle};

/// Pins leaves to this unit.
fn pins(unit: &str) -> Pins {
    Pins { organizational_unit: Set::new([Name::new(unit).unwrap()]).unwrap(), ..Pins::default() }
}

fn tables(house: &Organisation) -> Tables {
    Tables::default().with(Role::Member, &house.actor.certificate, pins("gov"))
}

fn prove(world: &World, chain: Vec<Vec<u8>>) -> Result<ActorId, (u16, &'static str)> {
    let proved = Identity::authenticate(&world.service, chain, [0; 32]);
    proved.map(|identity| identity.client().actor()).map_err(|failure| (failure.status, failure.code))
}

#[test]
fn valid_chains_authenticate_and_others_get_the_reason() {
    let (world, house) = (World::new(), Organisation::new("house"));
    let single = make("single", None, |_| ());
    world.govern(&tables(&house).with(Role::Participant, &single.certificate, Pins::default()));
    let clerk = leaf("clerk", &house.treasury, "gov");
    let id = |holder: &Holder| Ok(holder.certificate.actor_id());
    assert_eq!(prove(&world, house.chain(&clerk, &house.treasury)), id(&house.actor));
    assert_eq!(prove(&world, vec![single.der()]), id(&single));

    let under = |change: fn(&mut rcgen::CertificateParams)| {
        house.chain(&leaf_but("odd", &house.treasury, "gov", change), &house.treasury)
    };
    let elsewhere = ca("elsewhere", None);
    let refused = [
        ("NotAuthorized", vec![make("unknown", None, |_| ()).der()]),
        ("NotAuthorized", Vec::new()),
        ("NotAuthorized", vec![clerk.der(), house.treasury.der()]),
        ("CertificateExpired", under(|params| params.not_after = date_time_ymd(2024, 1, 1))),
        ("CertificateNotValidYet", under(|params| params.not_before = date_time_ymd(2089, 1, 1))),
        ("NotAuthorized", vec![leaf("clerk", &elsewhere, "gov").der(), elsewhere.der(), house.actor.der()]),
        ("CertificatePinned", house.chain(&leaf("cook", &house.kitchen, "cooks"), &house.kitchen)),
        ("CertificateUsage", under(|params| params.key_usages = vec![KeyUsagePurpose::KeyEncipherment])),
        ("CertificateUsage", under(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth])),
        ("CertificateRefused", vec![clerk.der(); 9]),
        ("CertificateRefused", vec![b"no certificate".to_vec()]),
    ];
    for (code, chain) in refused {
        assert_eq!(prove(&world, chain), Err((403, code)));
    }
    world.govern(&tables(&house).with_crl(&house.actor.certificate, 1, house.actor.crl(1, &[&house.treasury])));
    assert_eq!(prove(&world, house.chain(&clerk, &house.treasury)), Err((403, "CertificateRevoked")));
}

#[test]
fn errors_do_not_reveal_whose_certificate_was_presented() {
    let (house, unknown) = (Organisation::new("house"), ca("unknown", None));
    let own = |change: fn(&mut rcgen::CertificateParams)| leaf_but("own", &unknown, "gov", change);
    let clerk = leaf("clerk", &house.treasury, "gov");
    let chains = [
        vec![own(|_| ()).der(), house.actor.der()],
        vec![own(|_| ()).der(), unknown.der(), house.actor.der()],
        vec![own(|params| params.not_after = date_time_ymd(2024, 1, 1)).der(), house.actor.der()],
        vec![own(|params| params.not_before = date_time_ymd(2089, 1, 1)).der(), house.actor.der()],
        vec![own(|params| params.key_usages = vec![KeyUsagePurpose::KeyEncipherment]).der(), house.actor.der()],
        vec![own(|_| ()).der(), clerk.der(), house.treasury.der(), house.actor.der()],
        vec![own(|_| ()).der(), house.actor.der(), b"no certificate".to_vec()],
        vec![house.treasury.der(), house.kitchen.der()],
    ];
    let responses = |tables: &Tables| {
        let world = World::new();
        world.govern(tables);
        let response = |chain: &Vec<Vec<u8>>| {
            let failure = Identity::authenticate(&world.service, chain.clone(), [0; 32]).err().unwrap();
            (failure.status, failure.code, failure.message, failure.hint)
        };
        chains.iter().map(response).collect::<Vec<_>>()
    };
    let other = make("other", None, |_| ());
    let without = Tables::default().with(Role::Member, &other.certificate, Pins::default());
    let with = [tables(&house), tables(&house).with_crl(&house.actor.certificate, 1, house.actor.crl(1, &[&clerk]))];
    for with in with {
        assert_eq!(responses(&with), responses(&without));
    }
}

/// Whether a session of a clerk of the treasury survives this change of the tables.
async fn continues(change: impl FnOnce(&Organisation, Tables) -> Tables) -> bool {
    let (world, house) = (World::new(), Organisation::new("house"));
    world.govern(&tables(&house));
    let clerk = leaf("clerk", &house.treasury, "gov");
    let identity = Identity::authenticate(&world.service, house.chain(&clerk, &house.treasury), [0; 32]).unwrap();
    let service = Arc::clone(&world.service);
    let ended = tokio::spawn(async move { identity.ended(&service).await });
    settle().await;
    assert!(!ended.is_finished());
    world.govern(&change(&house, tables(&house)));
    settle().await;
    let continues = !ended.is_finished();
    ended.abort();
    continues
}

#[tokio::test]
async fn sessions_end_when_their_chain_becomes_invalid() {
    assert!(!continues(|house, tables| tables.without(&house.actor.certificate)).await);
    assert!(!continues(|house, tables| tables.with(Role::Member, &house.actor.certificate, pins("board"))).await);
    let revoked = |house: &Organisation, tables: Tables| {
        let crl = house.actor.crl(1, &[&house.treasury]);
        tables.with_crl(&house.actor.certificate, 1, crl)
    };
    assert!(!continues(revoked).await);
    // The same key with another name and issuer: its leaves do not match.
    let replaced = |house: &Organisation, tables: Tables| {
        let other = ca("house", None);
        assert_eq!(other.certificate.actor_id(), house.actor.certificate.actor_id());
        tables.with(
            Role::Member,
            &make("house", None, |params| params.not_after = date_time_ymd(2089, 1, 1)).certificate,
            pins("gov"),
        )
    };
    assert!(!continues(replaced).await);
    let department = |house: &Organisation, tables: Tables| {
        tables.with(Role::Participant, &house.treasury.certificate, Pins::default())
    };
    assert!(!continues(department).await, "the nearer actor speaks");
}

#[tokio::test]
async fn unrelated_changes_do_not_end_sessions() {
    let unknown = |_: &Organisation, tables: Tables| {
        tables.with(Role::Participant, &make("other", None, |_| ()).certificate, Pins::default())
    };
    assert!(continues(unknown).await);
    assert!(continues(|house, tables| tables.with(Role::Participant, &house.actor.certificate, Pins::default())).await);
    let others_revoked = |house: &Organisation, tables: Tables| {
        let crl = house.actor.crl(1, &[&house.kitchen]);
        tables.with_crl(&house.actor.certificate, 1, crl)
    };
    assert!(continues(others_revoked).await);
}

#[test]
fn reauthentication_uses_the_current_tables() {
    let (world, house) = (World::new(), Organisation::new("house"));
    let first = tables(&house);
    world.govern(&first);
    let clerk = leaf("clerk", &house.treasury, "gov");
    let identity = Identity::authenticate(&world.service, house.chain(&clerk, &house.treasury), [0; 32]).unwrap();
    let client = identity.client();
    assert_eq!(client.validity().seqno.0, 1);
    assert!(client.validity().valid_until > world.service.committed.calendar.now());

    let other = first.with(Role::Participant, &make("other", None, |_| ()).certificate, Pins::default());
    world.govern(&other);
    assert_eq!(client.validity().seqno.0, 1, "as it was looked at");
    assert_eq!(client.reauthenticate(&world.service).unwrap().seqno.0, 2);
    assert_eq!(client.validity().seqno.0, 2);

    world.govern(&other.with_crl(&house.actor.certificate, 1, house.actor.crl(1, &[&house.treasury])));
    assert_eq!(client.reauthenticate(&world.service).unwrap_err().code, "CertificateRevoked");
    assert_eq!(client.validity().seqno.0, 2, "a leader refuses that");
}

#[tokio::test(start_paused = true)]
async fn sessions_end_when_their_leaf_expires() {
    let (world, house) = (World::new(), Organisation::new("house"));
    world.govern(&tables(&house));
    let end = world.service.committed.calendar.now().after(Duration::from_secs(3 * 86_400));
    let clerk = leaf_but("clerk", &house.treasury, "gov", |params| until(params, end));
    let identity = Identity::authenticate(&world.service, house.chain(&clerk, &house.treasury), [0; 32]).unwrap();
    let begun = Instant::now();
    assert_eq!(identity.ended(&world.service).await, "the client's certificates have expired");
    let took = begun.elapsed().as_secs();
    assert!((3 * 86_400 - 2..=3 * 86_400 + 1).contains(&took), "after {took} s");
}

/// The clock is behind the time of the blocks.
#[tokio::test(start_paused = true)]
async fn certificates_expire_by_ledger_time_if_the_clock_is_behind() {
    let noted: [fn(&World, Time); 2] = [
        |world, time| world.service.committed.record_block(TxId::new(View(2), Seqno(1)), time),
        |world, time| world.govern_at(&tables(&Organisation::new("house")), time),
    ];
    for note in noted {
        let (world, house) = (World::new(), Organisation::new("house"));
        let soon = world.service.committed.calendar.now().after(Duration::from_secs(3_600));
        let clerk = leaf_but("clerk", &house.treasury, "gov", |params| until(params, soon));
        let chain = house.chain(&clerk, &house.treasury);
        world.govern(&tables(&house));
        let identity = Identity::authenticate(&world.service, chain.clone(), [0; 32]).unwrap();
        let client = Arc::clone(identity.client());
        assert!(client.reauthenticate(&world.service).is_ok());
        let (service, begun) = (Arc::clone(&world.service), Instant::now());
        let ended = tokio::spawn(async move { identity.ended(&service).await });
        settle().await;
        note(&world, soon.after(Duration::from_secs(1)));
        assert_eq!(client.reauthenticate(&world.service).unwrap_err().code, "CertificateExpired");
        ended.await.unwrap();
        assert!(begun.elapsed() <= LOOK_AGAIN_AFTER, "after {:?}", begun.elapsed());
        assert_eq!(prove(&world, chain), Err((403, "CertificateExpired")));
    }
}

/// The single certificate of this name, valid until then.
fn single(end: Time) -> Holder {
    make("single", None, |params| until(params, end))
}

#[tokio::test(start_paused = true)]
async fn expired_actors_can_only_use_governance() {
    let world = World::new();
    let now = world.service.committed.calendar.now();
    let soon = now.after(Duration::from_secs(3_600));
    let (old, new) = (single(soon), single(soon.after(Duration::from_secs(86_400))));
    let first = Tables::default().with(Role::Member, &old.certificate, Pins::default());
    world.govern(&first);
    let identity = Identity::authenticate(&world.service, vec![new.der()], [0; 32]).unwrap();
    let client = Arc::clone(identity.client());
    assert_eq!(client.check_scope(), Ok(()), "before the registered certificate expires");

    world.service.committed.calendar.note(soon.after(Duration::from_secs(2)));
    assert_eq!(prove(&world, vec![old.der()]), Err((403, "CertificateExpired")));
    let validity = client.reauthenticate(&world.service).unwrap();
    assert_eq!(client.check_scope().unwrap_err().code, "CertificateExpired");
    assert!(validity.valid_until > soon.after(Duration::from_secs(2)), "long enough to renew it");

    // The members accept the new certificate, and the session has full access again.
    world.govern(&first.with(Role::Member, &new.certificate, Pins::default()));
    client.reauthenticate(&world.service).unwrap();
    assert_eq!(client.check_scope(), Ok(()));
}
