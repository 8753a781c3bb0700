//! Creates a network: keys, certificates, and the genesis block in each node's ledger.

use std::collections::BTreeMap;

use serde_json::json;
use synod_client::now;
use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate};
use synod_crypto::{ActorKey, Certificate};
use synod_daemon::file::{Access, write};
use synod_daemon::platform;
use synod_governance::{NodeRole, Role};
use synod_node::Genesis;
use synod_types::NodeId;
use synod_worker::AdapterKit;

use super::accounts::DEV_ACCOUNTS;
use crate::cli::{ReadPolicy, SandboxArgs};
use crate::command::identity::VALID_DAYS;
use crate::command::share;
use crate::failure::{Failure, Hint};
use crate::founding::{Founding, usual_adapters};
use crate::local_network::genesis::found;
use crate::local_network::{ACCOUNTS, NetworkDir};

/// Creates a network for experiments. Its directory contains the keys of all actors.
///
/// The founding adds the same defaults as for any other network, so this function sets only what the options ask for.
///
/// # Errors
/// If a file is not writable.
pub fn create(dir: &NetworkDir, args: &SandboxArgs, kits: &[AdapterKit]) -> Result<(), Failure> {
    let validity = Validity::days(now(), VALID_DAYS);
    let mut genesis = Genesis::new("sandbox", now()).hint(MISTAKE)?;
    if let Some(admin) = args.admin {
        genesis.constitution.network.admin = admin.into();
    }
    genesis.constitution.cosigning = args.cosigned;
    genesis.constitution.signed_requests = args.signed_requests;
    let organisations =
        actors(dir, "member", args.member_count(), |key, name| organisation_certificate(key, name, validity))?;
    for Actor { name, certificate, .. } in &organisations {
        genesis.add_actor(Role::Member, name, certificate).hint(MISTAKE)?;
    }
    let participants =
        actors(dir, "participant", args.participants.unwrap_or(1), |key, name| actor_certificate(key, name, validity))?;
    for Actor { name, certificate, .. } in participants {
        genesis.add_actor(Role::Participant, &name, &certificate).hint(MISTAKE)?;
    }
    for organisation in &organisations {
        let key = share::create(&dir.path().join("members").join(format!("{}.share", organisation.name)))?;
        genesis.constitution.share_keys.insert(organisation.certificate.actor_id(), key);
    }
    // The first member operates this machine.
    let platform = platform::for_new_node(
        dir.node(1).path(),
        organisations.first().map(|first| (&first.key, first.name.as_str())),
    )?;
    let keys: BTreeMap<_, _> = (1..=args.node_count()).map(|id| (NodeId(id), platform.generate_node_key())).collect();
    for ((id, key), owner) in keys.iter().zip(organisations.iter().cycle()) {
        // Peers find each other through node.toml. The address in the constitution is informational.
        let address = format!("node-{id}.sandbox.invalid:7000");
        genesis
            .add_node(*id, &format!("node-{id}"), owner.certificate.actor_id(), key.verifying_key(), &address)
            .hint(MISTAKE)?;
        genesis.constitution.set_encryption_key(*id, key.encryption_key());
    }
    for (_, validator) in genesis.constitution.nodes.range_mut(NodeId(args.voter_count() + 1)..) {
        validator.role = NodeRole::Validator;
    }
    let first_replica = args.voter_count() + args.validators.unwrap_or(0) + 1;
    genesis.constitution.replicas = (first_replica..=args.node_count()).map(NodeId).collect();
    let claims = platform::own_claims()?;
    genesis.constitution.nodes.values_mut().for_each(|node| node.claims = Some(claims.clone()));
    let ethereum = evm_settings(args.policy);
    for kit in kits.iter().filter(|kit| args.bitcoin || kit.name != synod_bitcoin::NAME) {
        let settings = adapter_settings(kit.name, &ethereum, &genesis);
        genesis.add_adapter(kit.name, &settings).hint(OWN_SETTINGS)?;
    }
    let founding = Founding::generated(&genesis.constitution, keys, kits).map_err(|problems| {
        let reasons = Vec::from_iter(problems.into_iter().map(|problem| problem.reason));
        Failure::new(format!("cannot create this network: {}", reasons.join("; ")), OWN_SETTINGS)
    })?;
    found(dir, &founding, kits, OWN_SETTINGS)?;
    Ok(write(&dir.path().join(ACCOUNTS), accounts().as_bytes(), Access::Secret)?)
}

