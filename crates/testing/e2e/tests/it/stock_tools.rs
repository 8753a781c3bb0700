//! Unmodified Ethereum tools with a sandbox.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use synod_e2e::{Finished, Options, Sandbox, wait_until};

#[test]
fn unmodified_ethers_works() {
    let sandbox = transparent_sandbox();
    let mut node = synod_tools::command("node");
    node.args(["ethers-story.mjs", &account(&sandbox, 0).key]).env("SYNOD_RPC_URL", &sandbox.rpc_url);
    let story = Finished::from(node.current_dir(synod_tools::npm()).output().expect("node runs")).succeeded();
    let saw = story.json();

    let token = 10_u128.pow(18);
    let expected = json!({
        "ownerFunds": true,
        "code": true,
        "name": "Synod Token",
        "transferStatus": 1,
        "transferLogs": 1,
        "transferIndex": 0,
        "friendHolds": (7 * token).to_string(),
        "transfersOfOwner": [[true, (7 * token).to_string()]],
        "callRevert": ["CALL_EXCEPTION", "ERC20InsufficientBalance", [(7 * token).to_string(), (8 * token).to_string()]],
        "estimateRevert": ["CALL_EXCEPTION", "ERC20InsufficientBalance"],
        "sentRevert": ["CALL_EXCEPTION", 0],
        "friendFunds": "0",
        "friendSpends": 1,
        "friendHoldsAtEnd": (5 * token).to_string(),
        "bothStatus": [1, 1],
        "friendWei": "3",
        "heard": [(7 * token).to_string(), (2 * token).to_string()],
        "again": [66, "nonce too low", "nonce too low", true],
        "blockFields": [true, 66, true, "0"],
    });
    let found: serde_json::Map<_, _> =
        expected.as_object().expect("an object").keys().map(|field| (field.clone(), saw[field].clone())).collect();
    assert_eq!(Value::Object(found), expected);
    assert!(saw["chainId"].as_u64() > Some(0));
}

#[test]
fn subscriptions_work_over_websocket() {
    let sandbox = transparent_sandbox();
    let mut node = synod_tools::command("node");
    node.args(["websocket.test.mjs", &account(&sandbox, 0).key]).env("SYNOD_RPC_URL", &sandbox.rpc_url);
    Finished::from(node.current_dir(synod_tools::npm()).output().expect("node runs")).succeeded();
}

/// These tools have no login. `confidential.rs` tests them with one.
pub fn transparent_sandbox() -> Sandbox {
    Sandbox::with_arguments(&["--policy", "transparent"])
}

/// A sandbox with `--dev` that runs `script`, with anvil, cast and node in PATH.
fn development_sandbox(script: &str) -> Command {
    let tools = ["anvil", "cast"]
        .map(|tool| synod_tools::npm().join(format!("node_modules/@foundry-rs/{tool}-linux-amd64/bin")));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut sandbox = Command::new(synod_e2e::synod());
    sandbox.args(["sandbox", "--dev", "--nodes", "1", "--exec", script]).current_dir(synod_tools::npm());
    sandbox.env("PATH", std::env::join_paths(tools.into_iter().chain(std::env::split_paths(&path))).unwrap());
    sandbox
}

/// Like [`development_sandbox`], with anvil as the chain.
fn anvil_sandbox(script: &str) -> Command {
    let mut sandbox = development_sandbox(script);
    sandbox.args(["--policy", "transparent"]);
    sandbox
}

#[test]
fn the_development_profile_imitates_hardhat() {
    Finished::from(anvil_sandbox("node development.test.mjs").output().unwrap()).succeeded();
}

#[test]
fn the_confidential_development_chain_imitates_hardhat() {
    // Otherwise, the times of blocks would depend on the machine's clock.
    let script = "cast rpc --rpc-url $SYNOD_RPC_URL anvil_setBlockTimestampInterval 1 && node development.test.mjs";
    Finished::from(development_sandbox(script).output().unwrap()).succeeded();
}

