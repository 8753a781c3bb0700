use synod_attest::{Binding, Purpose};
use synod_types::{Decode, Digest, Encode};

fn bindings() -> [Binding; 2] {
    [Purpose::Admission, Purpose::Connection { exporter: [4; 32] }].map(|purpose| Binding {
        purpose,
        network: Digest([1; 32]),
        key: Digest([2; 32]),
        nonce: [3; 32],
    })
}

#[test]
fn every_field_changes_the_report_data() {
    for binding in bindings() {
        let bytes = binding.to_bytes();
        assert_eq!(Binding::from_bytes(&bytes), Ok(binding));
        // The first byte is the purpose, whose other values do not decode.
        for at in 1..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_ne!(Binding::from_bytes(&changed).unwrap().report_data(), binding.report_data(), "byte {at}");
        }
    }
    assert_ne!(bindings()[0].report_data(), bindings()[1].report_data());
}

#[test]
fn truncated_and_longer_encodings_are_refused() {
    for binding in bindings() {
        let bytes = binding.to_bytes();
        for end in 0..bytes.len() {
            assert!(Binding::from_bytes(&bytes[..end]).is_err(), "{end}");
        }
        assert!(Binding::from_bytes(&[&bytes[..], &[0]].concat()).is_err());
        assert!(Binding::from_bytes(&[&[3], &bytes[1..]].concat()).is_err());
    }
}

/// Nodes of different builds must agree: changing this value breaks the format.
#[test]
fn the_report_data_is_stable() {
    let hex: String = bindings()[0].report_data()[..32].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, "9320949821af0498687540093b02f8762b64e1527cfa5ef12d7f42e7fe33fde7");
}
