//! `synod bitcoin recover`.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bitcoin::{Amount, Network, OutPoint, ScriptBuf, TxOut};
use serde::Deserialize;
use serde_json::json;
use synod_bitcoin::api::btc;
use synod_bitcoin::council::{NoPsbt, psbt};
use synod_files::LARGE_FILE_BYTES_MAX;

use crate::cli::BitcoinRecoverArgs;
use crate::failure::{Failure, Hint};
use crate::output;

/// The result of `scantxoutset`.
#[derive(Deserialize)]
struct Scan {
    success: Option<bool>,
    unspents: Vec<Unspent>,
}

#[derive(Deserialize)]
struct Unspent {
    txid: String,
    vout: u32,
    #[serde(rename = "scriptPubKey")]
    script: String,
    /// In bitcoin.
    amount: f64,
}

pub fn recover(args: &BitcoinRecoverArgs, json: bool) -> Result<(), Failure> {
    let outputs = super::keys::read_descriptor(&args.descriptor)?;
    let (address, recipient) = super::parse_address(&args.to)?;
    if address.is_valid_for_network(Network::Bitcoin) != outputs.network().is_mainnet() {
        return Err(Failure::new("the address and the descriptor are of different networks", "check --to"));
    }
    let hint = "the file has the result of bitcoin-cli scantxoutset: see --help";
    let Scan { success, unspents } = synod_files::json(&args.coins, LARGE_FILE_BYTES_MAX).hint(hint)?;
    if success == Some(false) {
        return Err(Failure::new("the scan was aborted, so coins may be missing", "scan again"));
    }
    let coins = unspents.iter().map(coin).collect::<Option<_>>().ok_or("a coin is malformed").hint(hint)?;
    let psbt = psbt(&outputs, args.range, &coins, recipient, args.fee_rate).map_err(|error| {
        let hint = match error {
            NoPsbt::NoCoins => "scan a larger range, and the descriptors of the other keys",
            NoPsbt::CoinUnknown(_) => "use the descriptor of the scan, and a --range that is larger than the scan's",
            NoPsbt::FeeTooHigh => "lower --fee-rate",
        };
        Failure::new(error, hint)
    })?;
    let (text, value) = (BASE64_STANDARD.encode(psbt.serialize()), psbt.unsigned_tx.output[0].value.to_sat());
    let fee = psbt.fee().map_or(0, Amount::to_sat);
    let left = coins.values().map(|coin| coin.value.to_sat()).fold(0, u64::saturating_add).saturating_sub(value + fee);
    if let count @ 1.. = coins.len() - psbt.inputs.len() {
        eprintln!("warning: {count} coins with {} are left out: they do not cover their fee, or do not fit", btc(left));
        eprintln!("hint: unless they are dust, scan again once this transaction is mined");
    }
    if !json {
        eprintln!(
            "the PSBT pays {} of {} coins to {}, and a fee of {}",
            btc(value),
            psbt.inputs.len(),
            args.to,
            btc(fee)
        );
    }
    output::json_or_text(json, &json!({"psbt": text, "value": value, "fee": fee, "left": left}), || format!("{text}\n"))
}

fn coin(Unspent { txid, vout, script, amount }: &Unspent) -> Option<(OutPoint, TxOut)> {
    let output = TxOut { value: Amount::from_btc(*amount).ok()?, script_pubkey: ScriptBuf::from_hex(script).ok()? };
    Some((OutPoint { txid: txid.parse().ok()?, vout: *vout }, output))
}
