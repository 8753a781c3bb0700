//! Finds genuine evidence. It is not part of the repository; tests that need it say so and succeed without it.

use std::fs;
use std::path::Path;
use std::process::Command;

use synod_crypto::Certificate;

/// A file of recorded evidence, below `attestation` in the folder `SYNOD_DATA`.
pub fn read(name: &str) -> Option<Vec<u8>> {
    let file = synod_tools::data(&format!("attestation/{name}"))?;
    Some(fs::read(file).unwrap())
}

/// The first certificate of a PEM file, DER.
pub fn read_certificate(name: &str) -> Option<Vec<u8>> {
    let pem = String::from_utf8(read(name)?).unwrap();
    Some(Certificate::from_pem(&pem).unwrap().der().to_vec())
}

/// A sample file in the sources of the library `dcap-qvl`.
pub fn read_sample(name: &str) -> Option<Vec<u8>> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--format-version", "1", "--filter-platform", "host-tuple"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    assert!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let manifest = packages.into_iter().find(|package| package["name"] == "dcap-qvl")?["manifest_path"].as_str()?;
    let file = Path::new(manifest).with_file_name("sample").join(name);
    let found = fs::read(&file).ok();
    if found.is_none() {
        synod_tools::skip(&format!("the sources of dcap-qvl do not contain {}", file.display()));
    }
    found
}
