use std::time::Instant;

use synod_threshold::legacy::Dealing;
use synod_types::Encode;

use crate::committee::{CONTEXT, Committee, actor, holders, recipient};

/// Run: `cargo test --release -p synod-threshold -- --ignored --nocapture`.
#[test]
#[ignore = "prints the time that dealing and combining take"]
fn three_of_five() {
    const ROUNDS: u32 = 100;
    let mut committee = Committee::new(1, 3, 5);
    let holders = holders(5);
    let start = Instant::now();
    for _ in 0..ROUNDS {
        Dealing::new(&CONTEXT, &committee.secret, 3, &holders, &mut committee.rng).unwrap();
    }
    println!("deal: {:?}, {} bytes", start.elapsed() / ROUNDS, committee.dealing.to_bytes().len());

    let sent = [1, 2, 4].map(|number| (actor(number), committee.sent_share(number)));
    let key = recipient();
    let start = Instant::now();
    for _ in 0..ROUNDS {
        let open = |(holder, share)| committee.dealing.open_sent_share(&CONTEXT, holder, &share, &key).unwrap();
        committee.dealing.combine(&sent.clone().map(open)).unwrap();
    }
    println!("open and combine: {:?}", start.elapsed() / ROUNDS);
}
