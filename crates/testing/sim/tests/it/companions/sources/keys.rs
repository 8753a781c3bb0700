//! Writes, and the lifetime of their idempotency keys.

use super::*;

/// Lets the next question reach the source. Returns the failure if the node reports one instead.
fn failure_of_next(driver: &mut Driver) -> Option<Failure> {
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    let mut actions = driver.send(CURRENT);
    actions.retain(|action| !matches!(action, Action::Warn(_)));
    match only(actions) {
        Action::Fetch(..) => None,
        report => reported_failure(vec![report]),
    }
}

#[test]
fn a_write_is_sent_for_half_the_lifetime_of_its_key() {
    for (method, lifetime, age, expected) in [
        (Method::Post, None, 300, None),
        (Method::Post, None, 301, Some(Failure::Interrupted)),
        (Method::Post, Some(3_600), 1_800, None),
        (Method::Post, Some(3_600), 1_801, Some(Failure::Interrupted)),
        (Method::Delete, Some(10), 6, Some(Failure::Interrupted)),
        (Method::Get, Some(10), 86_400, None),
    ] {
        let mut driver = leader(600);
        approve(&mut driver, "idempotency_key_seconds", lifetime.into());
        put_request(&mut driver, 0, "prices", method, "/");
        driver.now = driver.now.after(age * SECOND);
        assert_eq!(failure_of_next(&mut driver), expected, "{lifetime:?} {age}");
    }
}

#[test]
fn a_repeated_key_counts_from_its_first_question() {
    let mut driver = leader(600);
    for (path, expected) in [("/#1", None), ("/#1", None), ("/#1", Some(Failure::Interrupted)), ("/#2", None)] {
        put_request(&mut driver, 0, "prices", Method::Post, path);
        assert_eq!(failure_of_next(&mut driver), expected, "{path}");
        driver.wait(200 * SECOND);
    }
}

#[test]
fn a_contract_repeats_a_write_only_under_the_same_approval() {
    let mut driver = leader(600);
    send(&mut driver, Method::Post, "/#1", || Failure::TimedOut.into());
    approve(&mut driver, "headers", json!({"Stripe-Account": "another"}));
    for (path, expected) in [("/#1", Some(Failure::Interrupted)), ("/#2", None)] {
        put_request(&mut driver, 0, "prices", Method::Post, path);
        driver.wait(SECOND);
        assert_eq!(failure_of_next(&mut driver), expected, "{path}");
    }
}

#[test]
fn a_refusal_after_a_new_approval_proves_nothing() {
    let mut driver = leader(600);
    put_request(&mut driver, 0, "prices", Method::Post, "/#1");
    let actions = driver.commit();
    let (ticket, _) = fetch(&mut driver, actions);
    approve(&mut driver, "content_type", "text/xml".into());
    assert_eq!(reported_failure(driver.send(Event::Fetched(ticket, response(415)))), Some(Failure::Interrupted));
}

#[test]
fn status_400_may_refuse_only_the_client_certificate() {
    let mut driver = leader(600);
    let secret = json!({"origin": "https://prices.example", "purpose": {"certificate": []}, "encrypted": "00"});
    approve(&mut driver, "credential", json!({"certificate": secret}));
    let failures = [400, 402].map(|status| send(&mut driver, Method::Post, "/", || response(status)).1.unwrap());
    assert_eq!(failures, [Failure::Interrupted, Failure::ServerRefused]);
}

#[test]
fn a_repetition_stays_unknown_once_its_source_is_gone() {
    let mut driver = leader(600);
    send(&mut driver, Method::Post, "/#1", || Failure::TimedOut.into());
    driver.govern(|tx| SOURCES.remove(tx, &"prices".to_owned()));
    let failures = ["/#1", "/#2"].map(|path| send(&mut driver, Method::Post, path, || response(201)).1.unwrap());
    assert_eq!(failures, [Failure::Interrupted, Failure::SourceUnknown]);
}

#[test]
fn a_new_leader_repeats_a_write_only_under_the_same_approval() {
    let (mut driver, key) = with_open_write(7);
    driver.wait(200 * SECOND);
    let Action::Fetch(_, fetch) = next_action_under(&mut driver, 7) else { panic!("another action") };
    assert_eq!(fetch.idempotency_key, key);

    approve(&mut driver, "headers", json!({"Stripe-Account": "another"}));
    assert_eq!(reported_failure(vec![next_action_under(&mut driver, 7)]), Some(Failure::Interrupted));
}

#[test]
fn a_write_that_is_too_old_leaves_a_warning() {
    let mut driver = leader(600);
    put_request(&mut driver, 0, "prices", Method::Post, "/");
    driver.now = driver.now.after(301 * SECOND);
    driver.commit();
    assert!(matches!(&driver.send(CURRENT)[0], Action::Warn(warning) if warning.contains("idempotency_key_seconds")));
}
