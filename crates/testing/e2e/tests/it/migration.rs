//! This build continues the networks of all releases.
//!
//! `releases/VERSION` has the files of a network that the release has run, and its answers to some commands. They never change.
//! They contain no private key in the clear: [`write_keys`] derives those from fixed seeds.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate};
use synod_crypto::{ActorKey, PlatformKey, sha256};
use synod_e2e::{Options, Sandbox, decide, run, shell, wait_until};
use synod_types::Time;

use crate::confidential::quoted;
use crate::protocols;

#[test]
fn networks_of_all_releases_continue() {
    let releases: Vec<_> = fs::read_dir(releases()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!releases.is_empty());
    for release in releases {
        let folder = tempfile::tempdir().unwrap();
        shell(&format!("tar --extract --file {}", quoted(&release.join("network.tar.xz"))), folder.path(), &[])
            .succeeded();
        let dir = folder.path().join("net");
        write_keys(&dir);
        let sandbox = Sandbox::with(Options { dir: Some(dir.clone()), arguments: Vec::new() });

        let answers: BTreeMap<String, Value> =
            serde_json::from_slice(&fs::read(release.join("answers.json")).unwrap()).unwrap();
        for (command, expected) in answers {
            let answer = ask(&sandbox, &command);
            assert!(contains(&answer, &expected), "{}: {command}\n{answer:#}", release.display());
        }
        sandbox.shell(&format!("{PRELUDE}\n{CONTINUE}")).succeeded();
        // Node 1 has started from the release's snapshot. The others have compared their replay with its digest.
        let logs = [1, 2, 3].map(|node| fs::read_to_string(dir.join(format!("node-{node}/log"))).unwrap());
        assert!(logs[0].contains("starting from a snapshot"), "{}", logs[0]);
        assert!(logs.iter().all(|log| !log.contains("ERROR")), "{logs:#?}");

        let (node, key) = (sandbox.nodes[1].dir.to_str().unwrap(), dir.join("auditor.key").display().to_string());
        let replayed = run(["ledger", "replay", "--json", node]).succeeded().json();
        assert_eq!(replayed["confirmed"], replayed["transactions"], "adapters write what the release wrote");
        run(["node", "auditor-key", "--dir", node, "--out", &key]).succeeded();
        run(["ledger", "audit", node, "--key", &key]).succeeded();
    }
}

/// CONTRIBUTING.md says when to run this.
#[test]
#[ignore = "writes into the repository, once for each release"]
fn record_the_network_of_this_release() {
    let release = releases().join(env!("CARGO_PKG_VERSION"));
    fs::create_dir(&release).expect("the release is new");
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("net");
    let stopped = found(&dir).stop();
    stopped.nodes.iter().for_each(|node| node.configure([("snapshot_interval_mib", 1.into())]));
    let sandbox = stopped.resume();
    fill(&sandbox);
    let answers: BTreeMap<_, _> = QUESTIONS.lines().map(|command| (command, ask(&sandbox, command))).collect();
    fs::write(release.join("answers.json"), format!("{:#}\n", serde_json::json!(answers))).unwrap();
    drop(sandbox.stop());
    let clean =
        "cd net && rm -rf auditor members participants platform.* node-*/log node-[23]/ledger/*.sealed && cd ..";
    let pack = format!(
        "{clean} && ! grep -rl 'PRIVATE KEY' net && tar --create --xz --file {} net",
        quoted(&release.join("network.tar.xz"))
    );
    shell(&pack, folder.path(), &[]).succeeded();
}

fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("releases")
}

/// Writes the keys of the actors and the platform, with certificates that are valid now.
fn write_keys(dir: &Path) {
    let seed = |name: &str| sha256(&[name.as_bytes()]).0;
    let validity = Validity::endless(Time(0));
    for (role, number) in
        ["member", "participant"].into_iter().flat_map(|role| (1..=3).map(move |number| (role, number)))
    {
        let (name, folder) = (format!("{role}-{number}"), dir.join(format!("{role}s")));
        let key = ActorKey::from_seed(&seed(&name));
        let certify = if role == "member" { organisation_certificate } else { actor_certificate };
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(format!("{name}.key")), key.expose_pem()).unwrap();
        fs::write(folder.join(format!("{name}.crt")), certify(&key, &name, validity).to_pem()).unwrap();
    }
    fs::write(dir.join("platform.key"), PlatformKey::from_seed(&seed("platform")).expose_pem()).unwrap();
    shell("synod node vouch --dir node-1 --issuer members/member-1", dir, &[]).succeeded();
}

