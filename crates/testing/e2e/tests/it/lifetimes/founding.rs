//! Founds a network, by the guide "Found a network step by step".

use serde_json::{Value, json};
use synod_explorer::{Backend, Checked, Consortium, FOUNDERS, Founding, Rules};
use synod_types::protocol::Feature;

use super::commands::{Commands, certificate, identity, name};
use super::processes::Processes;
use super::proposals::{role, settings};

/// Creates the keys of the founders.
pub fn consortium(synod: &Commands, founding: Founding) -> Checked<Consortium> {
    let ids = (0..FOUNDERS.len()).map(|key| synod.create_key(key, key)).collect::<Checked<Vec<_>>>()?;
    Ok(Consortium::found(founding, &ids))
}

impl Processes<'_> {
    /// Creates the nodes and the genesis block, and starts the nodes.
    pub fn found(&self) -> Checked {
        let consortium = self.consortium();
        let document = constitution(&consortium, self.founding.rules);
        self.synod.write("constitution.toml", toml::to_string(&document).unwrap());
        let mut proposals = Vec::new();
        for (&slot, &node) in &consortium.nodes {
            self.create_node(slot, consortium.owner(slot), node)?;
            proposals.push(self.machine(slot).proposal());
        }
        let home = self.machine(consortium.listed()[0]).home();
        let founder = identity(0);
        let mut new = vec!["network", "new", "--constitution", "constitution.toml", "--out", "net"];
        new.extend(["--dir", &home, "--identity", &founder]);
        new.extend(proposals.iter().flat_map(|proposal| ["--node", proposal]));
        let founded = self.synod.json(&new)?;
        self.id.set(founded["network"].as_str().unwrap().to_owned()).unwrap();
        consortium.listed().into_iter().try_for_each(|node| self.start(node))
    }
}

fn constitution(consortium: &Consortium, rules: Rules) -> Value {
    let adapter = |name: &&str| json!({"name": name, "settings": settings(name, consortium)});
    let mut document = json!({
        "network": {"name": "lifetime", "protocol": consortium.protocol},
        "member": [],
        "participant": [],
        "adapter": Vec::from_iter(consortium.adapters.iter().map(adapter)),
        "settings": {"election_timeout_ms": ELECTION_TIMEOUT_MS},
    });
    for &actor in &consortium.actors {
        let entry = json!({"name": name(actor), "certificate_file": certificate(actor)});
        document[role(actor)].as_array_mut().unwrap().push(entry);
    }
    // From protocol 8 on, the founding would choose both.
    if consortium.is_cosigned || Feature::FoundingDefaults.is_in(consortium.protocol) {
        document["settings"]["cosigning"] = consortium.is_cosigned.into();
    }
    if consortium.requires_signatures || Feature::FoundingDefaults.is_in(consortium.protocol) {
        document["settings"]["signed_requests"] = consortium.requires_signatures.into();
    }
    if rules == Rules::Speculated {
        document["settings"]["speculation_gas_min"] = 0.into();
    }
    document
}

/// All nodes share the processors of one machine, on which the default of 600 ms causes needless elections.
const ELECTION_TIMEOUT_MS: u64 = 1_500;