/// The settings of the usual adapters, and of further built-in ones for their guides. Other adapters get empty settings.
fn adapter_settings(name: &str, ethereum: &str, genesis: &Genesis) -> String {
    if let Some((_, settings)) = usual_adapters(ethereum).into_iter().find(|(usual, _)| *usual == name) {
        return settings.to_owned();
    }
    match name {
        synod_sawtooth::NAME => sawtooth_settings(genesis),
        synod_corda::NAME => r#"{"notaries": []}"#.into(),
        _ => String::new(),
    }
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

/// One live instance, `main`, with the development and bench accounts funded.
///
/// Imports are allowed, because users rehearse them in a sandbox, and `synod bench replay` needs them. That hides no fault: the
/// permission discloses nothing, and a network without it refuses an import with the name of the setting.
fn evm_settings(policy: Option<ReadPolicy>) -> String {
    let senders = synod_bench::funded_addresses().map(|address| address.to_string());
    let funded = DEV_ACCOUNTS.iter().map(|account| account.address.to_owned()).chain(senders);
    let alloc: serde_json::Map<_, _> = funded.map(|address| (address, json!({"balance": FUNDS_WEI}))).collect();
    let main = json!({"name": "main", "chain_id": CHAIN_ID, "alloc": alloc});
    let mut settings = json!({"instances": [main], "import": true});
    if let Some(policy) = policy {
        settings["policy"] = json!(policy);
    }
    settings.to_string()
}

fn accounts() -> String {
    serde_json::to_string_pretty(&DEV_ACCOUNTS).expect("JSON has a text")
}

/// The hint for errors in generated constitutions.
const MISTAKE: &str = "this is a defect of synod sandbox: please report it";

/// The hint for options that contradict each other, and for an adapter that refuses empty settings.
const OWN_SETTINGS: &str =
    "change the options; or list the adapters and their settings in a file, and use it with --constitution";

/// The chain ID of `geth --dev` and of Besu's development network. Some tools, such as Safe's, refuse IDs that they do not know. With
/// 31337, tools expect features of the Hardhat and Foundry simulators.
pub const CHAIN_ID: u64 = 1337;

/// 10,000 ETH.
const FUNDS_WEI: &str = "10000000000000000000000";

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;
    use synod_daemon::node_dir::LEDGER;
    use synod_types::chunk::file_name;

    use super::*;
    use crate::local_network::genesis::network_of;
    use crate::sandbox::constitution_for_test;

    #[test]
    fn a_sandbox_has_the_defaults_of_a_founding() {
        let constitution = constitution_for_test("");
        assert_eq!(constitution.protocol, Some(synod_governance::protocol::LATEST));
        assert_eq!(constitution.proposal_expiry_seconds, Some(synod_governance::defaults::PROPOSAL_EXPIRY_SECONDS));
        assert_eq!(constitution.state_quota_bytes, Some(synod_governance::defaults::state_quota_bytes(4)));
        assert_eq!(constitution.hybrid_keys, Some(true));
        let ethereum = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == synod_evm::NAME).unwrap();
        let settings: serde_json::Value = serde_json::from_slice(&ethereum.settings).unwrap();
        assert_eq!(settings.get("policy"), None);
        assert_eq!(settings["revision"], synod_evm::REVISION);
    }

    #[test]
    fn four_organisations_cosign_and_sign_their_requests() {
        for (options, expected) in [
            ("--nodes 4", (None, None)),
            ("--nodes 4 --members 4", (Some(true), Some(true))),
            ("--nodes 4 --members 4 --cosigned=false", (Some(false), None)),
            ("--cosigned", (Some(true), Some(true))),
            ("--cosigned --signed-requests=false", (Some(true), Some(false))),
        ] {
            let constitution = constitution_for_test(options);
            assert_eq!((constitution.cosigning, constitution.signed_requests), expected, "{options}");
        }
    }

    #[test]
    fn a_new_network_has_every_file_and_its_ledger_verifies() {
        let dir = tempfile::tempdir().unwrap();
        let network = NetworkDir::lock(dir.path()).unwrap();
        create(&network, &SandboxArgs { members: Some(2), ..crate::sandbox::args_for_test() }, &crate::kits()).unwrap();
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
