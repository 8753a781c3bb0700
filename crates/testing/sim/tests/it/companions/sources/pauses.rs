//! Servers that ask for a pause.

use super::*;

fn busy(status: u16, pause: Duration) -> Attempt {
    Attempt { retry_after: Some(pause), ..response(status) }
}

#[test]
fn retry_after_pauses_the_questions_of_all_actors() {
    for (status, seconds) in [(429, 60), (503, 60), (403, 60), (404, 0), (409, 0), (401, 0)] {
        let mut driver = leader(600);
        let ticket = fetch_next(&mut driver);
        assert!(reported_failure(driver.send(Event::Fetched(ticket, busy(status, 60 * SECOND)))).is_some());
        put_question(&mut driver, 1, "prices");
        assert!(driver.send(Event::Changed).is_empty());
        let actions = driver.wait(600 * SECOND);
        assert_eq!(fetch(&mut driver, actions).1, "/1");
        assert_eq!(driver.now.seconds(), seconds, "{status}");
    }
}

#[test]
fn a_question_that_has_its_turn_pauses_too() {
    let mut driver = leader(600);
    let ticket = fetch_next(&mut driver);
    put_question(&mut driver, 1, "prices");
    assert!(matches!(only(driver.commit()), Action::CatchUp));
    driver.send(Event::Fetched(ticket, busy(429, 60 * SECOND)));
    assert!(driver.send(CURRENT).is_empty() && driver.wait(59 * SECOND).is_empty());
    let actions = driver.wait(SECOND);
    assert_eq!(fetch(&mut driver, actions).1, "/1");
}

#[test]
fn questions_fail_during_a_long_pause_of_at_most_an_hour() {
    let mut driver = leader(6);
    let ticket = fetch_next(&mut driver);
    put_question(&mut driver, 1, "prices");
    assert!(driver.commit().is_empty());
    let mut actions = driver.send(Event::Fetched(ticket, busy(429, Duration::MAX)));
    assert!(matches!(actions[..], [Action::Warn(_), Action::Submit(..), Action::Submit(..)]));
    assert_eq!(reported_failure(actions.split_off(2)), Some(Failure::Unreachable));

    assert_eq!(send(&mut driver, Method::Get, "/", || response(200)), (vec![], Some(Failure::Unreachable)));
    assert_eq!(send(&mut driver, Method::Post, "/", || response(200)), (vec![], Some(Failure::Interrupted)));
    driver.wait(3_600 * SECOND);
    assert_eq!(send(&mut driver, Method::Get, "/", || response(200)).1, None);
}

#[test]
fn pauses_in_a_row_count_as_one() {
    let mut driver = leader(600);
    let ticket = fetch_next(&mut driver);
    driver.send(Event::Fetched(ticket, busy(503, 200 * SECOND)));
    put_question(&mut driver, 1, "prices");
    put_question(&mut driver, 1, "prices");
    assert!(driver.commit().is_empty());
    let actions = driver.wait(200 * SECOND);
    let (ticket, _) = fetch(&mut driver, actions);
    let mut actions = driver.send(Event::Fetched(ticket, busy(503, 200 * SECOND)));
    assert_eq!(reported_failure(actions.split_off(2)), Some(Failure::Unreachable));
}

#[test]
fn a_leader_tries_one_new_token() {
    let (keys, failure) = send(&mut leader(600), Method::Get, "/", || busy(401, Duration::ZERO));
    assert_eq!((keys.len(), failure), (2, Some(Failure::ServerRefused)));
}

#[test]
fn a_late_response_ends_a_series_of_pauses() {
    for status in [200, 402, 404] {
        let mut driver = leader(600);
        let slow = fetch_next(&mut driver);
        let refused = fetch_next(&mut driver);
        driver.send(Event::Fetched(refused, busy(429, 160 * SECOND)));
        driver.wait(25 * SECOND);
        driver.send(Event::Fetched(slow, response(status)));
        driver.wait(135 * SECOND);
        let refused = fetch_next(&mut driver);
        assert!(matches!(only(driver.send(Event::Fetched(refused, busy(429, 160 * SECOND)))), Action::Submit(..)));
    }
}
