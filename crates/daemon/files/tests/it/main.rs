//! What a process without a decryptor reads. `synod-keystore` tests the files of OpenSSL and Windows.

#![allow(clippy::unwrap_used, reason = "a failing helper is a failing test")]

use std::fs;
use std::path::Path;

use synod_files::FileError;

/// The outline of PKCS #12: a version and a SEQUENCE.
const PKCS12: &[u8] = b"\x30\x05\x02\x01\x03\x30\x00";

/// The outline of an encrypted key: a SEQUENCE and an OCTET STRING.
const ENCRYPTED_KEY: &[u8] = b"\x30\x04\x30\x00\x04\x00";

fn reason<T>(read: Result<T, FileError>) -> String {
    read.map(drop).unwrap_err().to_string()
}

#[test]
fn encrypted_files_need_a_decryptor() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("encrypted");
    for content in [PKCS12, ENCRYPTED_KEY] {
        fs::write(&path, content).unwrap();
        assert!(reason(synod_files::private_key(&path)).contains("this process decrypts no files"));
    }
}

#[test]
fn encrypted_files_are_recognised_without_a_decryptor() {
    for content in [PKCS12, ENCRYPTED_KEY] {
        assert!(synod_files::is_encrypted(content));
        assert!(synod_files::is_encrypted(synod_crypto::pem::encode("ANY LABEL", content).as_bytes()));
    }
    let legacy = "-----BEGIN KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n-----END KEY-----\n";
    assert!(synod_files::is_encrypted(legacy.as_bytes()));
    let plain_key = synod_crypto::ActorKey::generate().expose_pem();
    for content in [plain_key.as_bytes(), b"", b"{}", &PKCS12[..6]] {
        assert!(!synod_files::is_encrypted(content), "{content:?}");
    }
}

#[test]
fn the_limit_of_a_text_ignores_its_encoding() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("utf-16");
    fs::write(&path, [&b"\xff\xfe"[..], &b"a\0".repeat(1024)].concat()).unwrap();
    assert_eq!(synod_files::text(&path, 1024).unwrap().len(), 1024);
    assert!(reason(synod_files::text(&path, 1023)).contains("too large"));
    assert!(reason(synod_files::text(Path::new("/dev/zero"), 1024)).contains("it may have 1 KiB"));
}
