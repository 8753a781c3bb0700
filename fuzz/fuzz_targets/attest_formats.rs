//! Decodes arbitrary bytes as evidence and as a binding. What decodes must encode to the same bytes.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_attest::{Binding, ConnectionEvidence, Evidence, Purpose, Roots, Tee};
use synod_fuzz::seeds;
use synod_pki::cloud::Cloud;
use synod_types::{Decode, Digest, Encode, Time};

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    if let Ok(binding) = Binding::from_bytes(bytes) {
        assert_eq!(binding.to_bytes(), bytes);
    }
    if let Ok(presented) = ConnectionEvidence::from_bytes(bytes) {
        assert_eq!(presented.to_bytes(), bytes);
    }
    if let Ok(evidence) = Evidence::from_bytes(bytes) {
        assert_eq!(evidence.to_bytes(), bytes);
        assert!(evidence.verify(Time(0), &[0; 64], &Roots::production(Vec::new())).is_err());
    }
});

/// Their roots are not those of the vendors.
fn valid_inputs() -> Vec<Vec<u8>> {
    let binding =
        Binding { purpose: Purpose::Admission, network: Digest([1; 32]), key: Digest([2; 32]), nonce: [3; 32] };
    let mut inputs = vec![binding.to_bytes()];
    let cloud = Cloud::default();
    for platform in [Tee::AzureSnp, Tee::GcpTdx, Tee::AwsNitroTpm, Tee::AzureContainers] {
        let evidence = cloud.evidence(platform, &[0; 64], |_, _| ());
        inputs.extend([evidence.to_bytes(), ConnectionEvidence { evidence, delegation: None }.to_bytes()]);
    }
    inputs
}
