use synod_threshold::legacy::Dealing;
use synod_threshold::{KeyAgreement, PublicKey, PublicKeyInvalid};
use synod_types::{Decode, Encode};

use crate::committee::{Committee, key};

#[test]
fn dealings_survive_a_round_trip() {
    for (threshold, count) in [(1, 1), (1, 3), (2, 3), (5, 7)] {
        let dealing = Committee::new(1, threshold, count).dealing;
        let bytes = dealing.to_bytes();
        assert_eq!(bytes.len(), 8 + 33 * threshold + 145 * usize::from(count));
        assert_eq!(Dealing::from_bytes(&bytes), Ok(dealing));
    }
}

#[test]
fn truncated_and_longer_dealings_are_refused() {
    let bytes = Committee::new(1, 2, 3).dealing.to_bytes();
    for end in 0..bytes.len() {
        assert!(Dealing::from_bytes(&bytes[..end]).is_err(), "{end}");
    }
    assert!(Dealing::from_bytes(&[&bytes[..], &[0]].concat()).is_err());
}

#[test]
fn malformed_dealings_are_refused() {
    let dealing = |threshold, count| Committee::new(1, threshold, count).dealing.to_bytes();
    // The bytes up to the holders of 2 of 3: a count, two commitments, a count.
    const HOLDERS: usize = 4 + 2 * 33 + 4;
    let changed = |at: usize, byte| {
        let mut bytes = dealing(2, 3);
        bytes[at] = byte;
        bytes
    };
    let refused = |bytes: &[u8]| Dealing::from_bytes(bytes).unwrap_err().to_string();
    let rows = [
        (changed(0, 129), "length above the limit at byte 0 while reading commitments"),
        (changed(4, 0), "value not allowed at byte 4 while reading commitment"),
        (changed(4, 5), "value not allowed at byte 4 while reading commitment"),
        (changed(HOLDERS - 4, 129), "length above the limit at byte 70 while reading share holders"),
        (changed(HOLDERS - 4, 1), "value not allowed at byte 70 while reading share holders"),
        (changed(HOLDERS, 3), "value not allowed at byte 70 while reading share holders"),
        ([&[0; 4], &dealing(2, 3)[HOLDERS - 4..]].concat(), "value not allowed at byte 4 while reading share holders"),
    ];
    for (bytes, expected) in rows {
        assert_eq!(refused(&bytes), expected);
    }
}

#[test]
fn only_uncompressed_points_are_public_keys() {
    let point = *key(1).public_key().point();
    assert_eq!(PublicKey::from_point(&point), Ok(key(1).public_key().clone()));
    let compressed = [&[2 + (point[64] & 1)], &point[1..33]].concat();
    let hybrid = [&[6 + (point[64] & 1)], &point[1..]].concat();
    let elsewhere = [&point[..64], &[point[64] ^ 1]].concat();
    for bytes in [&compressed, &hybrid, &elsewhere, &vec![0], &vec![0; 65], &vec![]] {
        assert_eq!(PublicKey::from_point(bytes), Err(PublicKeyInvalid), "{bytes:02x?}");
    }
}
