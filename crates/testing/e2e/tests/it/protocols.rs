//! Sawtooth and Corda beside Ethereum: one network, one order, one audit.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{fs, thread};

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, decide, run, synod};

use crate::confidential::quoted;

const LONDON: &str = "O=Notary, L=London, C=GB";

fn participant(sandbox: &Sandbox, number: u8) -> String {
    format!("{}/participants/participant-{number}", sandbox.dir.display())
}

pub fn configure(sandbox: &Sandbox) {
    let actors = [1, 2].map(|number| {
        sandbox.synod(&["identity", "show", "--json", &participant(sandbox, number)]).json()["certificates"][0]["id"].clone()
    });
    let family = |namespace| json!({"namespaces": [namespace], "executors": actors});
    let sawtooth = json!({"families": {"script": family("5c"), "intkey": family("1cf126"), "xo": family("5b7349")}});
    let notaries =
        [LONDON, "O=Notary, L=Paris, C=FR"].map(|name| json!({"name": name, "group": "g", "actors": actors}));
    let set =
        |name, settings| format!("[[action]]\naction = 'set_adapter'\nname = '{name}'\nsettings = '{settings}'\n");
    let file = sandbox.dir.join("proposal.toml");
    fs::write(&file, set("sawtooth", sawtooth) + &set("corda", json!({"notaries": notaries}))).unwrap();
    decide(&sandbox.dir, &file);
}

/// A gateway that stops when it is dropped.
struct Gateway(Child);

impl Drop for Gateway {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

/// The gateway of one organisation and a direct connection of another use the same notaries.
fn run_corda(sandbox: &Sandbox, schemas: &Path) {
    let mut command = Command::new(synod());
    command.args(["gateway", "--json", "--rpc-port", "0", "--corda-port", "0", "--identity", &participant(sandbox, 1)]);
    let mut gateway =
        Gateway(command.env("SYNOD_NODES", &sandbox.network_file).stdout(Stdio::piped()).spawn().unwrap());
    let mut output = serde_json::Deserializer::from_reader(gateway.0.stdout.take().unwrap()).into_iter::<Value>();
    let url = output.next().unwrap().unwrap()["corda_url"].as_str().unwrap().to_owned();

    let mut java = synod_tools::corda();
    java.arg(schemas).args([&url, &format!("https://{}", sandbox.nodes[0].address), &participant(sandbox, 2)]);
    let scenarios = Finished::from(java.arg(sandbox.dir.join("service.crt")).output().unwrap()).succeeded().stdout;
    let transaction = scenarios.split_once("\n50 scenarios passed\n").expect(&scenarios).1.trim();

    let lookup = json!({"notary": LONDON, "group": "g", "transaction": transaction});
    let decision = sandbox.shell(&format!("curl -s {url}/decision -d '{lookup}'")).json();
    let receipt = sandbox.dir.join("notarised.cose").display().to_string();
    sandbox.synod(&["receipt", "get", decision["txid"].as_str().unwrap(), "--out", &receipt]).succeeded();
    assert_only_listed_actors_get_the_receipt(sandbox, decision["txid"].as_str().unwrap());
    let verify = |group| {
        let content = ["--corda-transaction", transaction, "--notary", LONDON, "--group", group];
        sandbox.synod(&[&["receipt", "verify", "--json", &receipt][..], &content].concat())
    };
    assert_eq!((&verify("g").json()["proves"]["result"], verify("h").status), (&json!("Success"), 1));
}

/// The claims in the receipt would confirm a guess. The first two participants are listed, and one of them is not the sender.
fn assert_only_listed_actors_get_the_receipt(sandbox: &Sandbox, txid: &str) {
    let fetch =
        |number| sandbox.shell(&format!("synod receipt get {txid} --identity '{}'", participant(sandbox, number)));
    fetch(1).succeeded();
    fetch(2).succeeded();
    let refused = fetch(3).stderr;
    assert!(refused.contains("ReceiptPrivate"), "{refused}");
}

/// Without `openapi`, the description of Sawtooth's REST API, the script skips the one test that needs it.
fn run_sawtooth(sandbox: &Sandbox, openapi: Option<&Path>) {
    let tools = quoted(&synod_tools::sawtooth());
    let openapi = openapi.map(quoted).unwrap_or_default();
    let tests = format!("cd {tools} && SAWTOOTH_OPENAPI={openapi} timeout 600 node --test-reporter spec sdk.test.mjs");
    eprintln!("{}", sandbox.shell(&tests).succeeded().stdout);
}

#[test]
fn unmodified_programs_of_three_protocols_share_a_ledger() {
    let sandbox = Sandbox::with_arguments(&["--participants", "3"]);
    configure(&sandbox);
    let openapi = synod_tools::data("sawtooth/openapi.yaml");
    let schemas = synod_tools::data("corda");
    thread::scope(|scope| {
        scope.spawn(|| run_sawtooth(&sandbox, openapi.as_deref()));
        if let Some(schemas) = &schemas {
            run_corda(&sandbox, schemas);
        }
        sandbox.synod(&["bench", "erc20", "--transactions", "100"]).succeeded();
    });

    let (node, key) = (sandbox.nodes[0].dir.to_str().unwrap(), sandbox.dir.join("auditor.key").display().to_string());
    let replayed = run(["ledger", "replay", "--json", node]).succeeded().json();
    assert_eq!(replayed["confirmed"], replayed["transactions"], "{replayed}");
    run(["node", "auditor-key", "--dir", node, "--out", &key]).succeeded();
    run(["ledger", "audit", node, "--key", &key]).succeeded();
}
