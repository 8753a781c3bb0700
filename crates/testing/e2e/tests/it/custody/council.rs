//! The warnings about a council whose keys hardware wallets cannot use.

use std::fs;
use std::sync::{Arc, Mutex};

use serde_json::json;
use synod_e2e::Sandbox;
use synod_regtest::{Chain, hardware_council, settings};

use super::{Custody, now};

#[test]
fn each_step_of_a_vote_warns_of_missing_origins() {
    let sandbox =
        Sandbox::with_arguments(&["--cosigned", "--signed-requests=false", "--bitcoin", "--policy", "transparent"]);
    let custody = Custody { sandbox, chain: Arc::new(Mutex::new(Chain::new(now()))) };
    let sandbox = &custody.sandbox;
    let mut settings = settings(&custody.deploy_contract());
    settings["council"] = hardware_council();
    let proposal = format!("[[action]]\naction = 'set_adapter'\nname = 'bitcoin'\nsettings = '{settings}'");
    fs::write(sandbox.dir.join("council.toml"), proposal).unwrap();
    let warns_once = |arguments: &str| {
        let finished = sandbox.shell(&format!("synod {arguments}")).succeeded();
        let text = format!("{}{}", finished.stdout, finished.stderr);
        assert_eq!(
            text.matches("keys 1, 2, 3 of the council: the origin is missing").count(),
            1,
            "{arguments}: {text}"
        );
        finished
    };

    let submit = "proposal submit net/council.toml --identity net/members/member-1";
    warns_once(&format!("{submit} --dry-run"));
    let id = &warns_once(&format!("{submit} --json")).json()["proposal"];
    warns_once(&format!("proposal show {id}"));
    for (member, option) in [(1, "--yes"), (2, "--json"), (3, "--yes")] {
        warns_once(&format!("ballot submit {id} accept {option} --identity net/members/member-{member}"));
    }

    // Nodes accept the council all the same. It then creates the guide's PSBT for a test of its devices.
    custody.wait_for("status", "/keys/0/vault_address");
    warns_once("bitcoin status");
    let vault = warns_once("bitcoin vault --json").json();
    let address = vault["vault_address"].as_str().unwrap();
    let script = custody.bitcoin(&["script", address])["script"].as_str().unwrap().replace("0x", "");
    let coins = json!({"unspents": [{"txid": "11".repeat(32), "vout": 0, "scriptPubKey": script, "amount": 0.01}]});
    fs::write(sandbox.dir.join("coins.json"), coins.to_string()).unwrap();
    fs::write(sandbox.dir.join("vault.txt"), vault["descriptor"].as_str().unwrap()).unwrap();
    warns_once("bitcoin keys --descriptor net/vault.txt --json");
    warns_once(&format!(
        "bitcoin recover --descriptor net/vault.txt --coins net/coins.json --to {address} --fee-rate 2"
    ));
}
