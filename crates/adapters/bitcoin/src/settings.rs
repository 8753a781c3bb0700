//! What members decide. Amounts are in satoshis, and fee rates in satoshis for each virtual byte.

use bitcoin::block::Header;
use bitcoin::consensus::encode::deserialize_hex;
use bitcoin::constants::genesis_block;
use bitcoin::hex::FromHex as _;
use bitcoin::{Address, CompactTarget, Network, OutPoint, Script, Target};
use serde::Deserialize;
use synod_governance::protocol::Feature;
use synod_kv::{Lookup, Map, Tx};
use synod_types::codec::field::Blob;
use synod_types::encode_fields;
use synod_types::limits::VALUE_BYTES_MAX;

use crate::descriptor::{Council, Outputs};
use crate::spend;
use crate::stored::Records as _;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    network: Chain,
    #[serde(default)]
    accept_unaudited_code: bool,
    checkpoint: Option<Checkpoint>,
    pub token: Token,
    pub council: Council,
    #[serde(default = "default::<100_000>")]
    pub deposit_min: u64,
    #[serde(default = "default::<2>")]
    pub fee_rate_min: u64,
    #[serde(default = "default::<200>")]
    pub fee_rate_max: u64,
    #[serde(default = "default::<1_000_000_000>")]
    pub vault_max: u64,
    #[serde(default = "default::<100_000_000>")]
    pub deposits_per_day: u64,
    #[serde(default = "default::<100_000_000>")]
    pub withdrawals_per_day: u64,
    #[serde(default)]
    pub paused: bool,
    new_vault: Option<String>,
    /// Members change it to get a new key.
    pub key_epoch: Option<u32>,
}

/// Headers of test networks are cheap, and those of signet lack its signatures. So any actor could forge test coins.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Chain {
    Main,
    Regtest,
    Signet,
    Testnet4,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Checkpoint {
    height: u32,
    header: String,
}

#[derive(PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    pub instance: String,
    address: String,
}

/// `None` until members have given any.
pub fn in_force(view: &impl Lookup) -> Option<Settings> {
    SETTINGS.find(view, &()).map(|json| serde_json::from_slice(&json.0).expect("`configure` has parsed them"))
}

/// Stores settings that [`Settings::parse`] has accepted.
pub fn put(tx: &mut Tx<'_>, json: &[u8]) {
    SETTINGS.put(tx, &(), &Json(without_mark(json).to_vec()));
}

/// Ends the settings in force, and stores these for later.
pub fn postpone(tx: &mut Tx<'_>, json: &[u8]) {
    SETTINGS.remove(tx, &());
    POSTPONED.put(tx, &(), &Json(json.to_vec()));
}

pub fn are_postponed(view: &impl Lookup) -> bool {
    POSTPONED.has(view, &())
}

pub fn take_postponed(tx: &mut Tx<'_>) -> Option<Vec<u8>> {
    POSTPONED.take(tx, &()).map(|json| json.0)
}

pub fn is_empty(json: &[u8]) -> bool {
    without_mark(json).trim_ascii().is_empty()
}

/// The lowest protocol whose nodes all know these settings, and check the call that names the voters.
pub fn protocol_needed(json: &[u8]) -> u32 {
    let Ok(settings) = Settings::parse(json) else { return Feature::Bitcoin.protocol() };
    // An earlier release refuses this key even with the value null.
    let has_key_epoch = serde_json::from_slice::<serde_json::Value>(without_mark(json))
        .is_ok_and(|fields| fields.get("key_epoch").is_some());
    let is_rehearsal = matches!(settings.network, Chain::Signet | Chain::Testnet4);
    if has_key_epoch || is_rehearsal || settings.council.is_wallet_policy() {
        Feature::BitcoinRevision2.protocol()
    } else {
        Feature::Bitcoin.protocol()
    }
}

/// A descriptor with the council of these settings, from which [announcements](crate::announcement) lead to the real ones.
///
/// # Errors
/// If the settings are not valid.
pub fn council_of(json: &[u8]) -> Result<Outputs, String> {
    Ok(Settings::parse(json)?.council.outputs()?)
}

/// Refuses an early checkpoint of the main network. The first relay could continue it with cheap headers, and lock the real chain out.
pub fn review(json: &[u8]) -> Result<(), String> {
    let settings = serde_json::from_slice::<Settings>(without_mark(json)).ok().filter(|it| it.network == Chain::Main);
    match settings.map(|settings| settings.checkpoint()) {
        Some(Ok((_, header)))
            if header.target() > Target::from_compact(CompactTarget::from_consensus(CHECKPOINT_BITS_MAX)) =>
        {
            Err("the checkpoint is too easy to continue: choose one of the last weeks".into())
        }
        _ => Ok(()),
    }
}

fn without_mark(json: &[u8]) -> &[u8] {
    json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json)
}

