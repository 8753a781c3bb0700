//! The directory of a recorded network: its founding, its keys, and its archive.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use serde_json::Value;
use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate};
use synod_crypto::{ActorKey, PlatformKey, sha256};
use synod_e2e::{Finished, Options, Sandbox, shell};
use synod_types::Time;

use crate::confidential::quoted;
use crate::stock_tools::{account, cast};

/// Starts a new network in `folder`, with co-signatures and all adapters.
pub fn found(folder: &Path) -> Sandbox {
    let dir = folder.join("net");
    write_keys(&dir);
    let mut constitution = String::from(CONSTITUTION);
    for (role, name) in actors() {
        writeln!(constitution, "[[{role}]]\nname = '{name}'\ncertificate_file = 'net/{role}s/{name}.crt'").unwrap();
    }
    for (slot, owner) in (1..).zip(NODE_OWNERS) {
        writeln!(constitution, "[[node]]\nslot = {slot}\nname = 'node-{slot}'\nowner = '{owner}'").unwrap();
        writeln!(constitution, "address = 'node-{slot}.sandbox.invalid:7000'").unwrap();
    }
    let file = folder.join("constitution.toml");
    fs::write(&file, constitution).unwrap();
    let identity = dir.join("participants/participant-1");
    let arguments = vec!["--constitution".into(), file.into(), "--identity".into(), identity.into()];
    Sandbox::with(Options { dir: Some(dir), arguments })
}

/// Stops the network, and writes its archive into the folder `release`.
pub fn pack(sandbox: Sandbox, release: &Path) {
    let stopped = sandbox.stop();
    shell(PACK, stopped.dir.parent().unwrap(), &[("RELEASE", release.as_os_str())]).succeeded();
}

/// Starts the network of the folder `release` in `folder`.
pub fn unpack(release: &Path, folder: &Path) -> Sandbox {
    shell(&format!("tar --extract --file {}", quoted(&release.join("network.tar.xz"))), folder, &[]).succeeded();
    let dir = folder.join("net");
    write_keys(&dir);
    Sandbox::with(Options { dir: Some(dir), arguments: Vec::new() })
}

/// Restarts all nodes with one more setting in `node.toml`.
pub fn reconfigure(sandbox: Sandbox, setting: &str, value: toml::Value) -> Sandbox {
    let stopped = sandbox.stop();
    for node in &stopped.nodes {
        node.configure([(setting, value.clone())]);
    }
    stopped.resume()
}

/// Has members change the settings of the adapter `evm`.
pub fn change_ethereum_settings(sandbox: &Sandbox, change: impl FnOnce(&mut Value)) {
    let mut settings = script(sandbox, "synod constitution show --adapter evm").succeeded().json();
    change(&mut settings);
    sandbox.decide(&format!("action = 'set_adapter'\nname = 'evm'\nsettings = '{settings}'"));
}

/// Makes the sandbox's URL that of a login of the first account, until the next restart.
pub fn log_in(sandbox: &mut Sandbox) {
    log_out(sandbox);
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../contracts/index.js");
    let mut node = synod_tools::command("node");
    node.args(["--input-type=module", "--eval", LOG_IN]).arg(package).arg(&sandbox.rpc_url);
    node.arg(account(sandbox, 0).key).current_dir(synod_tools::npm());
    sandbox.rpc_url = Finished::from(node.output().unwrap()).succeeded().stdout.trim().to_owned();
}

/// Makes the sandbox's URL that of its organisation again.
pub fn log_out(sandbox: &mut Sandbox) {
    if let Some(start) = sandbox.rpc_url.find("/t/") {
        sandbox.rpc_url.truncate(start);
    }
}

/// Runs shell commands beside the network's directory, with the functions of [`PRELUDE`].
pub fn script(sandbox: &Sandbox, commands: &str) -> Finished {
    sandbox.shell(&format!("{PRELUDE}\n{commands}"))
}