fn found(dir: &Path) -> Sandbox {
    write_keys(dir);
    let mut constitution = String::from(ADAPTERS);
    for (role, number) in
        ["member", "participant"].into_iter().flat_map(|role| (1..=3).map(move |number| (role, number)))
    {
        let name = format!("{role}-{number}");
        writeln!(constitution, "[[{role}]]\nname = '{name}'\ncertificate_file = 'net/{role}s/{name}.crt'").unwrap();
    }
    let (file, identity) = (dir.with_file_name("constitution.toml"), dir.join("participants/participant-1"));
    fs::write(&file, constitution).unwrap();
    let arguments = vec!["--constitution".into(), file.into(), "--identity".into(), identity.into()];
    Sandbox::with(Options { dir: Some(dir.into()), arguments })
}

/// Uses every adapter and every kind of block. Needs Corda's schemas.
fn fill(sandbox: &Sandbox) {
    let node_test = |tools: &Path, pattern: &str, file: &str| {
        sandbox.shell(&format!("cd {} && node --test-name-pattern '{pattern}' {file}", quoted(tools))).succeeded();
    };
    protocols::configure(sandbox);
    protocols::run_corda(sandbox);
    node_test(&synod_tools::sawtooth(), "js: a transaction sees", "sdk.test.mjs");
    node_test(synod_tools::quorum(), "the quickstart", "clients.test.mjs");
    sandbox.shell(&format!("{PRELUDE}\n{WRITE}")).succeeded();
    for file in ["auditor.toml", "share.toml", "epoch.toml", "rotate.toml"] {
        decide(&sandbox.dir, &sandbox.dir.with_file_name(file));
    }
    wait_until("the ledger has the digest of a state", || {
        let write = "synod log put --key 9 --message \"$(seq 9000)\" >/dev/null; synod ledger show $SYNOD_DIR/node-1";
        sandbox.shell(write).succeeded().stdout.contains("digest of the state").then_some(())
    });
    sandbox.shell("synod log put --key 9 --message last").succeeded();
}

/// The output of a command, as JSON if it is that.
fn ask(sandbox: &Sandbox, command: &str) -> Value {
    let output = sandbox.shell(&format!("{PRELUDE}\n{command}")).succeeded().stdout;
    serde_json::from_str(&output).unwrap_or(Value::String(output))
}

/// Whether the values are equal, except that a later version may add fields.
fn contains(value: &Value, part: &Value) -> bool {
    match (value, part) {
        (Value::Object(value), Value::Object(part)) => {
            part.iter().all(|(key, part)| value.get(key).is_some_and(|value| contains(value, part)))
        }
        (Value::Array(values), Value::Array(parts)) => {
            values.len() == parts.len() && values.iter().zip(parts).all(|(value, part)| contains(value, part))
        }
        _ => value == part,
    }
}

const ADAPTERS: &str = r#"
network = { name = "migration" }
adapter = [
    { name = "log", settings = "" },
    { name = "evm", settings = '{"instances": [{"name": "main", "chain_id": 1337}], "policy": "transparent"}' },
    { name = "payloads", settings = '{"quota_mib": 1}' },
    { name = "sawtooth", settings = '{"families": {}}' },
    { name = "corda", settings = '{"notaries": []}' },
]
"#;

/// Recorded questions use these functions too.
const PRELUDE: &str = r#"cd "$SYNOD_DIR/.."
rpc() { curl -sf "$SYNOD_RPC_URL" -d "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$1\", \"params\": [$2]}"; }
member() { number=$1; shift; synod "$@" --identity "net/members/member-$number"; }"#;

const WRITE: &str = r#"
synod receipt get "$(synod log put --key 1 --message public)" --out net/receipt.cose
synod log group banks member-2
synod log put --key 2 --message private --group banks
echo content > file && synod payload put file --holder member-1 --holder member-2 > net/payload
synod bench erc20 --transactions 2 --connections 1 --depth 1
synod identity new --name Eve --out eve
action() { printf "[[action]]\naction = '%s'\n$2\n" "$1"; }
action grant_auditor "name = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'" > auditor.toml
synod share new --owner net/members/member-1.crt --out member-1.share > share.toml
action begin_epoch > epoch.toml
action rotate_service_identity > rotate.toml
action set_state_quota 'bytes = 1000000000' > open.toml
member 1 proposal submit open.toml && member 1 ballot submit 2 accept"#;

const QUESTIONS: &str = r#"synod log get --key 1
member 2 log get --key 2 --author participant-1
synod log get --key 9
member 2 payload get "$(cat net/payload)"
synod payload list --json
synod receipt verify net/receipt.cose --key 1 --message public --json
synod proposal show 2 --json
synod constitution show --adapter corda
rpc eth_getBlockByNumber '"0x1", true'
rpc eth_getBlockReceipts '"0x1"'"#;

/// The open proposal is decided, and both writes and new keys follow.
const CONTINUE: &str = r#"
member 2 ballot submit 2 accept | grep accepted
printf "[[action]]\naction = 'begin_epoch'\n" > epoch.toml
member 1 proposal submit epoch.toml && member 1 ballot submit 7 accept && member 3 ballot submit 7 accept | grep accepted
synod bench erc20 --transactions 10"#;