#[test]
fn the_confidential_development_chain_applies_access_rules() {
    let mut sandbox = development_sandbox(r#"node "$TESTS/confidential-development.test.mjs""#);
    sandbox.env("TESTS", synod_tools::source("npm"));
    Finished::from(sandbox.output().unwrap()).succeeded();
}

/// The creation code calls `log(uint256)` with 42 at the address of `console.log`.
#[test]
fn both_development_chains_show_console_log() {
    let code = "0x63f82c50f15f52602a6020525f5f6024601c6a636f6e736f6c652e6c6f675afa00";
    let script = format!("cast send --rpc-url $SYNOD_RPC_URL --unlocked --from {FIRST_ACCOUNT} --create {code}");
    for policy in ["transparent", "confidential"] {
        let output = development_sandbox(&script).args(["--policy", policy]).output().unwrap();
        let shown = Finished::from(output).succeeded().stderr;
        assert_eq!(shown.lines().filter(|line| *line == "42").count(), 1, "{policy}: {shown}");
        assert!(!shown.contains("eth_") && !shown.contains("Block"), "{policy}: {shown}");
    }
}

const FIRST_ACCOUNT: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";

/// npm's anvil is a script that starts the program. The pipe of the output stays open while that runs.
#[test]
fn the_development_profile_ends_anvil_behind_a_script() {
    let (folder, anvil) = (tempfile::tempdir().unwrap(), "node_modules/@foundry-rs/anvil-linux-amd64/bin/anvil");
    let script = folder.path().join("anvil");
    let mut sandbox = anvil_sandbox("true");
    // A shell writes it: this process would pass the open file to the children of other tests, and then it cannot run.
    let write = format!(r#"printf '#!/bin/sh\n%s "$@"\nexit\n' {anvil} >"$0" && chmod +x "$0""#);
    assert!(Command::new("sh").args(["-c", &write]).arg(&script).status().unwrap().success());
    let path = std::env::join_paths([folder.path(), "/bin".as_ref()]).unwrap();
    Finished::from(sandbox.env("PATH", path).output().unwrap()).succeeded();
}

#[test]
fn the_development_profile_can_go_back() {
    let script = "export ETH_RPC_URL=$SYNOD_RPC_URL; id=$(cast rpc evm_snapshot) && cast rpc hardhat_mine 0x9 >/dev/null && \
                  cast block-number && cast rpc evm_revert $id && cast block-number && cast chain-id";
    let mut sandbox = anvil_sandbox(script);
    assert_eq!(Finished::from(sandbox.output().unwrap()).succeeded().stdout, "9\ntrue\n0\n1337\n");
    assert!(Finished::from(sandbox.env("PATH", "").output().unwrap()).stderr.contains("install Foundry"));
}

/// A transaction that arrives again is no new payment, and tools are told so.
#[test]
fn ethers_payments_arrive() {
    let sandbox = transparent_sandbox();
    let (senders, payments) = (30, 8);
    let mut node = synod_tools::command("node");
    node.args(["payments.mjs", &account(&sandbox, 0).key, &senders.to_string(), &payments.to_string()]);
    node.env("SYNOD_RPC_URL", &sandbox.rpc_url);
    let story = Finished::from(node.current_dir(synod_tools::npm()).output().expect("node runs")).succeeded();
    let saw = story.json();
    let all = senders * payments;
    for way in ["inTurnUncached", "counted"] {
        assert_eq!(saw[way], json!({"reported": all, "arrived": all, "refusals": {}}), "{way}");
    }
    for way in ["inTurn", "atOnce"] {
        assert_eq!(saw[way]["reported"], saw[way]["arrived"], "{way}: {saw}");
        assert!(saw[way]["arrived"].as_u64() >= Some(senders), "each sender pays once at least: {saw}");
    }
}

#[test]
fn unmodified_cast_works() {
    let sandbox = transparent_sandbox();
    let (owner, friend) = (account(&sandbox, 0), account(&sandbox, 1));
    let cast = |arguments: &[&str]| cast(&sandbox, arguments);
    let words = |arguments: &[&str]| cast(arguments).succeeded().stdout.trim().to_owned();
    let contracts: Value =
        serde_json::from_slice(&fs::read(synod_tools::npm().join("contracts.json")).unwrap()).unwrap();
    let bytecode = contracts["Token"]["bytecode"].as_str().unwrap();

    let deployed = cast(&["send", "--json", "--private-key", &owner.key, "--create", bytecode]).succeeded().json();
    assert_eq!(deployed["status"], "0x1");
    let token = deployed["contractAddress"].as_str().expect("a deployment has an address").to_owned();
    assert!(words(&["code", &token]).len() > 2);

    let transfer = "transfer(address,uint256)";
    let sent = cast(&["send", "--json", "--private-key", &owner.key, &token, transfer, &friend.address, "7"]);
    let sent = sent.succeeded().json();
    assert_eq!(sent["status"], "0x1");
    assert_eq!(words(&["call", &token, "balanceOf(address)(uint256)", &friend.address]), "7");
    let hash = sent["transactionHash"].as_str().expect("a receipt names its transaction");
    assert_eq!(words(&["receipt", hash, "status"]), "true");
    assert_eq!(words(&["tx", hash, "nonce"]), "1");

    let event = "Transfer(address indexed,address indexed,uint256)";
    let logs = cast(&["logs", "--json", "--from-block", "0", "--address", &token, event]).succeeded().json();
    assert_eq!(logs.as_array().map(Vec::len), Some(2), "the mint and the transfer: {logs}");

    let refused = cast(&["call", "--from", &friend.address, &token, transfer, &owner.address, "8"]);
    assert_ne!(refused.status, 0);
    let selector = "0xe450d38c"; // ERC20InsufficientBalance(address,uint256,uint256)
    let names_it = refused.stderr.contains(selector) || refused.stderr.contains("ERC20InsufficientBalance");
    assert!(names_it, "the custom error reaches the user: {}", refused.stderr);

    assert_eq!(words(&["nonce", &owner.address]), "2");
    assert!(words(&["block-number"]).parse::<u64>().is_ok_and(|number| number >= 2));
    assert!(words(&["block", "latest", "--field", "hash"]).starts_with("0x"));
    assert!(words(&["balance", &owner.address]).parse::<u128>().is_ok_and(|wei| wei > 0));
}

/// A funded development account of the sandbox.
pub struct Account {
    pub address: String,
    pub key: String,
}

pub fn account(sandbox: &Sandbox, number: usize) -> Account {
    let text = fs::read(sandbox.dir.join("accounts.json")).expect("the sandbox leaves accounts.json");
    let accounts: Value = serde_json::from_slice(&text).expect("accounts.json is JSON");
    assert_eq!(accounts.as_array().map(Vec::len), Some(10), "ten funded accounts");
    let field = |name: &str| accounts[number][name].as_str().expect("an account has both").to_owned();
    Account { address: field("address"), key: field("private_key") }
}

pub fn cast(sandbox: &Sandbox, arguments: &[&str]) -> Finished {
    let mut cast = Command::new(synod_tools::npm().join("node_modules/.bin/cast"));
    cast.args(arguments).env("ETH_RPC_URL", &sandbox.rpc_url);
    cast.output().expect("cast runs").into()
}

/// Two proposals begin with the same settings, and each adds another instance. From protocol 8 on, the second one would fail.
#[test]
fn members_notice_settings_that_another_proposal_has_overtaken() {
    let folder = tempfile::tempdir().unwrap();
    let founding = r#"mkdir members
printf "[network]\nname = 'older'\nprotocol = 7\n" > older.toml
for name in member-1 member-2 member-3; do
    synod identity new --name $name --out members/$name
    printf "[[member]]\nname = '$name'\ncertificate_file = 'members/$name.crt'\n" >> older.toml
done
printf "[[adapter]]\nname = 'evm'\nsettings = '%s'\n" '{"instances": [{"name": "main", "chain_id": 1337}]}' >> older.toml"#;
    synod_e2e::shell(founding, folder.path(), &[]).succeeded();
    let path = |name: &str| folder.path().join(name).into_os_string();
    let arguments = vec!["--constitution".into(), path("older.toml"), "--identity".into(), path("members/member-1")];
    let sandbox = Sandbox::with(Options { dir: Some(folder.path().join("net")), arguments });
    let script = r#"cd "$SYNOD_DIR/.."
member() { number=$1; shift; synod "$@" --identity "members/member-$number"; }
for chain in 2 3; do
    synod constitution show --adapter evm | sed "s/\"instances\": \[/&{\"name\": \"c$chain\", \"chain_id\": $chain},/" > evm.json
    printf "[[action]]\naction = 'set_adapter'\nname = 'evm'\nsettings_file = 'evm.json'\n" > proposal.toml
    member 1 proposal submit proposal.toml
done
member 1 ballot submit 2 accept
member 2 ballot prepare 2 accept --out early
member 1 ballot submit 1 accept
member 2 ballot submit 1 accept
if member 2 ballot submit 2 accept 2> refused; then exit 1; fi
grep 'instance c2 is missing' refused
openssl dgst -sha256 -sign members/member-2.key -out signature early
member 2 ballot submit --prepared early.json --signature signature | grep accepted"#;
    sandbox.shell(script).succeeded();
    for command in [&["node", "status"][..], &["constitution", "show", "--adapter", "evm"]] {
        wait_until("the command warns", || sandbox.synod(command).stderr.contains("are not in force").then_some(()));
    }
}
