//! Packed requests read back, and their size tells no more than the sizes of their parts.

use proptest::collection::vec;
use proptest::prelude::*;
use synod_kv::{MapName, WriteSet};
use synod_types::{ActorId, AdapterId, Digest, RequestId};

use super::*;

fn packed(requests: &[RequestRecord]) -> Vec<u8> {
    let mut out = Encoder::default();
    pack(requests, &mut out);
    out.finish()
}

fn unpacked(bytes: &[u8]) -> Result<Vec<RequestRecord>, DecodeError> {
    let mut input = Decoder::new(bytes);
    unpack(&mut input).and_then(|requests| input.finish().map(|()| requests))
}

fn request(actor: u8, calls: Vec<CallRecord>) -> RequestRecord {
    let actor = ActorRecord { id: ActorId([actor; 32]), kind: 1 };
    RequestRecord { adapter: AdapterId(2), actor, request_id: RequestId([0xbb; 16]), calls }
}

/// A call that writes each value under the number of its place.
fn call(input: &[u8], values: &[Option<&[u8]>]) -> CallRecord {
    let (map, mut writes) = (MapName::from_static("a.b"), WriteSet::default());
    for (key, value) in (0u8..).zip(values) {
        match value {
            Some(value) => writes.put(&map, [key], *value),
            None => writes.remove(&map, [key]),
        }
    }
    let write_set = Some(writes.to_bytes().into());
    CallRecord { input: Bytes::copy_from_slice(input), write_set, claims: None, reply: Bytes::from_static(b"r") }
}

#[test]
fn packed_requests_match_their_vector() {
    let message = [0x6d; 130];
    let first = call(&[b"i", &message[..]].concat(), &[Some(&message), None]);
    let second = CallRecord { claims: Some(Digest([0xcc; 32])), ..call(b"", &[Some(b"v")]) };
    let requests = [request(0xaa, vec![first]), request(0xaa, vec![second, CallRecord::default()])];
    let expected = [
        &b"\x02\x02\0"[..],
        &[0xaa; 32],
        b"\x01",
        &[0xbb; 16],
        b"\x01\x01\x83\x01i",
        &message,
        b"\x01\0\x03a.b\x02\x01\0\x01\x82\x01\x01\x01\0\x01r",
        b"\x02\0",
        &[0xbb; 16],
        b"\x02\x05\0\x01\0\x01\x01\0\x03v",
        &[0xcc; 32],
        b"\x01r\0\0\0",
    ];
    assert_eq!(packed(&requests), expected.concat());
    assert_eq!(unpacked(&expected.concat()).unwrap(), requests);
}

#[test]
fn a_size_confirms_no_guess_of_a_word_or_of_a_part() {
    let size = |input: &[u8], value: &[u8]| packed(&[request(1, vec![call(input, &[Some(value)])])]).len();
    assert_eq!(size(&[7; 32], &[7; 32]), size(&[8; 32], &[7; 32]));
    let almost = [&[8][..], &[7; 99]].concat();
    assert_eq!(size(&almost, &[7; 100]), size(&[8; 100], &[7; 100]));
    assert_eq!(size(&[8; 100], &[0; 100]), size(&[8; 100], &almost));
    assert_eq!(size(&[7; 100], &[7; 100]) + 99, size(&[8; 100], &[7; 100]));
}

#[test]
fn a_small_part_cannot_unpack_to_more_than_a_block() {
    let mut out = Encoder::default();
    out.raw(&[&b"\x01\x02\0"[..], &[0; 49], b"\x01\x01\0"].concat());
    put_number(&mut out, 1_000);
    out.raw(b"\0");
    put_bytes(&mut out, &[b'n'; 1 << 16]);
    out.raw(&[0; 1 + 2 * 999 + 1]);
    assert_eq!(unpacked(&out.finish()).unwrap_err().reason, DecodeReason::LengthAboveLimit);
}

fn calls() -> impl Strategy<Value = CallRecord> {
    let values = vec(proptest::option::of(prop_oneof![vec(Just(7u8), 0..200), vec(any::<u8>(), 0..200)]), 0..4);
    (vec(Just(7u8), 0..200), values, any::<Option<[u8; 32]>>(), 0..4usize, any::<prop::sample::Index>()).prop_map(
        |(input, values, claims, form, cut)| {
            let call = call(&input, &values.iter().map(Option::as_deref).collect::<Vec<_>>());
            let write_set = call.write_set.clone().filter(|_| form > 0);
            let write_set = write_set.map(|it| if form == 1 { it.slice(..cut.index(it.len())) } else { it });
            CallRecord { write_set, claims: claims.map(Digest), ..call }
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_requests_read_back_and_a_changed_byte_causes_no_panic(
        requests in vec((0..3u8, vec(calls(), 0..4)).prop_map(|(actor, calls)| request(actor, calls)), 0..5),
        at: prop::sample::Index,
        byte: u8,
    ) {
        let mut bytes = packed(&requests);
        prop_assert_eq!(unpacked(&bytes), Ok(requests));
        let at = at.index(bytes.len());
        prop_assert!(unpacked(&bytes[..at]).is_err());
        bytes[at] = byte;
        let _ = unpacked(&bytes);
    }
}
