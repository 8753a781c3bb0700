//! Creates a network: keys, certificates, and the genesis block in each node's ledger.

use std::collections::BTreeMap;
use std::fs;

use bytes::Bytes;
use serde_json::json;
use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate, service_certificate};
use synod_crypto::{ActorKey, AuditorKeys, Certificate, NodeKey, ServiceKey, SessionKeys, random_bytes};

use synod_governance::document::to_toml;
use synod_governance::entries::AdminPart;
use synod_governance::{NodeRole, Role};
use synod_node::Genesis;
use synod_types::boundary::LogRecord;
use synod_types::chunk::file_name;
use synod_types::{Epoch, NodeId};

use super::accounts::DEV_ACCOUNTS;
use super::founding::Founding;
use super::layout::{ACCOUNTS, ADMIN_KEY, Access, GENESIS, LEDGER, NetworkDir, SERVICE_CERTIFICATE, write};
use crate::adapters;
use crate::cli::{Admin, ReadPolicy, SandboxArgs};
use crate::command::share;
use crate::failure::{Failure, Hint, cannot_read};
use crate::node_dir::{VALID_DAYS, now, slot_certificate, write_network, write_slot};
use crate::platform;

/// Creates a network for experiments. Its directory contains the keys of all actors.
///
/// # Errors
/// If a file is not writable.
pub fn create(dir: &NetworkDir, args: &SandboxArgs) -> Result<(), Failure> {
    let validity = Validity::days(now(), VALID_DAYS);
    let mut genesis = Genesis::new("sandbox", now()).hint(MISTAKE)?;
    genesis.constitution.protocol = Some(synod_governance::protocol::LATEST);
    genesis.constitution.network.admin = match args.admin {
        Admin::Sealed => AdminPart::Sealed,
        Admin::Public => AdminPart::Public,
    };
    let organisations = actors(dir, "member", args.members, |key, name| organisation_certificate(key, name, validity))?;
    for Actor { name, certificate, .. } in &organisations {
        genesis.add_actor(Role::Member, name, certificate).hint(MISTAKE)?;
    }
    let participants =
        actors(dir, "participant", args.participants, |key, name| actor_certificate(key, name, validity))?;
    for Actor { name, certificate, .. } in participants {
        genesis.add_actor(Role::Participant, &name, &certificate).hint(MISTAKE)?;
    }
    for organisation in &organisations {
        let key = share::create(&dir.path().join("members").join(format!("{}.share", organisation.name)))?;
        genesis.constitution.share_keys.insert(organisation.certificate.actor_id(), key);
    }
    // The first member operates this machine.
    platform::for_new_node(dir.node(1).path(), organisations.first().map(|first| (&first.key, first.name.as_str())))?;
    let keys: BTreeMap<_, _> = (1..=args.nodes + args.validators).map(|id| (NodeId(id), NodeKey::generate())).collect();
    for ((id, key), owner) in keys.iter().zip(organisations.iter().cycle()) {
        // Peers find each other through node.toml. The address in the constitution is informational.
        let address = format!("node-{id}.sandbox.invalid:7000");
        genesis
            .add_node(*id, &format!("node-{id}"), owner.certificate.actor_id(), key.verifying_key(), &address)
            .hint(MISTAKE)?;
    }
    for (_, validator) in genesis.constitution.nodes.range_mut(NodeId(args.nodes + 1)..) {
        validator.role = NodeRole::Validator;
    }
    let claims = platform::own_claims()?;
    genesis.constitution.nodes.values_mut().for_each(|node| node.claims = Some(claims.clone()));
    genesis.add_adapter(synod_log::NAME, "").hint(MISTAKE)?;
    genesis
        .add_adapter(synod_evm::NAME, &evm_settings(args.policy.unwrap_or(ReadPolicy::Transparent)))
        .hint(MISTAKE)?;
    genesis.add_adapter(synod_payloads::NAME, r#"{"quota_mib": 1024}"#).hint(MISTAKE)?;
    genesis.add_adapter(synod_sawtooth::NAME, &sawtooth_settings(&genesis)).hint(MISTAKE)?;
    genesis.add_adapter(synod_corda::NAME, r#"{"notaries": []}"#).hint(MISTAKE)?;
    found(dir, &Founding { genesis, keys }, MISTAKE)?;
    write(&dir.path().join(ACCOUNTS), accounts().as_bytes(), Access::Secret)
}

/// Lets all actors execute the two families of Sawtooth's tutorials.
fn sawtooth_settings(genesis: &Genesis) -> String {
    let executors: Vec<_> = genesis.constitution.names().into_keys().map(|id| id.to_hex()).collect();
    let family = |namespace| serde_json::json!({"namespaces": [namespace], "executors": executors});
    format!(
        "{:#}",
        serde_json::json!({"families": {"intkey": family("1cf126"), "xo": family("5b7349")}, "readers": []})
    )
}

/// Creates a network with this constitution.
///
/// # Errors
/// If a file is not writable.
pub fn found(dir: &NetworkDir, founding: &Founding, hint: &str) -> Result<(), Failure> {
    found_with(dir, founding, |genesis, service, session_keys| {
        genesis.seal(&adapters::kits(), service, session_keys, random_bytes()).hint(hint)
    })
}

/// Like [`found`], with the genesis block that `seal` returns.
///
/// # Errors
/// If `seal` fails, or a file is not writable.
pub fn found_with(
    dir: &NetworkDir,
    founding: &Founding,
    seal: impl FnOnce(&Genesis, &ServiceKey, &SessionKeys) -> Result<LogRecord, Failure>,
) -> Result<(), Failure> {
    let service = ServiceKey::generate();
    let service_certificate = service_certificate(&service, Validity::endless(now()));
    let session_keys = SessionKeys::generate(Epoch(1));
    let Founding { genesis, keys } = founding;
    let platform = platform::for_new_node(dir.node(1).path(), None)?;
    let mut genesis = genesis.clone();
    for claims in genesis.constitution.nodes.values_mut().filter_map(|node| node.claims.as_mut()) {
        claims.platform_key = Some(platform.key_digest());
    }
    let record = seal(&genesis, &service, &session_keys)?;

    write(&dir.path().join(SERVICE_CERTIFICATE), service_certificate.to_pem().as_bytes(), Access::Public)?;
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    for (id, key) in keys {
        let node = dir.node(id.0);
        write_slot(node.path(), key, &slot_certificate(&service, *id, key, &names)?, &platform)?;
        write_network(node.path(), &node.path().join(LEDGER), &service_certificate.to_pem(), &record)?;
    }
    write(&dir.path().join(ADMIN_KEY), AuditorKeys::new(&[session_keys]).to_pem().as_bytes(), Access::Secret)?;
    write(&dir.path().join(GENESIS), to_toml(&genesis.constitution).as_bytes(), Access::Public)
}

/// The network's id, from the genesis block.
///
/// # Errors
/// If the ledger contains no genesis block.
pub fn network_of(ledger: &std::path::Path) -> Result<synod_types::Digest, Failure> {
    let first = ledger.join(file_name(synod_types::LogIndex(1)));
    let hint = "the directory contains an incomplete network: remove it, or choose another --dir";
    let bytes = fs::read(&first).map_err(cannot_read(&first, hint))?;
    let scan = synod_types::chunk::Scan::new(Bytes::from(bytes))
        .map_err(|damage| Failure::new(format!("{damage:?}"), hint))?;
    Ok(scan.header().ok_or_else(|| Failure::new(format!("{} is empty", first.display()), hint))?.network)
}

/// An actor of the sandbox.
struct Actor {
    name: String,
    key: ActorKey,
    certificate: Certificate,
}

/// Creates `kind`-1 and so on in `kind`s/.
fn actors(
    dir: &NetworkDir,
    kind: &str,
    count: u64,
    certify: impl Fn(&ActorKey, &str) -> Certificate,
) -> Result<Vec<Actor>, Failure> {
    let folder = dir.path().join(format!("{kind}s"));
    let actor = |number| {
        let (name, key) = (format!("{kind}-{number}"), ActorKey::generate());
        let certificate = certify(&key, &name);
        write(&folder.join(format!("{name}.crt")), certificate.to_pem().as_bytes(), Access::Public)?;
        write(&folder.join(format!("{name}.key")), key.expose_pem().as_bytes(), Access::Secret)?;
        Ok(Actor { name, key, certificate })
    };
    (1..=count).map(actor).collect()
}

/// One live instance, `main`, with the development and bench accounts funded. Block imports are allowed, for `synod
/// bench replay`.
fn evm_settings(policy: ReadPolicy) -> String {
    let senders = synod_bench::funded_addresses().map(|address| address.to_string());
    let funded = DEV_ACCOUNTS.iter().map(|account| account.address.to_owned()).chain(senders);
    let alloc: serde_json::Map<_, _> = funded.map(|address| (address, json!({"balance": FUNDS_WEI}))).collect();
    let main = json!({"name": "main", "chain_id": CHAIN_ID, "alloc": alloc});
    json!({"instances": [main], "import": true, "cap_gas": true, "policy": policy}).to_string()
}

fn accounts() -> String {
    serde_json::to_string_pretty(&DEV_ACCOUNTS).expect("JSON has a text")
}

/// The hint for errors in generated constitutions.
const MISTAKE: &str = "this is a defect of synod sandbox: please report it";

/// The chain ID of `geth --dev` and of Besu's development network. Some tools, such as Safe's, refuse IDs that they do not know. With
/// 31337, tools expect features of the Hardhat and Foundry simulators.
pub const CHAIN_ID: u64 = 1337;

/// 10,000 ETH.
const FUNDS_WEI: &str = "10000000000000000000000";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_network_has_every_file_and_its_ledger_verifies() {
        let dir = tempfile::tempdir().unwrap();
        let network = NetworkDir::lock(dir.path()).unwrap();
        create(&network, &SandboxArgs { members: 2, ..crate::sandbox::args_for_test() }).unwrap();
        for file in [
            "service.crt",
            "genesis.toml",
            "accounts.json",
            "members/member-2.key",
            "participants/participant-1.crt",
            "auditor/admin.key",
        ] {
            assert!(dir.path().join(file).exists(), "{file}");
        }
        let name = file_name(synod_types::LogIndex(1));
        let ledgers: Vec<_> =
            (1..=3).map(|id| fs::read(network.node(id).path().join(LEDGER).join(&name)).unwrap()).collect();
        assert!(ledgers[0] == ledgers[1] && ledgers[1] == ledgers[2]);
        let service = Certificate::from_pem(&fs::read_to_string(dir.path().join("service.crt")).unwrap()).unwrap();
        let verifier = synod_ledger::Verifier::expecting(service.verifying_key().unwrap());
        let report = verifier.verify([(name, Bytes::from(ledgers[0].clone()))]).unwrap();
        assert_eq!((report.transactions, report.torn_tail), (1, None));
        assert_eq!(network_of(&network.node(1).path().join(LEDGER)).unwrap(), report.network);
        let described: toml::Table =
            toml::from_str(&fs::read_to_string(dir.path().join("genesis.toml")).unwrap()).unwrap();
        assert_eq!(described["member"].as_array().unwrap().len(), 2);
    }
}
