//! The confidential policy with access rules: a token, a collection, a Safe with the rules of its code, and a named reader.
//!
//! The first participant reads all three contracts. The second reads for the holder, and the third is a rival.

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, wait_until};

use super::network::{change_ethereum_settings, log_in, read_notes, script, write_notes};
use crate::confidential::quoted;
use crate::gateway::Gateway;
use crate::stock_tools::{account, cast};

pub fn record(sandbox: &mut Sandbox) {
    change_ethereum_settings(sandbox, |settings| {
        settings["policy"] = "confidential".into();
        settings["instances"][0]["access"] = json!({"constant_gas": true});
    });
    log_in(sandbox);
    let issuer = account(sandbox, ISSUER).address;
    let holder = account(sandbox, HOLDER).address;
    let code = sandbox.shell(&format!("cd {} && node -e '{COMPILE}'", quoted(synod_tools::npm()))).succeeded().json();
    let deploy = |name: &str, arguments: &str| {
        let receipt = send(sandbox, ISSUER, &["--create", &format!("{}{arguments}", code[name].as_str().unwrap())]);
        receipt["contractAddress"].as_str().unwrap().to_owned()
    };
    let token = deploy("token", "");
    let collection = deploy("collection", "");
    let singleton = deploy("singleton", "");
    let safe = deploy("proxy", &format!("{:0>64}", singleton.trim_start_matches("0x")));
    let owners = format!("[{holder}]");
    send(sandbox, ISSUER, &[&safe, SETUP, &owners, "1", ZERO, "0x", ZERO, ZERO, "0", ZERO]);

    for (contract, preset) in [(&token, "erc20"), (&collection, "erc721")] {
        let readers = format!("--reader {issuer} --reader participant-1");
        script(sandbox, &format!("synod contract protect {contract} --preset {preset} {readers}")).succeeded();
    }
    let payment = send(sandbox, ISSUER, &[&token, "transfer(address,uint256)", &holder, "70"]);
    send(sandbox, ISSUER, &[&collection, "transferFrom(address,address,uint256)", &issuer, &holder, "1"]);
    let shown = script(sandbox, "synod identity show --json net/participants/participant-2").succeeded().json();
    let custodian = shown["certificates"][0]["id"].as_str().unwrap();
    send(sandbox, HOLDER, &[REGISTRY, "setReader(bytes32,uint64)", custodian, YEAR_5000]);

    let payment = payment["transactionHash"].as_str().unwrap();
    script(sandbox, &format!("synod receipt event {payment} > net/event.json")).succeeded();
    let notes = json!({"token": token, "collection": collection, "safe": safe, "payment": payment});
    write_notes(sandbox, "access-rules", &notes);
}

/// The holder has `balance` tokens, and gets one more. Only the readers see that, and the old payment.
pub fn check(sandbox: &mut Sandbox, balance: u64) {
    log_in(sandbox);
    let notes = read_notes(sandbox, "access-rules");
    let [token, collection, safe] = ["token", "collection", "safe"].map(|name| notes[name].as_str().unwrap());
    let holder = account(sandbox, HOLDER).address;
    let (_custodians_gateway, custodian) = gateway_of(sandbox, 2);
    let (_rivals_gateway, rival) = gateway_of(sandbox, 3);
    let call = |url: &str, arguments: &[&str]| cast(sandbox, &[&["call", "--rpc-url", url], arguments].concat());
    let balance_of = |url: &str, contract: &str| call(url, &[contract, "balanceOf(address)(uint256)", &holder]);

    assert_eq!(balance_of(&custodian, token).succeeded().stdout.trim(), balance.to_string());
    assert_eq!(balance_of(&custodian, collection).succeeded().stdout.trim(), "1");
    assert_refused(&balance_of(&rival, token));
    assert_refused(&balance_of(&rival, collection));
    assert_refused(&call(&custodian, &[token, "totalSupply()"]));
    assert_refused(&call(&rival, &[collection, "ownerOf(uint256)", "1"]));
    assert_eq!(call(&rival, &[safe, "getThreshold()(uint256)"]).succeeded().stdout.trim(), "1");
    assert_refused(&call(&rival, &[safe, "simulateAndRevert(address,bytes)", token, "0x"]));

    let payments = |url: &str| {
        let filter = json!([{"address": token, "fromBlock": "earliest"}]).to_string();
        let logs = cast(sandbox, &["rpc", "--rpc-url", url, "--raw", "eth_getLogs", &filter]).succeeded().json();
        Vec::from_iter(logs.as_array().unwrap().iter().map(|log| log["transactionHash"].clone()))
    };
    let payment = send(sandbox, ISSUER, &[token, "transfer(address,uint256)", &holder, "1"]);
    wait_until("the custodian reads the new payment", || {
        payments(&custodian).contains(&payment["transactionHash"]).then_some(())
    });
    assert_eq!(payments(&custodian)[0], notes["payment"]);
    assert_eq!(balance_of(&custodian, token).succeeded().stdout.trim(), (balance + 1).to_string());
    assert_eq!(payments(&rival), Vec::<Value>::new());
}

/// Sends a transaction of the account with this number, and returns its receipt. A fixed limit of gas needs no login.
fn send(sandbox: &Sandbox, sender: usize, arguments: &[&str]) -> Value {
    let key = account(sandbox, sender).key;
    let options = ["send", "--json", "--gas-limit", "10000000", "--private-key", &key];
    let receipt = cast(sandbox, &[&options, arguments].concat()).succeeded().json();
    assert_eq!(receipt["status"], "0x1", "{receipt}");
    receipt
}

fn gateway_of(sandbox: &Sandbox, participant: u8) -> (Gateway, String) {
    let identity = sandbox.dir.join(format!("participants/participant-{participant}"));
    Gateway::start(sandbox, &["--identity", identity.to_str().unwrap()])
}

#[track_caller]
fn assert_refused(call: &Finished) {
    assert!(call.status != 0 && call.stderr.contains("access rules: "), "{call:?}");
}

/// The numbers of the accounts.
const ISSUER: usize = 0;
const HOLDER: usize = 2;

const REGISTRY: &str = "0x0000000000000000000000000000000000005052";
const ZERO: &str = "0x0000000000000000000000000000000000000000";

/// In seconds since 1970. Nothing in a recorded network may expire.
const YEAR_5000: &str = "95617584000";

/// The function that gives a Safe its owners.
const SETUP: &str = "setup(address[],uint256,address,bytes,address,address,uint256,address)";

/// Prints the code that creates each contract.
const COMPILE: &str = r#"
const { readFileSync } = require("node:fs");
const content = `import "@openzeppelin/contracts/token/ERC721/ERC721.sol";
contract Collection is ERC721("Deeds", "DEED") { constructor() { _mint(msg.sender, 1); } }`;
const settings = { optimizer: { enabled: true }, evmVersion: "cancun", outputSelection: { Own: { "*": ["evm.bytecode.object"] } } };
const input = JSON.stringify({ language: "Solidity", sources: { Own: { content } }, settings });
const output = require("solc").compile(input, { import: (path) => ({ contents: readFileSync(`node_modules/${path}`, "utf8") }) });
const ofSafe = (path) => require(`@safe-global/safe-contracts/build/artifacts/contracts/${path}.json`).bytecode;
console.log(JSON.stringify({
  token: require("./contracts.json").Token.bytecode,
  collection: JSON.parse(output).contracts.Own.Collection.evm.bytecode.object,
  singleton: ofSafe("Safe.sol/Safe"),
  proxy: ofSafe("proxies/SafeProxy.sol/SafeProxy"),
}));"#;
