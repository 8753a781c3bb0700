//! Certified receipts. The recorded answers show that those of the release still verify.

use synod_e2e::{Finished, Sandbox};

use super::network::script;

/// Nodes still certify an old transaction, and a new one. They still refuse a write without a signature.
pub fn check(sandbox: &Sandbox) {
    // Members have replaced the service's key. This file lists both keys.
    script(sandbox, "synod node service --out service.crt").succeeded();
    let old = script(sandbox, "cat net/txid").succeeded().stdout;
    let new = sandbox.put(1, "later");
    for (txid, message) in [(old.trim(), "public"), (&new, "later")] {
        let file = format!("{message}.receipt");
        script(sandbox, &format!("synod receipt get {txid} --certified --out {file}")).succeeded();
        let verified = verify(sandbox, &file, message).succeeded().json();
        assert_eq!(verified["certified"]["voters"], 4, "{verified}");
    }

    let other_message = verify(sandbox, "net/certified.bin", "later");
    assert!(other_message.status == 1 && other_message.stderr.contains("does not prove"), "{other_message:?}");
    let unsigned = sandbox.client(0).put("/app/log/1", "unsigned").unwrap();
    assert_eq!(unsigned.error_code(), "SignatureRequired");
}

fn verify(sandbox: &Sandbox, file: &str, message: &str) -> Finished {
    let trust = "--service service.crt --genesis net/node-1/ledger";
    script(sandbox, &format!("synod receipt verify {file} --key 1 --message {message} {trust} --json"))
}
