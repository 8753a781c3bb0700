//! The council's way to the funds when the network has stopped. It needs only the descriptor.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bitcoin::absolute::LockTime;
use bitcoin::transaction::Version;
use bitcoin::{Amount, OutPoint, Psbt, ScriptBuf, Transaction, TxIn, TxOut, Weight};
use miniscript::psbt::PsbtInputExt as _;

use crate::descriptor::{COUNCIL_DELAY, Outputs};
use crate::spend::{self, DUST};

/// Why there is no transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoPsbt {
    /// The list is empty.
    #[error("there are no coins to spend")]
    NoCoins,
    /// Its number is higher, or it belongs to another key.
    #[error("coin {0} is not among the addresses that were searched")]
    CoinUnknown(OutPoint),
    /// Nothing would be left.
    #[error("the coins do not cover the fee")]
    FeeTooHigh,
}

/// An unsigned transaction that pays `coins` to `recipient`. It is valid once each of them has been unspent for a week.
///
/// It leaves out coins that are worth less than their fee, and takes the largest ones if nodes would not relay all at once.
///
/// Bitcoin Core can sign it, but would not set the sequence of the inputs itself.
///
/// # Errors
/// If a coin is not among the first `range` of the `outputs`, or nothing would be left.
pub fn psbt(
    outputs: &Outputs,
    range: u32,
    coins: &BTreeMap<OutPoint, TxOut>,
    recipient: ScriptBuf,
    fee_rate: u64,
) -> Result<Psbt, NoPsbt> {
    let witness = outputs.derive(0).and_then(|first| first.descriptor.max_weight_to_satisfy().ok());
    let input_weight =
        TxIn::default().segwit_weight() + witness.filter(|_| !coins.is_empty()).ok_or(NoPsbt::NoCoins)?;
    let coins = &worth_spending(coins, input_weight, fee_rate);
    let mut found: BTreeMap<_, _> = coins.values().map(|coin| (&coin.script_pubkey, None)).collect();
    let mut derived = (0..range).map_while(|number| outputs.derive(number));
    while let Some(output) = found.values().any(Option::is_none).then(|| derived.next()).flatten() {
        if let Some(slot) = found.get_mut(&output.script) {
            *slot = Some(output.descriptor);
        }
    }
    let descriptor = |(outpoint, coin): (&OutPoint, &TxOut)| {
        found[&coin.script_pubkey].as_ref().ok_or(NoPsbt::CoinUnknown(*outpoint))
    };
    let descriptors = coins.iter().map(descriptor).collect::<Result<Vec<_>, _>>()?;

    let input =
        coins.keys().map(|it| TxIn { previous_output: *it, sequence: COUNCIL_DELAY, ..TxIn::default() }).collect();
    let output = vec![spend::output(recipient, 0)];
    let mut transaction = Transaction { version: Version::TWO, lock_time: LockTime::ZERO, input, output };
    let weight = OVERHEAD + input_weight * coins.len() as u64;
    let total = coins.values().fold(0, |sum: u64, coin| sum.saturating_add(coin.value.to_sat()));
    let value = total.checked_sub(weight.to_vbytes_ceil().saturating_mul(fee_rate)).filter(|value| *value >= DUST);
    transaction.output[0].value = Amount::from_sat(value.ok_or(NoPsbt::FeeTooHigh)?);

    let mut psbt = Psbt::from_unsigned_tx(transaction).expect("the inputs have no signatures");
    for ((input, coin), descriptor) in psbt.inputs.iter_mut().zip(coins.values()).zip(descriptors) {
        input.update_with_descriptor_unchecked(descriptor).expect("the descriptor has given a script");
        input.witness_utxo = Some(coin.clone());
    }
    Ok(psbt)
}

fn worth_spending(coins: &BTreeMap<OutPoint, TxOut>, input_weight: Weight, fee_rate: u64) -> BTreeMap<OutPoint, TxOut> {
    let fee = input_weight.to_vbytes_ceil().saturating_mul(fee_rate);
    let mut largest: Vec<_> = coins.clone().into_iter().filter(|(_, coin)| coin.value.to_sat() > fee).collect();
    largest.sort_by_key(|(_, coin)| Reverse(coin.value));
    largest.truncate(((Transaction::MAX_STANDARD_WEIGHT - OVERHEAD) / input_weight) as usize);
    largest.into_iter().collect()
}

/// The weight without inputs: twelve bytes of version, counts and lock time, the largest standard output, and the marker of witnesses.
const OVERHEAD: Weight = Weight::from_wu(4 * (12 + 43) + 2);
