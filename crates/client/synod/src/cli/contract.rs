//! `synod contract`.

use std::path::PathBuf;

use alloy_primitives::Address;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand, ValueEnum};
use synod_evm::access_rules::PRESETS;

use super::NetworkArgs;
use super::evm::instance_name;

/// The commands for the access rules of contracts.
#[derive(Debug, Subcommand)]
pub enum ContractCommand {
    /// Set who may call each function of a contract, and who may read each event. The contract needs no change.
    ///
    /// A standard token needs no option. What is not listed is only for the readers. Your organisation must manage the contract, as it
    /// usually does if it has deployed it. The command adds to the rules in force, and first runs `synod contract check` on the result.
    ///
    /// Exit status 1 if there is a finding. The rules in force then stay. With --json: {"contract", "rules", "warnings", "txid", "check"}.
    #[command(after_help = EXAMPLE)]
    Protect(ContractProtectArgs),
    /// Show the access rules of a contract, its manager, and what a rival can see.
    ///
    /// With --json: {"contract", "codeHash", "enforced", "constantGas", "manager", "pinned", "source", "rules", "hasEventRule", "warnings",
    /// "check"}. A reader or the manager also gets the findings of `synod contract check`. For others, "check" is null.
    Show(ContractShowArgs),
    /// Play the rival against a contract, and report the mistakes in its access rules.
    ///
    /// The nodes try each function that a rival or a listed caller may call, also after a simulated write. They report those whose answer or
    /// gas depends on hidden storage, and what they could not try. They also report what holders cannot call, events whose `indexed` does
    /// not fit, and an implementation that has rules in place of its proxy. The check changes nothing.
    /// It finds leaks, and cannot prove that there are none. Your organisation must be a reader or the manager.
    ///
    /// Exit status 1 if there is a finding. With --json: {"contract", "ok", "functions", "implementations", "unchecked", "findings" and
    /// "accepted": [{"kind", "subject", "message", "hint", "call": {"text", "from", "data"}, "key", "reason"}]}.
    Check(ContractCheckArgs),
    /// Make a contract public: every actor may call all its functions, and read all its events, including earlier ones.
    ///
    /// The command removes the contract's access rules. The contract's own checks and its `canReadEvent` still apply. With --json:
    /// {"contract", "txid"}.
    #[command(alias = "unprotect")]
    Open(ContractOpenArgs),
    /// Make another organisation or an account the manager of a contract's access rules.
    ///
    /// With --json: {"contract", "manager", "txid"}.
    HandOver(ContractHandOverArgs),
    /// Give up managing a contract. From then on, only a vote can change its access rules.
    ///
    /// With --json: {"contract", "manager", "txid"}.
    Renounce(ContractChangeArgs),
}

/// A contract in a network.
#[derive(Debug, Args)]
pub struct ContractArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The address of the contract. For a proxy, use the address of the proxy.
    #[arg(value_parser = address)]
    pub address: Address,
    /// The Ethereum instance.
    #[arg(long, value_name = "NAME", default_value = "main", value_parser = instance_name)]
    pub instance: String,
}

