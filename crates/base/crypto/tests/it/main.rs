//! The property test of falsified certificates and revocation lists. A fuzz target has the same name.
//!
//! The scripts are the same in each run; set `PROPTEST_CASES` to run more.
#![allow(clippy::unwrap_used, reason = "these are tests")]

mod script;

use script::{Reached, play};
use synod_scripts::play_all;

#[test]
fn only_issued_certificates_authenticate() {
    let mut reached = Reached::default();
    play_all(2_000, 60, |script| reached.add(play(script)));
    println!("{reached:#?}");
    // Check the coverage of the scripts: some changes are harmless, others are rejected late.
    assert!(reached.chains > 100 && reached.lists > 100, "{reached:?}");
    for part in REFUSALS {
        assert!(
            reached.refused.iter().any(|refused| refused.contains(part)),
            "{part} was never the reason: {reached:?}"
        );
    }
}

#[test]
fn a_changed_certificate_with_the_key_of_the_actor_stands_for_the_actor() {
    // The script presents only the actor's certificate, and changes the name of its extension for the key's usage.
    let script = [1, 234, 234, 224, 0, 0, 0, 0, 0, 0, 0, 0, 215, 0, 0, 3, 0x2a];
    assert_eq!(play(&script).chains, 2);
}

impl Reached {
    fn add(&mut self, other: Self) {
        self.chains += other.chains;
        self.lists += other.lists;
        self.refused.extend(other.refused);
    }
}

/// The rejections that scripts can cause without a key.
const REFUSALS: &[&str] = &["Malformed", "OtherAuthority", "Signature", "Revoked"];
