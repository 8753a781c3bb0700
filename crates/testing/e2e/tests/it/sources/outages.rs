//! Payments through a server that forgets its idempotency keys, with outages that are shorter and longer than their lifetime.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use synod_e2e::{Sandbox, wait_until};

use super::replay;
use super::server::{Server, header, ok};
use super::world::World;

const KEY_LIFETIME: Duration = Duration::from_secs(60);

/// What the bank does after it has paid.
#[derive(Clone, Copy, Default)]
enum Reaction {
    #[default]
    Responds,
    Disconnects,
    Hangs,
}

#[derive(Default)]
struct Books {
    /// When each key was last new to the bank.
    keys: BTreeMap<String, Instant>,
    /// The order of each payment.
    paid: Vec<u64>,
    reaction: Reaction,
}

/// Once it has forgotten a key, it pays an odd order again, and declines an even one for lack of funds.
fn bank(books: &Arc<Mutex<Books>>) -> Server {
    let books = Arc::clone(books);
    Server::reading(None, move |request, tls| {
        let key = header(request, "idempotency-key").to_owned();
        let order = request.rsplit('\n').next().unwrap().len() as u64;
        let mut books = books.lock().unwrap();
        if books.keys.get(&key).is_none_or(|first| first.elapsed() >= KEY_LIFETIME) {
            if order.is_multiple_of(2) && books.paid.contains(&order) {
                return tls.write_all(b"HTTP/1.1 402 Declined\r\n\r\n");
            }
            books.keys.insert(key, Instant::now());
            books.paid.push(order);
        }
        let reaction = books.reaction;
        drop(books);
        match reaction {
            Reaction::Responds => ok(tls, "paid"),
            Reaction::Disconnects => Ok(()),
            Reaction::Hangs => io::copy(tls, &mut io::sink()).map(drop),
        }
    })
}

struct Story {
    world: World,
    books: Arc<Mutex<Books>>,
    questions: usize,
}

impl Story {
    fn order(&mut self, orders: RangeInclusive<u64>, reaction: Reaction) {
        self.books.lock().unwrap().reaction = reaction;
        for first in orders.step_by(10) {
            self.world.send(&["pay(uint256,uint256)", &first.to_string(), "10"]);
            self.questions += 10;
        }
    }

    fn order_and_wait(&mut self, orders: RangeInclusive<u64>, reaction: Reaction) {
        self.order(orders, reaction);
        self.await_answers();
    }

    fn await_answers(&self) {
        wait_until("all are answered", || (self.world.answers().len() == self.questions).then_some(()));
    }

    /// Stops all nodes for `outage`, while the bank has paid some of these orders and has not said so.
    fn stop_during(mut self, orders: RangeInclusive<u64>, outage: Duration) -> Self {
        let first = *orders.start();
        self.order(orders, Reaction::Hangs);
        wait_until("the bank has paid", || self.books.lock().unwrap().paid.contains(&first).then_some(()));
        let stopped = self.world.sandbox.stop();
        self.books.lock().unwrap().reaction = Reaction::Responds;
        thread::sleep(outage);
        self.world.sandbox = stopped.resume();
        self.await_answers();
        self
    }

    /// The orders that have ever had an answer with this text.
    fn orders_with(&self, text: &str) -> BTreeSet<u64> {
        self.world.answers().iter().filter(|got| got.text == text).map(|got| got.tag).collect()
    }
}

fn pay_through_outages(sandbox: Sandbox) {
    let books = Arc::default();
    let world = World::new(sandbox);
    let rules = format!(
        "methods = ['POST']\ntimeout_ms = 30000\nrequests_per_minute = 6000\nidempotency_key_seconds = {}",
        KEY_LIFETIME.as_secs()
    );
    world.decide(&[world.approval("bank", &bank(&books), &rules)]);
    world.send(&["waitAfterUnknown()"]);
    let mut story = Story { world, books, questions: 0 };

    // Short outages of the bank, and one of the network.
    for first in (1..=100).step_by(20) {
        story.order_and_wait(first..=first + 19, Reaction::Disconnects);
        story.order_and_wait(first..=first + 19, Reaction::Responds);
    }
    story = story.stop_during(101..=120, Duration::ZERO);
    assert!(story.orders_with("Answered 200 paid").iter().any(|order| *order <= 100), "a timely repetition is sent");

    // A long outage of both. Then the contract repeats every payment.
    story.order_and_wait(121..=180, Reaction::Disconnects);
    story = story.stop_during(181..=200, KEY_LIFETIME);
    for first in (1..=200).step_by(50) {
        story.order_and_wait(first..=first + 49, Reaction::Responds);
    }

    let payments = story.books.lock().unwrap().paid.clone();
    let paid = BTreeSet::from_iter(payments.iter().copied());
    assert_eq!(payments.len(), paid.len(), "an order is paid twice: {payments:?}");
    for got in story.world.answers() {
        assert!(["Answered 200 paid", "Unknown 0"].contains(&got.text.as_str()), "{got:?}");
    }
    let confirmed = story.orders_with("Answered 200 paid");
    assert!(confirmed.is_subset(&paid) && confirmed.last() <= Some(&120), "{confirmed:?}");
    println!("200 orders, {} questions: {} paid once, {} confirmed", story.questions, paid.len(), confirmed.len());

    story.order_and_wait(201..=210, Reaction::Responds);
    assert!(story.orders_with("Answered 200 paid").contains(&201), "a new key works");
    replay(&story.world.sandbox);
}

#[test]
fn none_is_paid_twice_by_a_leader() {
    pay_through_outages(Sandbox::start());
}

#[test]
fn none_is_paid_twice_by_the_voters() {
    pay_through_outages(Sandbox::with_arguments(&["--cosigned", "--signed-requests=false"]));
}
