//! `synod network found`: creates a network from the founders' applications.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::json;
use synod_daemon::file::{Access, write_new};
use synod_daemon::founder::{Founded, OWN_NODE};
use synod_daemon::node_dir::{NO_NETWORK, NODE_CONFIG};
use synod_governance::document::to_toml;
use synod_host::NodeConfig;
use synod_worker::AdapterKit;
use toml::{Table, Value};

use super::files::{Application, Invitation};
use super::{Home, file_for};
use crate::cli::NetworkFoundArgs;
use crate::command::network::found_in_directory;
use crate::failure::{Failure, Hint, already_exists};
use crate::founding::{self, Founding};
use crate::output;

/// Creates the network's keys in the own node, and writes the invitation.
///
/// # Errors
/// If an application or the constitution is invalid, or the node already belongs to a network.
pub fn found(args: &NetworkFoundArgs, kits: &[AdapterKit], json: bool) -> Result<(), Failure> {
    let home = Home::open(&args.home)?;
    let node = home.node()?.clone();
    let Home { dir, application, .. } = home;
    let config = NodeConfig::parse(&synod_files::text(&node.join(NODE_CONFIG), synod_files::SMALL_FILE_BYTES_MAX)?)
        .hint(OWN_NODE)?;
    if config.network != NO_NETWORK {
        let what = format!("this organisation's node already belongs to the network {}", config.network);
        return Err(Failure::new(
            what,
            "admit another organisation with synod network invite; for a new network, apply again in a new directory",
        ));
    }
    let founders = founders(application, &args.applications)?;
    eprintln!("founders: {:?}", Vec::from_iter(founders.iter().map(Application::name)));
    let (rules, path) = match &args.constitution {
        Some(path) => (synod_files::text(path, synod_files::LARGE_FILE_BYTES_MAX)?, path.as_path()),
        None => (usual_rules(args.name.as_deref().unwrap_or_default(), args.chain_id, kits), Path::new("constitution")),
    };
    // So a constitution from the longer procedure works, whose `north.crt` is now in an application.
    let certificate = |file: &Path| {
        let is_named =
            |founder: &&Application| !file.exists() && file.file_stem().is_some_and(|stem| stem == founder.name());
        founders
            .iter()
            .find(is_named)
            .map_or_else(|| founding::certificate(file), |it| Ok(it.organisation.certificate.clone()))
    };
    let nodes = founders.iter().filter_map(|founder| founder.node.clone()).collect();
    let share_keys =
        founders.iter().filter_map(|founder| Some((founder.actor(), founder.share_key.clone()?))).collect();
    let rules = with_founders(rules, &founders);
    let genesis = Founding::from_founders(&rules, path, &certificate, nodes, &share_keys, kits);
    let genesis = genesis.map_err(|refused| refused.into_failure(path))?;
    let file = file_for(&dir, genesis.constitution.network.name.as_str(), "invitation");
    if file.exists() {
        return Err(already_exists(&file, "it is for another network: remove it, or choose another name").into());
    }

    let (_, Founded { network, service_certificate }) = found_in_directory(&node, &genesis, config, kits)?;
    let with_nodes = founders.iter().filter(|founder| founder.node.is_some());
    let nodes = (1..).zip(with_nodes).filter_map(|(slot, founder)| founder.in_slot(slot)).collect();
    let invitation = Invitation {
        network,
        proposal: None,
        invited: None,
        share_key: None,
        service_certificate,
        constitution: to_toml(&genesis.constitution),
        nodes,
    };
    write_new(&file, invitation.text().as_bytes(), Access::Public)?;
    eprintln!("created the network {network}");
    if invitation.nodes.len() < 3 {
        eprintln!("warning: with fewer than three nodes, the network stops whenever one does");
    }
    eprintln!("hint: send this file to the other founders. All, you too, then run: synod network accept FILE");
    output::json_or_text(json, &json!({"invitation": file, "network": network}), || format!("{}\n", file.display()))
}

/// The own application, and those in the files. These may include the own one, as `*.application.toml` does.
fn founders(own: Application, files: &[std::path::PathBuf]) -> Result<Vec<Application>, Failure> {
    let mut founders = vec![own];
    for file in files {
        let new = Application::read(file)?;
        let repeated = founders.iter().position(|known| known.actor() == new.actor() && known.key() == new.key());
        if let Some(position) = repeated {
            if position > 0 {
                eprintln!("warning: {} repeats the application of {:?}", file.display(), new.name());
                eprintln!("hint: if a founder is missing, admit it with synod network invite");
            }
            continue;
        }
        let clash = founders.iter().find_map(|known| match known.name() == new.name() {
            true => Some(("name", "one of them applies again with another --name")),
            false => (!known.addresses().is_disjoint(&new.addresses()))
                .then_some(("address", "one of them applies again with another --host or --client-port")),
        });
        if let Some((what, hint)) = clash {
            return Err(Failure::new(
                format!("the founder in {} has the same {what} as another", file.display()),
                hint,
            ));
        }
        founders.push(new);
    }
    Ok(founders)
}

/// The adapters that need no further decisions.
fn usual_rules(name: &str, chain_id: Option<u64>, kits: &[AdapterKit]) -> String {
    let mut instance = json!({"name": "main"});
    if let Some(chain_id) = chain_id {
        instance["chain_id"] = chain_id.into();
    }
    let evm = json!({"instances": [instance]}).to_string();
    let mut text = format!("[network]\nname = {}\n", Value::from(name));
    for (adapter, settings) in founding::usual_adapters(&evm) {
        if kits.iter().any(|kit| kit.name == adapter) {
            text += &format!("[[adapter]]\nname = {adapter:?}\nsettings = {}\n", Value::from(settings));
        }
    }
    text
}

/// Appends the founders whose names the rules do not list, so that errors keep their lines.
fn with_founders(mut rules: String, founders: &[Application]) -> String {
    let table: Table = rules.parse().unwrap_or_default();
    let actors = ["member", "participant"].into_iter().filter_map(|role| table.get(role)?.as_array()).flatten();
    let listed: BTreeSet<_> = actors.filter_map(|actor| actor.get("name")?.as_str()).collect();
    for founder in founders.iter().filter(|founder| !listed.contains(founder.name())) {
        let role = if founder.participant { "participant" } else { "member" };
        rules += &toml::to_string(&BTreeMap::from([(role, [&founder.organisation])]))
            .map(|text| format!("\n{text}"))
            .expect("an actor has a TOML form");
    }
    rules
}
