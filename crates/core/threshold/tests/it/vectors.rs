use data_encoding::HEXLOWER;
use synod_threshold::legacy::Dealing;
use synod_types::{Decode, Encode};

use crate::committee::{Committee, actor};

/// The dealing of 2 of 3 from seed 1, one field on each line. Ledgers contain dealings, so this format must not change.
const DEALING: &str = include_str!("dealing.hex");
const SECRET: &str = "023f37203a2476c42566a61cc55c3ca875dbb4cc41c0deb789f8e7bf88183638";

#[test]
fn the_format_and_the_secret_are_stable() {
    let vector: String = DEALING.lines().collect();
    let committee = Committee::new(1, 2, 3);
    assert_eq!(HEXLOWER.encode(&committee.dealing.to_bytes()), vector);
    assert_eq!(HEXLOWER.encode(&*committee.secret.expose_secret()), SECRET);

    let dealing = Dealing::from_bytes(&HEXLOWER.decode(vector.as_bytes()).unwrap()).unwrap();
    assert_eq!(dealing.holders().collect::<Vec<_>>(), [1, 2, 3].map(actor));
    let stored = Committee { dealing, ..Committee::new(2, 2, 3) };
    let restored = stored.dealing.combine(&[stored.share(3), stored.share(1)]).unwrap();
    assert_eq!(HEXLOWER.encode(&*restored.expose_secret()), SECRET);
}
