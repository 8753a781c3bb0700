//! The directory of a recorded network: its founding, its keys, and its archive.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate};
use synod_crypto::{ActorKey, DecryptionKey, NodeKey, PlatformKey, sha256};
use synod_daemon::admission::{Proposal, owner};
use synod_e2e::{Finished, Options, Sandbox, decide, shell};
use synod_governance::hybrid_keys::ShareKeyParts;
use synod_governance::{Action, SetShareKey};
use synod_types::Time;

use crate::confidential::quoted;
use crate::stock_tools::{account, cast};

/// Starts a new network in `folder`, with co-signatures and all adapters.
pub fn found(folder: &Path) -> Sandbox {
    let dir = folder.join("net");
    write_first_keys(&dir);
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

/// Has members register their share keys.
pub fn register_share_keys(sandbox: &Sandbox) {
    for member in MEMBERS {
        decide(&sandbox.dir, &sandbox.dir.join(format!("members/{member}.share.toml")));
    }
}

/// Stops the network. Only node 1 keeps its history and its newest snapshot.
pub fn stop_and_trim(sandbox: Sandbox) {
    let stopped = sandbox.stop();
    shell(TRIM, &stopped.dir, &[]).succeeded();
}

/// Writes the archive of the stopped network in `folder` into the folder `release`.
pub fn pack(folder: &Path, release: &Path) {
    shell(PACK, folder, &[("RELEASE", release.as_os_str())]).succeeded();
}

/// Writes the network of the folder `release` to `folder`, and returns its directory.
pub fn unpack(release: &Path, folder: &Path) -> PathBuf {
    shell(&format!("tar --extract --file {}", quoted(&release.join("network.tar.xz"))), folder, &[]).succeeded();
    let dir = folder.join("net");
    write_keys(&dir);
    dir
}

/// Starts the network in the directory `dir`.
pub fn start(dir: &Path) -> Sandbox {
    Sandbox::with(Options { dir: Some(dir.to_owned()), arguments: Vec::new() })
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

/// Writes the keys for a new network into the directory `dir`.
pub fn write_first_keys(dir: &Path) {
    fs::create_dir(dir).unwrap();
    fs::write(dir.join(HAS_DECRYPTION_KEYS), "").unwrap();
    write_keys(dir);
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
    let mut platform = PlatformKey::from_seed(&seed("platform"));
    if dir.join(HAS_DECRYPTION_KEYS).exists() {
        platform = platform.with_decryption_key(Some(decryption_key("platform")));
        for member in MEMBERS {
            write_share_key(&dir.join("members"), member);
        }
    }
    fs::write(dir.join("platform.key"), platform.expose_pem()).unwrap();
    shell("synod node vouch --dir node-1 --issuer members/member-1", dir, &[]).succeeded();
}

/// Writes the share key of `member` into `folder`, and the proposal that registers it.
fn write_share_key(folder: &Path, member: &str) {
    let name = format!("{member}.share");
    let key = NodeKey::from_seed(&seed(&name)).with_decryption_key(Some(decryption_key(&name)));
    fs::write(folder.join(&name), key.expose_pem()).unwrap();

    let id = owner(folder.join(format!("{member}.crt")).to_str().unwrap()).unwrap();
    let public_key = Some(ShareKeyParts::join(key.verifying_key(), key.encryption_key()));
    let proposal = Proposal::text("set a share key".into(), Action::SetShareKey(SetShareKey { id, public_key }));
    fs::write(folder.join(format!("{name}.toml")), proposal).unwrap();
}

fn decryption_key(name: &str) -> DecryptionKey {
    DecryptionKey::from_seed(&seed(&format!("{name} decryption")))
}

/// The role and the name of each actor.
fn actors() -> impl Iterator<Item = (&'static str, String)> {
    let of_role = |role| (1..=3).map(move |number| (role, format!("{role}-{number}")));
    of_role("member").chain(of_role("participant"))
}

const MEMBERS: [&str; 3] = ["member-1", "member-2", "member-3"];

/// An empty file in the networks of release 0.3.0 and later. Earlier platforms had no decryption key.
const HAS_DECRYPTION_KEYS: &str = "has-decryption-keys";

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

const TRIM: &str = "
rm -f node-[!1]/ledger/*.sealed
ls node-1/ledger/snapshot_*.sealed | head -n -1 | xargs -r rm";

/// The ports of a proxy and a bucket may belong to other programs when the network continues.
const PACK: &str = r#"
(cd net && rm -rf auditor members participants platform.* accounts.json cookie proposal.toml)
rm -f net/node-*/log net/node-*/archive.env net/node-*/ledger/origin.toml
sed -i "s|$PWD/net/||" net/network.json
sed -i '/^source_proxy/d; /^archive = "s3:/d' net/node-*/node.toml
if grep -rl -e 'PRIVATE KEY' -e private_key -e "$PWD" net || find net -lname '/*' | grep .; then exit 1; fi
tar --create --sparse --sort=name --owner=0 --group=0 net | xz --lzma2=preset=6,dict=32MiB >"$RELEASE/network.tar.xz""#;
