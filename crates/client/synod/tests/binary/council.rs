//! The commands that tell the council for bitcoin about the limits of hardware wallets.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bitcoin::bip32::{Xpriv, Xpub};
use bitcoin::secp256k1::Secp256k1;
use bitcoin::{NetworkKind, Psbt};
use serde_json::{Value, json};
use synod_bitcoin::descriptor::Outputs;

use crate::text;

/// The JSON output and the messages of a command that succeeds.
fn synod(dir: &Path, arguments: &str) -> (Value, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let output = command.args(arguments.split(' ')).arg("--json").current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    (serde_json::from_slice(&output.stdout).unwrap(), text(&output.stderr))
}

fn key(seed: u8) -> Xpub {
    Xpub::from_priv(&Secp256k1::new(), &Xpriv::new_master(NetworkKind::Test, &[seed; 32]).unwrap())
}

/// Recovers coins with these amounts, in bitcoin, for a council whose `members` must all sign.
fn recover(members: u8, amounts: &[f64]) -> (Psbt, Value, String) {
    let dir = tempfile::tempdir().unwrap();
    let keys: Vec<_> = (1..=members).map(|seed| format!("{}/*", key(seed))).collect();
    let descriptor =
        format!("tr({},and_v(v:multi_a({members},{}),older(4195486)))", key(0).to_x_only_pub(), keys.join(","));
    let script = Outputs::parse(&descriptor).unwrap().derive(0).unwrap().script.to_hex_string();
    let coin =
        |(vout, amount)| json!({"txid": "22".repeat(32), "vout": vout, "scriptPubKey": script, "amount": amount});
    let coins: Vec<_> = amounts.iter().enumerate().map(coin).collect();
    fs::write(dir.path().join("key.txt"), descriptor).unwrap();
    fs::write(dir.path().join("coins.json"), json!({"unspents": coins}).to_string()).unwrap();
    let (result, messages) = synod(
        dir.path(),
        "bitcoin recover --descriptor key.txt --coins coins.json --fee-rate 2 --to bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080",
    );
    let psbt = Psbt::deserialize(&BASE64_STANDARD.decode(result["psbt"].as_str().unwrap()).unwrap()).unwrap();
    (psbt, result, messages)
}

#[test]
fn a_recovery_of_512_coins_is_complete() {
    let (psbt, result, messages) = recover(1, &[0.001; 512]);
    assert_eq!(psbt.inputs.len(), 512);
    assert_eq!(result["left"], 0);
    assert_eq!(messages, "");
}

#[test]
fn a_larger_recovery_tells_remaining_coins_from_dust() {
    let (psbt, result, messages) = recover(1, &[&[0.0005, 0.000_001][..], &[0.001; 512]].concat());
    assert_eq!(psbt.inputs.len(), 512);
    assert_eq!(result["remaining"], json!({"coins": 1, "value": 50_000}));
    assert_eq!(result["dust"], json!({"coins": 1, "value": 100}));
    assert_eq!(result["left"], 50_100);
    for part in ["leaves 1 coin with 0.00050000 BTC", "scan again", "1 coin with 0.00000100 BTC as dust"] {
        assert!(messages.contains(part), "{messages}");
    }
}

#[test]
fn a_large_council_reaches_the_weight_limit_first() {
    let (psbt, result, _) = recover(20, &[0.001; 200]);
    assert!(psbt.inputs.len() < 200);
    assert_eq!(result["remaining"]["coins"], 200 - psbt.inputs.len());
}

#[test]
fn settings_and_constitutions_warn_of_a_missing_origin() {
    let dir = tempfile::tempdir().unwrap();
    let settings = json!({
        "network": "regtest", "council": {"threshold": 1, "keys": [format!("{}/<0;1>/*", key(1))]},
        "token": {"instance": "main", "address": format!("0x{}", "11".repeat(20))},
    });
    let warning = "key 1 of the council: the origin is missing";
    fs::write(dir.path().join("settings.json"), settings.to_string()).unwrap();
    let (_, messages) = synod(dir.path(), "bitcoin beacon --settings settings.json");
    assert!(messages.contains(warning), "{messages}");

    let mut constitution = String::from("[settings]\ncosigning = true\n[network]\nname = 'net'\n");
    constitution += &format!("[[adapter]]\nname = 'bitcoin'\nsettings = '{settings}'\n");
    for name in ["a", "b", "c", "d"] {
        synod(dir.path(), &format!("identity new --name {name} --out {name}"));
        constitution += &format!("[[member]]\nname = '{name}'\ncertificate_file = '{name}.crt'\n");
    }
    fs::write(dir.path().join("net.toml"), constitution).unwrap();
    let (result, _) = synod(dir.path(), "constitution check net.toml");
    assert!(result["warnings"].to_string().contains(warning), "{result}");
}