/// New access rules.
#[derive(Debug, Args)]
pub struct ContractProtectArgs {
    #[command(flatten)]
    pub contract: ContractArgs,
    /// The standard of the contract, if the nodes do not recognise it.
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(PRESETS))]
    pub preset: Option<String>,
    /// An address, or the name or ID of an actor, that may call all functions and read all events. Can be repeated.
    ///
    /// In a contract's first rules, an address takes the place of your organisation.
    #[arg(long, value_name = "ACCOUNT|ACTOR")]
    pub reader: Vec<String>,
    /// A function that everyone may call, such as 'mint(address,uint256)'. Can be repeated.
    #[arg(long, value_name = "FUNCTION")]
    pub open: Vec<String>,
    /// A function, and a further caller of it. Can be repeated.
    ///
    /// The name of a parameter admits the account in that argument, as in 'lockedOf(address holder)=holder'. An address or an actor,
    /// as in 'mint(address,uint256)=0x…', may pass any arguments. If the function is a view, that caller can read the data of every account.
    #[arg(long, value_name = "FUNCTION=CALLER")]
    pub allow: Vec<String>,
    /// A function or an event whose findings do no harm, with the reason. Every actor can read the reason. Can be repeated.
    #[arg(long, value_name = "SIGNATURE=REASON")]
    pub accept: Vec<String>,
    /// A TOML file with rules, as `synod contract show --rules` prints one. The other options add to it.
    ///
    /// If the rules in force have readers or entries that the file lacks, the command needs --add or --replace.
    #[arg(long, value_name = "FILE")]
    pub rules: Option<PathBuf>,
    /// Keep what the rules in force have beyond the file of --rules. Without a file, this is the default.
    #[arg(long)]
    pub add: bool,
    /// Discard the rules in force. Your organisation then is a reader only if you name it.
    #[arg(long, conflicts_with = "add")]
    pub replace: bool,
    /// Accept functions and events that the contract's code does not contain, such as those of a later upgrade.
    #[arg(long)]
    pub allow_missing: bool,
    /// The contract's ABI or artifact, for the check. With it, findings name all functions, and each `indexed` is compared.
    #[arg(long, value_name = "FILE")]
    pub abi: Option<PathBuf>,
    /// Check the rules and print them, but change nothing. Fails if the real run would be refused.
    #[arg(long)]
    pub dry_run: bool,
}

/// What to show of a contract.
#[derive(Debug, Args)]
pub struct ContractShowArgs {
    #[command(flatten)]
    pub contract: ContractArgs,
    /// Print only the rules, as a file for `synod contract protect --rules`.
    #[arg(long)]
    pub rules: bool,
}

/// What to check.
#[derive(Debug, Args)]
pub struct ContractCheckArgs {
    #[command(flatten)]
    pub contract: ContractArgs,
    /// The contract's ABI, or its artifact from Hardhat or Foundry. With it, findings name all functions, and each `indexed` is compared.
    #[arg(long, value_name = "FILE")]
    pub abi: Option<PathBuf>,
}

/// A change that cannot simply be undone.
#[derive(Debug, Args)]
pub struct ContractChangeArgs {
    #[command(flatten)]
    pub contract: ContractArgs,
    /// Do not ask for confirmation. Without a terminal, the command needs this option.
    #[arg(long)]
    pub yes: bool,
}

/// A contract that becomes public.
#[derive(Debug, Args)]
pub struct ContractOpenArgs {
    #[command(flatten)]
    pub change: ContractChangeArgs,
    /// What the contracts are that this one creates from now on. The command needs this option if the contract can create any.
    #[arg(long, value_name = "STATE")]
    pub created: Option<CreatedContracts>,
}

/// How the contracts of a factory start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum CreatedContracts {
    /// Public, like the pairs of an exchange. Wallets still hide their views.
    Public,
    /// Like any other new contract.
    Closed,
}

/// A new manager.
#[derive(Debug, Args)]
pub struct ContractHandOverArgs {
    #[command(flatten)]
    pub change: ContractChangeArgs,
    /// The name or ID of an actor, or an address such as that of a Safe.
    #[arg(value_name = "ACCOUNT|ACTOR")]
    pub manager: String,
}

fn address(text: &str) -> Result<Address, &'static str> {
    let address: Address = text.parse().map_err(|_| "an address has 40 hexadecimal digits after 0x")?;
    let digits = text.trim_start_matches("0x");
    let has_checksum = digits != digits.to_ascii_lowercase() && digits != digits.to_ascii_uppercase();
    if has_checksum && !address.to_checksum(None).ends_with(digits) {
        return Err("its checksum (EIP-55) is wrong, so check it for a typing error");
    }
    Ok(address)
}

const EXAMPLE: &str = r#"Example:
  synod contract protect $TOKEN
  synod contract protect $TOKEN --reader regulator

A rules file:
  preset = "erc20"
  readers = ["regulator"]
  [functions]
  "lockedOf(address holder)" = ["holder"]
  [events]
  "Locked(address indexed holder, uint256 amount)" = ["holder"]"#;
