//! The council's way to the funds when the network has stopped. It needs only the descriptor.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bitcoin::absolute::LockTime;
use bitcoin::transaction::Version;
use bitcoin::{Amount, OutPoint, Psbt, ScriptBuf, Transaction, TxIn, TxOut, Weight};
use miniscript::psbt::PsbtInputExt as _;

use crate::descriptor::{COUNCIL_DELAY, Outputs};
use crate::hardware_wallets::DEVICE_INPUTS_MAX;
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

/// Which coins one transaction spends, and why it leaves the others.
#[derive(Debug, Default)]
pub struct Selection {
    /// The largest coins, as many as Bitcoin's nodes relay and hardware wallets sign.
    pub spent: BTreeMap<OutPoint, TxOut>,
    /// The values of the coins that need further transactions.
    pub remaining: Vec<Amount>,
    /// The values of the coins that are worth no more than their fee.
    pub dust: Vec<Amount>,
}

impl Selection {
    /// Divides the `coins` of these `outputs`. `fee_rate` is in satoshis for each virtual byte.
    ///
    /// # Errors
    /// If there are no coins that the council can spend.
    pub fn of(outputs: &Outputs, coins: &BTreeMap<OutPoint, TxOut>, fee_rate: u64) -> Result<Self, NoPsbt> {
        if coins.is_empty() {
            return Err(NoPsbt::NoCoins);
        }
        let input_weight = input_weight(outputs)?;
        let input_fee = input_weight.to_vbytes_ceil().saturating_mul(fee_rate);
        let relayed_inputs_max = (Transaction::MAX_STANDARD_WEIGHT - OVERHEAD) / input_weight;
        let inputs_max = DEVICE_INPUTS_MAX.min(relayed_inputs_max as usize);

        let mut largest_first: Vec<_> = coins.iter().collect();
        largest_first.sort_by_key(|(_, coin)| Reverse(coin.value));
        let mut selection = Self::default();
        for (outpoint, coin) in largest_first {
            if coin.value.to_sat() <= input_fee {
                selection.dust.push(coin.value);
            } else if selection.spent.len() < inputs_max {
                selection.spent.insert(*outpoint, coin.clone());
            } else {
                selection.remaining.push(coin.value);
            }
        }
        Ok(selection)
    }
}

/// An unsigned transaction that pays `coins` to `recipient`. It is valid once each of them has been unspent for a week.
///
/// It may leave coins out: see [`Selection`].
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
    let coins = &Selection::of(outputs, coins, fee_rate)?.spent;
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
    let weight = OVERHEAD + input_weight(outputs)? * coins.len() as u64;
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

/// The weight of an input with the council's signatures.
fn input_weight(outputs: &Outputs) -> Result<Weight, NoPsbt> {
    let witness = outputs.derive(0).and_then(|first| first.descriptor.max_weight_to_satisfy().ok());
    Ok(TxIn::default().segwit_weight() + witness.ok_or(NoPsbt::NoCoins)?)
}

/// The weight without inputs: twelve bytes of version, counts and lock time, the largest standard output, and the marker of witnesses.
const OVERHEAD: Weight = Weight::from_wu(4 * (12 + 43) + 2);
