//! A privacy group of the first two participants, with a contract that stores a number.

use serde_json::{Value, json};
use synod_e2e::{Sandbox, wait_until};

use super::network::{change_ethereum_settings, read_notes, script, write_notes};
use crate::gateway::Gateway;
use crate::stock_tools::{account, cast};

pub fn record(sandbox: &Sandbox) {
    change_ethereum_settings(sandbox, |settings| {
        for (participant, party) in [(1, FIRST_PARTY), (2, SECOND_PARTY)] {
            let show = format!("synod identity show --json net/participants/participant-{participant}");
            settings["parties"][party] = script(sandbox, &show).succeeded().json()["certificates"][0]["id"].clone();
        }
    });

    let group = rpc(sandbox, 1, "priv_createPrivacyGroup", json!([{"addresses": [FIRST_PARTY, SECOND_PARTY]}]));
    let contract = send(sandbox, &group, "0x", STORE)["contractAddress"].clone();
    let marker = send(sandbox, &group, contract.as_str().unwrap(), &word(47))["commitmentHash"].clone();
    write_notes(sandbox, "privacy-group", &json!({"group": group, "contract": contract, "marker": marker}));
}

/// The members read the old number and its receipt, and one of them stores a new number. The third participant sees neither.
pub fn check(sandbox: &Sandbox) {
    let notes = read_notes(sandbox, "privacy-group");
    let read = |participant| {
        rpc(sandbox, participant, "priv_call", json!([notes["group"], {"to": notes["contract"]}, "latest"]))
    };
    let old_receipt = |participant| rpc(sandbox, participant, "priv_getTransactionReceipt", json!([notes["marker"]]));
    assert_eq!([read(1), read(2), read(3)], [word(47), word(47), "0x".into()]);
    assert_eq!(old_receipt(2)["status"], "0x1");
    assert_eq!(old_receipt(3), Value::Null);

    send(sandbox, &notes["group"], notes["contract"].as_str().unwrap(), &word(48));
    wait_until("the other member reads the new number", || (read(2) == word(48)).then_some(()));
    assert_eq!(read(3), "0x");
}

/// Sends a private transaction of the first participant, and returns its receipt. `to` is `0x` for a new contract.
fn send(sandbox: &Sandbox, group: &Value, to: &str, input: &str) -> Value {
    let run = |arguments: &[&str]| cast(sandbox, arguments).succeeded().stdout.trim().to_owned();
    // The first account creates the public contracts. With it, the private contract would get the address of one of them.
    let sender = account(sandbox, 1);
    let nonce = rpc(sandbox, 1, "priv_getTransactionCount", json!([sender.address, group]));
    let nonce = integer(nonce.as_str().unwrap());
    let from = hex_of_base64(sandbox, FIRST_PARTY);
    let group = hex_of_base64(sandbox, group.as_str().unwrap());
    let restriction = run(&["from-utf8", "restricted"]);
    // Besu's format: the fields of a legacy transaction, and three more.
    let encode = |v: u64, r: &str, s: &str| {
        let (gas_price, gas_limit, value) = ("0x", "0x0f4240", "0x");
        let [v, r, s] = [&format!("{v:x}"), r, s].map(integer);
        let fields = json!([nonce, gas_price, gas_limit, to, value, input, v, r, s, from, group, restriction]);
        run(&["to-rlp", &fields.to_string()])
    };

    // EIP-155: the signed list has the chain ID in place of the signature. `cast` prints r, s, and 27 or 28.
    let digest = run(&["keccak", &encode(CHAIN_ID, "0", "0")]);
    let signature = run(&["wallet", "sign", "--no-hash", "--private-key", &sender.key, &digest]);
    let parity = u64::from_str_radix(&signature[130..], 16).unwrap() - 27;
    let signed = encode(2 * CHAIN_ID + 35 + parity, &signature[2..66], &signature[66..130]);

    let marker = rpc(sandbox, 1, "eea_sendRawTransaction", json!([signed]));
    let receipt = rpc(sandbox, 1, "priv_getTransactionReceipt", json!([marker]));
    assert_eq!(receipt["status"], "0x1", "{receipt}");
    receipt
}

/// The result of a method at a gateway of this participant.
fn rpc(sandbox: &Sandbox, participant: u8, method: &str, params: Value) -> Value {
    let identity = sandbox.dir.join(format!("participants/participant-{participant}"));
    // The sandbox's own gateway is that of the first participant.
    let other = (participant != 1).then(|| Gateway::start(sandbox, &["--identity", identity.to_str().unwrap()]));
    let url = other.as_ref().map_or(&sandbox.rpc_url, |(_, url)| url);
    cast(sandbox, &["rpc", "--rpc-url", url, "--raw", method, &params.to_string()]).succeeded().json()
}

fn hex_of_base64(sandbox: &Sandbox, text: &str) -> String {
    let digits = sandbox.shell(&format!("echo {text} | base64 -d | od -An -v -tx1 | tr -d ' \\n'")).succeeded().stdout;
    format!("0x{digits}")
}

/// A hexadecimal number as RLP needs it: whole bytes, without leading zeros.
fn integer(number: &str) -> String {
    let digits = number.trim_start_matches("0x").trim_start_matches('0');
    format!("0x{}{digits}", "0".repeat(digits.len() % 2))
}

fn word(number: u8) -> String {
    format!("0x{number:064x}")
}

const CHAIN_ID: u64 = 1337;

const FIRST_PARTY: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
const SECOND_PARTY: &str = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=";

/// Creates a contract that stores the first word of its input. Without input, it returns that word.
const STORE: &str = concat!(
    "0x601280600b6000396000f3", // return the 18 bytes that follow
    "36600c57",                 // with input, jump to the last line
    "5f545f5260205ff3",         // return slot 0
    "5b5f355f5500",             // store the input in slot 0
);