/// Stores what the check of `feature` needs to know, such as the address of a contract. The archive contains these notes.
pub fn write_notes(sandbox: &Sandbox, feature: &str, notes: &Value) {
    fs::write(sandbox.dir.join(format!("{feature}.json")), notes.to_string()).unwrap();
}

pub fn read_notes(sandbox: &Sandbox, feature: &str) -> Value {
    serde_json::from_slice(&fs::read(sandbox.dir.join(format!("{feature}.json"))).unwrap()).unwrap()
}

/// Writes the usual development accounts, which a sandbox with a constitution lacks. They need no funds: gas is free.
pub fn write_accounts(sandbox: &Sandbox) {
    let mnemonic = "test test test test test test test test test test test junk";
    let accounts = cast(sandbox, &["wallet", "derive", mnemonic, "--accounts", "10", "--insecure", "--json"]);
    fs::write(sandbox.dir.join("accounts.json"), accounts.succeeded().stdout).unwrap();
}

/// The seed of the key with this name.
pub fn seed(name: &str) -> [u8; 32] {
    sha256(&[name.as_bytes()]).0
}

/// Writes the keys of the actors and the platform, with certificates that are valid now.
fn write_keys(dir: &Path) {
    let validity = Validity::endless(Time(0));
    for (role, name) in actors() {
        let folder = dir.join(format!("{role}s"));
        let key = ActorKey::from_seed(&seed(&name));
        let certify = if role == "member" { organisation_certificate } else { actor_certificate };
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(format!("{name}.key")), key.expose_pem()).unwrap();
        fs::write(folder.join(format!("{name}.crt")), certify(&key, &name, validity).to_pem()).unwrap();
    }
    fs::write(dir.join("platform.key"), PlatformKey::from_seed(&seed("platform")).expose_pem()).unwrap();
    shell("synod node vouch --dir node-1 --issuer members/member-1", dir, &[]).succeeded();
}

/// The role and the name of each actor.
fn actors() -> impl Iterator<Item = (&'static str, String)> {
    let of_role = |role| (1..=3).map(move |number| (role, format!("{role}-{number}")));
    of_role("member").chain(of_role("participant"))
}

/// A vault needs the nodes of four organisations. The fourth is a participant, so that two ballots decide a proposal.
const NODE_OWNERS: [&str; 4] = ["member-1", "member-2", "member-3", "participant-3"];

const CONSTITUTION: &str = r#"
network = { name = "migration" }
settings = { cosigning = true }
adapter = [
    { name = "log", settings = "" },
    { name = "evm", settings = '{"instances": [{"name": "main", "chain_id": 1337}], "policy": "transparent"}' },
    { name = "payloads", settings = '{"quota_mib": 1}' },
    { name = "sawtooth", settings = '{"families": {}}' },
    { name = "corda", settings = '{"notaries": []}' },
    { name = "bitcoin", settings = "" },
]
"#;

/// Recorded questions use these functions too.
const PRELUDE: &str = r#"cd "$SYNOD_DIR/.."
rpc() { curl -sf "$SYNOD_RPC_URL" -d "{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"$1\", \"params\": [$2]}"; }
member() { number=$1; shift; synod "$@" --identity "net/members/member-$number"; }"#;

/// Prints the URL of a new login.
const LOG_IN: &str = r#"
import { Wallet } from "ethers";
const [file, url, key] = process.argv.slice(1);
const { login } = await import(file);
console.log((await login(url, new Wallet(key))).url);"#;

/// Only node 1 keeps its history and its newest snapshot. The proxy's port may belong to another program when the network continues.
const PACK: &str = r#"
(cd net && rm -rf auditor members participants platform.* accounts.json cookie proposal.toml node-*/log node-[!1]/ledger/*.sealed)
ls net/node-1/ledger/snapshot_*.sealed | head -n -1 | xargs -r rm
sed -i "s|$PWD/net/||" net/network.json
sed -i /^source_proxy/d net/node-*/node.toml
test -z "$(grep -rl -e 'PRIVATE KEY' -e private_key -e "$PWD" net)"
tar --create --xz --owner=0 --group=0 --file "$RELEASE/network.tar.xz" net"#;
