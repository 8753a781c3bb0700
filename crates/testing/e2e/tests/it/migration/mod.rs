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
use synod_e2e::{Options, Sandbox, decide, run, shell};
use synod_types::{Digest, Time};

use crate::confidential::quoted;
use crate::protocols;
use crate::snapshots::{has_confirmed_state, write_until_copies_are_offered};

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
        assert!(has_confirmed_state(&mut sandbox.client(0)), "states have the digests that the release has recorded");
        sandbox.shell(&format!("{PRELUDE}\n{CONTINUE}")).succeeded();
        // Only node 1 has the release's snapshot. If a version ignores such snapshots, it needs another check of the digest.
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
    shell(PACK, folder.path(), &[("RELEASE", release.as_os_str())]).succeeded();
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

/// Uses every adapter and every kind of block.
fn fill(sandbox: &Sandbox) {
    let node_test = |tools: &Path, pattern: &str, file: &str| {
        sandbox.shell(&format!("cd {} && node --test-name-pattern '{pattern}' {file}", quoted(tools))).succeeded();
    };
    node_test(synod_tools::quorum(), "the quickstart", "clients.test.mjs");
    protocols::configure(sandbox);
    for (transaction, input) in [("AA", None), ("BB", Some("SHA-256:AA:0")), ("CC", Some("SHA-256:AA:0"))] {
        let answer =
            sandbox.client(0).post("/app/corda/uniqueness-checker", uniqueness_check(transaction, input)).unwrap();
        assert_eq!(answer.status, 200);
    }
    node_test(&synod_tools::sawtooth(), "js: a transaction sees", "sdk.test.mjs");
    sandbox.shell(&format!("{PRELUDE}\n{WRITE}")).succeeded();
    for file in ["auditor.toml", "share.toml", "epoch.toml", "rotate.toml"] {
        decide(&sandbox.dir, &sandbox.dir.with_file_name(file));
    }
    write_until_copies_are_offered(sandbox);
    sandbox.shell("synod log put --key 2 --message last").succeeded();
}

/// The request of a Corda flow worker, in Avro, for a transaction with one output.
fn uniqueness_check(transaction: &str, input: Option<&str>) -> Vec<u8> {
    let size = |size: usize| u8::try_from(2 * size).unwrap();
    let text = |text: &str| [&[size(text.len())], text.as_bytes()].concat();
    let inputs = input.map_or(Vec::new(), |input| [vec![2], text(input)].concat());
    let holder = ["O=Notary, L=London, C=GB", "g", "r", "f"].map(text).concat();
    let rest = b"\0\0\x02\0\x80\x80\x80\x80\x80\x80\x04\0".to_vec();
    let body = [holder, vec![0], text(&format!("SHA-256:{transaction}")), text("O=Alice"), inputs, rest].concat();
    let schema = Digest::from_hex("6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1").unwrap();
    [&b"corda\x01\0\0"[..], &schema.0, &[0, size(body.len()) | 0x80, size(body.len()) >> 7], &body].concat()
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
synod log put --key 3 --message private --group banks
echo content > file
synod payload put file --holder member-1 --holder member-2 > net/payload
synod bench erc20 --transactions 2 --connections 1 --depth 1
synod identity new --name Eve --out eve
action() { printf "[[action]]\naction = '%s'\n$2\n" "$1"; }
action grant_auditor "name = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'" > auditor.toml
synod share new --owner net/members/member-1.crt --out member-1.share > share.toml
action begin_epoch > epoch.toml
action rotate_service_identity > rotate.toml
action set_state_quota 'bytes = 1000000000' > open.toml
member 1 proposal submit open.toml
member 1 ballot submit 3 accept"#;

const QUESTIONS: &str = r#"synod log get --key 1
member 2 log get --key 3 --author participant-1
synod log get --key 2
member 2 payload get "$(cat net/payload)"
synod payload list --json
synod receipt verify net/receipt.cose --key 1 --message public --json
synod proposal show 3 --json
synod constitution show --adapter corda
rpc eth_getBlockByNumber '"0x1", true'
rpc eth_getBlockReceipts '"0x1"'"#;

/// The open proposal is decided, and both writes and new keys follow.
const CONTINUE: &str = r#"
member 2 ballot submit 3 accept | grep accepted
printf "[[action]]\naction = 'begin_epoch'\n" > epoch.toml
member 1 proposal submit epoch.toml
member 1 ballot submit 8 accept
member 3 ballot submit 8 accept | grep accepted
synod bench erc20 --transactions 10"#;

/// Only node 1 keeps its snapshot.
const PACK: &str = r#"
(cd net && rm -rf auditor members participants platform.* node-*/log node-[23]/ledger/*.sealed)
sed -i "s|$PWD/net/||" net/network.json
test -z "$(grep -rl -e 'PRIVATE KEY' -e "$PWD" net)"
tar --create --xz --owner=0 --group=0 --file "$RELEASE/network.tar.xz" net"#;
