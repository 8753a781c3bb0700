//! `synod bitcoin`.

use std::path::PathBuf;

use alloy_primitives::Address;
use clap::{Args, Subcommand};

use super::NetworkArgs;

/// The commands for bitcoin. With --json, amounts are in satoshis.
#[derive(Debug, Subcommand)]
pub enum BitcoinCommand {
    /// Show the vault, its key and descriptor, and what needs attention.
    Status(NetworkArgs),
    /// Get the address at which deposits mint tokens for an Ethereum account.
    ///
    /// Ask again before each deposit: the address changes with the holders of the key. For a large one, verify the certified receipt.
    Address(BitcoinAddressArgs),
    /// List the latest deposits to this identity's addresses and to the reserve, with their status.
    Deposits(BitcoinListArgs),
    /// List the latest withdrawals that this identity has submitted, with their status.
    Withdrawals(BitcoinListArgs),
    /// Print the output script of an address, for the token's function withdraw.
    Script(BitcoinScriptArgs),
    /// State the vault, the supply and the unpaid withdrawals in a transaction, which has a receipt.
    #[command(after_help = RESERVES_EXAMPLE)]
    Reserves(NetworkArgs),
    /// Write the council's transaction as a PSBT. Needs no network.
    ///
    /// It is valid once each coin has been unspent for a week.
    #[command(after_help = RECOVER_EXAMPLE)]
    Recover(BitcoinRecoverArgs),
}

/// The account that gets the tokens.
#[derive(Debug, Args)]
pub struct BitcoinAddressArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The Ethereum account.
    #[arg(value_parser = account)]
    pub account: Address,
}

/// Tokens for a mistyped account would be lost, so mixed case must be the checksum of EIP-55.
fn account(text: &str) -> Result<Address, &'static str> {
    let address: Address = text.parse().map_err(|_| "write 0x and 40 hexadecimal digits")?;
    let digits = text.trim_start_matches("0x");
    let is_mixed = digits != digits.to_lowercase() && digits != digits.to_uppercase();
    if is_mixed && !address.to_checksum(None).ends_with(digits) { Err("its checksum is wrong") } else { Ok(address) }
}

/// A page of a list.
#[derive(Debug, Args)]
pub struct BitcoinListArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// List the hundred before this number.
    #[arg(long, value_name = "NUMBER")]
    pub before: Option<u64>,
}

/// A recipient.
#[derive(Debug, Args)]
pub struct BitcoinScriptArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The Bitcoin address. It must be of the network that the vault is on.
    pub address: String,
}

/// What the council spends, and to whom.
#[derive(Debug, Args)]
pub struct BitcoinRecoverArgs {
    /// The file with a descriptor from synod bitcoin status.
    #[arg(long, value_name = "FILE")]
    pub descriptor: PathBuf,
    /// The file with the result of bitcoind's scantxoutset for that descriptor.
    #[arg(long, value_name = "FILE")]
    pub coins: PathBuf,
    /// The Bitcoin address that gets everything.
    #[arg(long, value_name = "ADDRESS")]
    pub to: String,
    /// The fee, in satoshis for each virtual byte.
    #[arg(long, value_name = "RATE", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub fee_rate: u64,
    /// How many addresses of the descriptor to search for the coins.
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    pub range: u32,
}

const RESERVES_EXAMPLE: &str = "\
Example:
  synod bitcoin reserves --json > reserves.json
  synod receipt get $(jq -r .txid reserves.json) --certified --out reserves.receipt
  synod receipt verify reserves.receipt --bitcoin reserves.json --genesis LEDGER_DIR";

const RECOVER_EXAMPLE: &str = r#"Example:
  bitcoin-cli scantxoutset start "[{\"desc\": \"$(cat vault.txt)\", \"range\": 9999}]" > coins.json
  synod bitcoin recover --descriptor vault.txt --coins coins.json --to ADDRESS --fee-rate 10 > council.psbt"#;
