//! `synod bitcoin recover`.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bitcoin::{Amount, Network, OutPoint, ScriptBuf, TxOut};
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_bitcoin::api::btc;
use synod_bitcoin::council::{NoPsbt, Selection, psbt};
use synod_bitcoin::hardware_wallets::DEVICE_INPUTS_MAX;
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

/// Coins that the transaction does not spend.
#[derive(Serialize)]
struct LeftOut {
    coins: usize,
    /// In satoshis.
    value: u64,
}

impl LeftOut {
    fn of(values: &[Amount]) -> Self {
        Self { coins: values.len(), value: values.iter().map(|value| value.to_sat()).fold(0, u64::saturating_add) }
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.coins == 1 { "coin" } else { "coins" };
        write!(f, "{} {noun} with {}", self.coins, btc(self.value))
    }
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
    let psbt = psbt(&outputs, args.range, &coins, recipient, args.fee_rate).map_err(explain)?;
    let text = BASE64_STANDARD.encode(psbt.serialize());
    let value = psbt.unsigned_tx.output[0].value.to_sat();
    let fee = psbt.fee().map_or(0, Amount::to_sat);
    if !json {
        eprintln!(
            "the PSBT pays {} of {} coins to {}, and a fee of {}",
            btc(value),
            psbt.inputs.len(),
            args.to,
            btc(fee)
        );
    }
    let selection = Selection::of(&outputs, &coins, args.fee_rate).map_err(explain)?;
    let remaining = LeftOut::of(&selection.remaining);
    let dust = LeftOut::of(&selection.dust);
    warn_of_coins_left(&remaining, &dust, psbt.inputs.len());
    let left = remaining.value.saturating_add(dust.value);
    let result = json!({"psbt": text, "value": value, "fee": fee, "left": left, "remaining": remaining, "dust": dust});
    output::json_or_text(json, &result, || format!("{text}\n"))
}

fn warn_of_coins_left(remaining: &LeftOut, dust: &LeftOut, inputs: usize) {
    if dust.coins > 0 {
        eprintln!("warning: the PSBT leaves {dust} as dust: at this --fee-rate, the fee would take the whole value");
    }
    if remaining.coins > 0 {
        let limit =
            if inputs == DEVICE_INPUTS_MAX { "Ledger's hardware wallets sign" } else { "Bitcoin's nodes relay" };
        eprintln!("warning: the PSBT leaves {remaining} behind, because {limit} at most {inputs} such inputs at once");
        eprintln!(
            "hint: once this transaction is mined, scan again and repeat this command; you need {} transactions, \
             including this one",
            1 + remaining.coins.div_ceil(inputs)
        );
    }
}

fn explain(error: NoPsbt) -> Failure {
    let hint = match error {
        NoPsbt::NoCoins => "scan a larger range, and the descriptors of the other keys",
        NoPsbt::CoinUnknown(_) => "use the descriptor of the scan, and a --range that is larger than the scan's",
        NoPsbt::FeeTooHigh => "lower --fee-rate",
    };
    Failure::new(error, hint)
}

fn coin(Unspent { txid, vout, script, amount }: &Unspent) -> Option<(OutPoint, TxOut)> {
    let output = TxOut { value: Amount::from_btc(*amount).ok()?, script_pubkey: ScriptBuf::from_hex(script).ok()? };
    Some((OutPoint { txid: txid.parse().ok()?, vout: *vout }, output))
}
