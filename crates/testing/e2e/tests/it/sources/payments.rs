//! Payments through a server that answers 409 to a copy while it executes the first request.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use synod_e2e::{Sandbox, leader, status, wait_until};

use super::server::{Server, header, ok};
use super::world::World;
use super::{alone, replay};

#[derive(Default)]
struct Books {
    /// Whether the first request with this idempotency key has ended.
    keys: BTreeMap<String, bool>,
    /// The order of each payment.
    paid: Vec<u64>,
    conflicts: usize,
}

/// It declines order 1000, and fails right after it has paid order 1001.
fn bank(books: &Arc<Mutex<Books>>) -> Server {
    let books = Arc::clone(books);
    Server::reading(None, move |request, tls| {
        assert!(request.starts_with("POST /v1/payments HTTP/1.1\r\n"), "{request}");
        let key = header(request, "idempotency-key").to_owned();
        let order = request.rsplit('\n').next().unwrap().len() as u64;
        let mut open = books.lock().unwrap();
        match open.keys.get(&key) {
            _ if order == 1_000 => return tls.write_all(b"HTTP/1.1 402 Declined\r\n\r\n"),
            Some(true) => return ok(tls, "paid"),
            Some(false) => {
                open.conflicts += 1;
                return tls.write_all(b"HTTP/1.1 409 Conflict\r\n\r\n");
            }
            None => open.keys.insert(key.clone(), false),
        };
        open.paid.push(order);
        drop(open);
        // Some payments outlast an election.
        thread::sleep(Duration::from_millis(if order.is_multiple_of(40) { 5_000 } else { 400 }));
        books.lock().unwrap().keys.insert(key, true);
        if order == 1_001 { tls.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n") } else { ok(tls, "paid") }
    })
}

fn pay(world: &World, first: u64, count: u64) {
    world.send(&["pay(uint256,uint256)", &first.to_string(), &count.to_string()]);
}

fn pay_while_leaders_die(sandbox: Sandbox) {
    let books = Arc::default();
    let world = World::new(sandbox);
    world.decide(&[world.approval("bank", &bank(&books), "methods = ['POST']\ntimeout_ms = 30000")]);
    for last in (40..=200).step_by(40) {
        wait_until("all nodes run", || {
            status(&world.sandbox).iter().all(|node| node.committed.is_some()).then_some(())
        });
        (last - 39..last).step_by(10).for_each(|first| pay(&world, first, 10));
        wait_until("a slow payment runs", || books.lock().unwrap().paid.contains(&last).then_some(()));
        leader(&world.sandbox).kill();
        let answered = || world.answers().iter().filter(|got| !got.text.starts_with("Unknown")).count() as u64;
        wait_until("all are answered", || (answered() == last).then_some(()));
    }
    let mut heard =
        Vec::from_iter(world.answers().iter().filter(|got| got.text == "Answered 200 paid").map(|got| got.tag));
    let mut books = books.lock().unwrap();
    heard.sort_unstable();
    books.paid.sort_unstable();
    assert_eq!(books.paid, Vec::from_iter(1..=200));
    assert_eq!(heard, books.paid);
    assert!(books.conflicts > 0);
    println!("{} payments, and {} copies that got 409", books.paid.len(), books.conflicts);
    replay(&world.sandbox);
}

#[test]
fn each_is_paid_once_although_leaders_die() {
    pay_while_leaders_die(Sandbox::start());
}

#[test]
fn each_is_paid_once_although_all_voters_send_it() {
    pay_while_leaders_die(Sandbox::with_arguments(&["--cosigned", "--signed-requests=false"]));
}

#[test]
fn a_contract_asks_again_after_an_unknown_outcome() {
    let books = Arc::default();
    let world = alone();
    world.decide(&[world.approval("bank", &bank(&books), "methods = ['POST']")]);
    pay(&world, 1_000, 2);
    let mut answers = wait_until("all are answered", || Some(world.answers()).filter(|all| all.len() == 3));
    answers.sort_by_key(|got| got.tag);
    assert_eq!(
        Vec::from_iter(answers.iter().map(|got| &got.text)),
        ["ServerRefused 402", "Unknown 502", "Answered 200 paid"]
    );
    assert_eq!(books.lock().unwrap().paid, [1_001]);
}