impl Settings {
    pub fn parse(json: &[u8]) -> Result<Self, String> {
        let settings: Self = serde_json::from_slice(without_mark(json)).map_err(|error| error.to_string())?;
        settings.check()?;
        Ok(settings)
    }

    /// The address of a script on this network, if it has one.
    pub fn address_text(&self, script: &[u8]) -> Option<String> {
        Address::from_script(Script::from_bytes(script), self.network()).ok().map(|address| address.to_string())
    }

    pub const fn network(&self) -> Network {
        match self.network {
            Chain::Main => Network::Bitcoin,
            Chain::Regtest => Network::Regtest,
            Chain::Signet => Network::Signet,
            Chain::Testnet4 => Network::Testnet4,
        }
    }

    /// The payment with which members replace a lost vault.
    pub fn new_vault(&self) -> Option<OutPoint> {
        self.new_vault.as_ref()?.parse().ok()
    }

    /// What the vault needs beyond its debts to take deposits: a week of rotations at the highest rate.
    pub const fn reserve_min(&self) -> u64 {
        spend::VAULT_DUST + 7 * spend::BASE_VBYTES * self.fee_rate_max
    }

    fn check(&self) -> Result<(), String> {
        let amounts = [self.deposit_min, self.vault_max, self.deposits_per_day, self.withdrawals_per_day];
        if self.network == Chain::Main && !self.accept_unaudited_code {
            Err("this code has had no audit; to use it on the main network, set \"accept_unaudited_code\": true".into())
        } else if self.token.address().is_none() || !(1..=32).contains(&self.token.instance.len()) {
            Err("the token needs the name of an instance, and an address of 0x and 40 hexadecimal digits".into())
        } else if !(1..=self.fee_rate_max).contains(&self.fee_rate_min) || self.fee_rate_max > FEE_RATE_MAX {
            Err(format!("fee rates must satisfy 1 <= fee_rate_min <= fee_rate_max <= {FEE_RATE_MAX}"))
        } else if amounts.iter().any(|amount| *amount > bitcoin::Amount::MAX_MONEY.to_sat()) {
            Err("an amount exceeds 21 million bitcoin; amounts are in satoshis".into())
        } else if self.deposit_min <= spend::deposit_fee(self.fee_rate_max) {
            let fee = spend::deposit_fee(self.fee_rate_max);
            Err(format!("deposit_min must exceed {fee}, the fee of a deposit at fee_rate_max"))
        } else if amounts.iter().any(|amount| *amount < self.deposit_min) {
            Err("a cap is below deposit_min; amounts are in satoshis, and \"paused\": true stops everything".into())
        } else if self.new_vault.is_some() && self.new_vault().is_none() {
            Err("new_vault must have the form TXID:INDEX".into())
        } else {
            self.council.check(self.network())
        }
    }

    pub fn checkpoint(&self) -> Result<(u32, Header), String> {
        match (&self.checkpoint, self.network) {
            (None, Chain::Regtest) => Ok((0, genesis_block(Network::Regtest).header)),
            (None, Chain::Main) => Err("the main network needs a recent checkpoint: {\"height\", \"header\"}".into()),
            (None, _) => Err("this network needs a recent checkpoint: {\"height\", \"header\"}".into()),
            (Some(Checkpoint { height, header }), _) => {
                deserialize_hex(header).map(|header| (*height, header)).map_err(|_| {
                    "the checkpoint's header must be 160 hexadecimal digits, as from getblockheader HASH false".into()
                })
            }
        }
    }
}

impl Token {
    pub fn address(&self) -> Option<[u8; 20]> {
        parse_account(&self.address)
    }

    /// Its address and its instance. The settings must be valid.
    pub fn id(&self) -> ([u8; 20], String) {
        (self.address().expect("the settings were checked"), self.instance.clone())
    }
}

/// An Ethereum address other than zero, to which no token can be minted.
pub fn parse_account(text: &str) -> Option<[u8; 20]> {
    <[u8; 20]>::from_hex(text.strip_prefix("0x")?).ok().filter(|address| *address != [0; 20])
}

const fn default<const VALUE: u64>() -> u64 {
    VALUE
}

struct Json(Vec<u8>);

encode_fields! { Json { 0: Blob(VALUE_BYTES_MAX) } }

static SETTINGS: Map<(), Json> = Map::from_static("bitcoin.settings");
static POSTPONED: Map<(), Json> = Map::from_static("bitcoin.settings.postponed");

/// The highest cap of the fee rate, in satoshis for each virtual byte. Bitcoin Core takes more for a mistake.
pub const FEE_RATE_MAX: u64 = 10_000;

/// The easiest target of a checkpoint on the main network: a difficulty of about 5 * 10^13.
const CHECKPOINT_BITS_MAX: u32 = 0x1705_a000;
