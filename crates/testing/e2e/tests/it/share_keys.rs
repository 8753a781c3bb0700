//! Share keys in an HSM, and backups of those in files.

use std::fs;
use std::path::Path;

use synod_e2e::{Sandbox, decide, run};

/// Debian's place for the module.
const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// Creates the token `bank` once, and returns the line of shell that selects it.
pub fn softhsm(sandbox: &Sandbox) -> String {
    assert!(Path::new(MODULE).exists(), "install softhsm2, or run ./test.sh");
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    let export = "export SOFTHSM2_CONF=$SYNOD_DIR/softhsm.conf";
    if fs::create_dir(path("tokens")).is_ok() {
        fs::write(path("softhsm.conf"), format!("directories.tokendir = {}\n", path("tokens")))
            .expect("it can be written");
        fs::write(path("pin"), "1234\n").expect("a file can be written");
        sandbox
            .shell(&format!("{export} && softhsm2-util --init-token --free --label bank --pin 1234 --so-pin 4321"))
            .succeeded();
    }
    export.into()
}

/// The URI of a key in that token.
pub fn hsm_uri(sandbox: &Sandbox, object: &str) -> String {
    format!("pkcs11:token=bank;object={object}?module-path={MODULE}&pin-source={}", sandbox.dir.join("pin").display())
}

#[test]
fn a_key_in_an_hsm_opens_the_share_of_its_organisation() {
    let sandbox = Sandbox::start();
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    let (export, uri) = (softhsm(&sandbox), hsm_uri(&sandbox, "share"));
    let shell = |line: &str| {
        let finished = sandbox.shell(&format!("cd $SYNOD_DIR && {export} URI='{uri}' && {line}"));
        assert_eq!(finished.status, 0, "{line}: {}\n{}", finished.stdout, finished.stderr);
        finished.stdout
    };
    shell("synod share new --owner members/member-1.crt --out \"$URI\" --decryption-key hsm.share > share-key.toml");
    decide(&sandbox.dir, &sandbox.dir.join("share-key.toml"));
    // The next epoch begins with shares for this key.
    sandbox.synod(&["log", "put", "--key", "1", "--message", "in the second epoch"]).succeeded();

    let shown = shell("synod share show hsm.share --ledger node-1");
    assert!(shown.contains("opens the share of") && shown.contains("up to epoch 2"), "{shown}");
    let old = run(["share", "show", &path("members/member-1.share"), "--ledger", &path("node-1")]);
    assert!(old.status == 1 && old.stderr.contains("opens no share"), "{}", old.stderr);

    shell("synod identity new --name Eve --out eve");
    shell("synod audit share node-1 --yes --epoch 2 --to eve.crt --share-key hsm.share --out 1.json");
    shell("synod audit share node-1 --yes --epoch 2 --to eve.crt --share-key members/member-2.share --out 2.json");
    let read = shell("synod audit decrypt node-1 --key eve.key --share 1.json --share 2.json");
    assert!(read.contains("in the second epoch"), "{read}");
}

#[test]
fn a_restored_backup_opens_the_share_of_its_organisation() {
    let sandbox = Sandbox::start();
    let share = |passphrase: &str, arguments: &str| {
        sandbox.shell(&format!(
            "cd $SYNOD_DIR && echo {passphrase} | synod share {arguments} --passphrase-file /dev/stdin --json"
        ))
    };
    let right = "correct horse battery staple";
    let saved = share(right, "backup members/member-1.share --out backup").succeeded();
    for (passphrase, arguments, why) in [
        ("short", "backup members/member-1.share --out restored", "fewer than 16"),
        (right, "backup pkcs11:object=share --out restored", "cannot leave the device"),
        ("another long passphrase", "restore backup --out restored", "passphrase is wrong"),
        (right, "restore members/member-1.share --out restored", "contains no backup"),
        (right, "restore backup --out members/member-2.share", "exists"),
    ] {
        let refused = share(passphrase, arguments);
        assert!(refused.status == 1 && refused.stderr.contains(why), "{arguments}: {}", refused.stderr);
    }
    share(right, "restore backup --out restored").succeeded();
    let shown = sandbox.shell("cd $SYNOD_DIR && synod share show restored --ledger node-1 --json").succeeded();
    assert_eq!(shown.json()["key"], saved.json()["key"]);
}
