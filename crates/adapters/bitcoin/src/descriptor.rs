//! The one form of all outputs (BIP 386, BIP 387): `tr(P,and_v(v:multi_a(m,A/*,B/*,…),older(4195486)))`.
//!
//! P is the holders' key. The others are the council's, and count only after a week. Number 0 is the vault, and each account has a higher one.
//! So the descriptor alone finds all funds, even if the ledger is lost.
//!
//! Hardware wallets accept only extended keys (BIP 388). If the council's keys end in `/<0;1>/*`, P is therefore an extended key
//! too, with a fixed chain code. All outputs are on the first of the two paths, so the descriptor names only that one.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::LazyLock;

use bitcoin::bip32::{ChildNumber, Fingerprint, Xpub};
use bitcoin::hashes::{Hash as _, sha256};
use bitcoin::hex::DisplayHex as _;
use bitcoin::secp256k1::{Parity, Secp256k1, VerifyOnly, XOnlyPublicKey};
use bitcoin::{Network, NetworkKind, ScriptBuf, Sequence};
use miniscript::descriptor::{DescriptorPublicKey, DescriptorXKey, Wildcard};
use miniscript::{DefiniteDescriptorKey, Descriptor};
use serde::Deserialize;
use synod_crypto::remembered;

/// How long an output is locked against the council: 1,182 units of 512 seconds, which is a week (BIP 68).
pub const COUNCIL_DELAY: Sequence = Sequence(1 << 22 | 1_182);

/// The descriptor of one key.
#[derive(Clone)]
pub struct Outputs(Descriptor<DescriptorPublicKey>);

/// The output with one number.
pub struct Output {
    /// Its script.
    pub script: ScriptBuf,
    /// What tweaks the key.
    pub merkle_root: [u8; 32],
    pub(crate) descriptor: Descriptor<DefiniteDescriptorKey>,
}

impl Outputs {
    /// Parses a descriptor, with or without its checksum.
    ///
    /// # Errors
    /// If it is malformed, or has another form. The message contains nothing of `text`, which might have a private key.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        remembered::pure("parse a descriptor", &[text.as_bytes()], || Self::parse_and_derive(text))
    }

    fn parse_and_derive(text: &str) -> Result<Self, &'static str> {
        let descriptor: Descriptor<DescriptorPublicKey> = text
            .parse()
            .map_err(|_| "the descriptor is malformed, has a private key, or does not match its checksum")?;
        let is_ours = descriptor.has_wildcard() && text.contains(&format!("older({})", COUNCIL_DELAY.0));
        let outputs = Some(Self(descriptor)).filter(|outputs| is_ours && outputs.derive(0).is_some());
        outputs.ok_or("the descriptor is not that of a vault")
    }

    /// The output with this number; `None` from 2^31 on.
    pub fn derive(&self, number: u32) -> Option<Output> {
        let descriptor = self.0.at_derivation_index(number).ok()?;
        let Descriptor::Tr(taproot) = descriptor.derived_descriptor(&CURVE) else { return None };
        let merkle_root = taproot.spend_info().merkle_root()?.to_byte_array();
        Some(Output { script: taproot.script_pubkey(), merkle_root, descriptor })
    }

    /// Whether each key of the council is an extended one with a wildcard. A fixed key could match one address, and hide the others.
    pub fn has_ranged_council(&self) -> bool {
        let Descriptor::Tr(taproot) = &self.0 else { return false };
        taproot.leaves().all(|leaf| leaf.miniscript().iter_pk().all(|key| key.has_wildcard()))
    }

    /// The extended keys of the council, in the order of the settings.
    pub(crate) fn council_keys(&self) -> Vec<DescriptorXKey<Xpub>> {
        let Descriptor::Tr(taproot) = &self.0 else { return Vec::new() };
        let mut keys = Vec::new();
        for leaf in taproot.leaves() {
            for key in leaf.miniscript().iter_pk() {
                if let DescriptorPublicKey::XPub(key) = key {
                    keys.push(key);
                }
            }
        }
        keys
    }

    /// The script that [announcements](crate::announcement) pay to. Only the council can spend from it.
    ///
    /// # Panics
    /// Never: the council's part was parsed before.
    pub fn beacon(&self) -> ScriptBuf {
        let outputs = Self::of(UNSPENDABLE_KEY, &self.council()).expect("the council's part is valid");
        outputs.derive(0).expect("parsing has derived it").script
    }

    /// The template and the keys that a hardware wallet registers (BIP 388), if the descriptor has that form.
    pub fn wallet_policy(&self) -> Option<(String, Vec<String>)> {
        let mut template = String::new();
        let mut keys = Vec::new();
        let text = format!("{:#}", self.0);
        for part in text.split_inclusive(['(', ',', ')']) {
            match part.split_once(FIRST_PATH) {
                Some((key, separator)) => {
                    template += &format!("@{}/**{separator}", keys.len());
                    keys.push(key.to_owned());
                }
                None => template += part,
            }
        }
        has_child_keys(&text).then_some((template, keys))
    }

    /// The descriptors with this council and another key of the holders, in both forms. None if `key` is not a point.
    pub(crate) fn with_key(&self, key: [u8; 32]) -> Vec<Self> {
        let council = self.council();
        [Self::of(&key.to_lower_hex_string(), &council), Self::extended(key, &council)].into_iter().flatten().collect()
    }

    fn of(key: &str, council: &str) -> Result<Self, &'static str> {
        Self::parse(&format!("tr({key},{})", council.replace(BOTH_PATHS, FIRST_PATH)))
    }

    fn extended(key: [u8; 32], council: &str) -> Result<Self, &'static str> {
        let network = Self::of(UNSPENDABLE_KEY, council)?.network();
        let key = extended_key(key, network).ok_or("the holders' key is not a point of the curve")?;
        Self::of(&format!("{key}{FIRST_PATH}"), council)
    }

    /// Whether its extended keys are for the main network, or for tests.
    pub fn network(&self) -> NetworkKind {
        let is_main = |key| matches!(key, DescriptorPublicKey::XPub(key) if key.xkey.network.is_mainnet());
        if self.0.iter_pk().any(is_main) { NetworkKind::Main } else { NetworkKind::Test }
    }

    /// The council's part.
    fn council(&self) -> String {
        let text = format!("{:#}", self.0);
        let tree = text.split_once(',').and_then(|(_, rest)| rest.strip_suffix(')'));
        tree.expect("parsing has found a script tree").to_owned()
    }
}

/// With its checksum.
impl fmt::Display for Outputs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Whether each output of this descriptor has its own child of the holders' key.
pub(crate) fn has_child_keys(descriptor: &str) -> bool {
    descriptor.split_once(',').is_some_and(|(key, _)| key.ends_with(FIRST_PATH))
}

/// What the output with this number adds to the holders' `key`, in a descriptor that [has child keys](has_child_keys).
pub(crate) fn child_offset(key: [u8; 32], number: u32) -> Option<[u8; 32]> {
    let root = extended_key(key, NetworkKind::Main)?;
    let path = ChildNumber::Normal { index: 0 };
    let (first, _) = root.ckd_pub_tweak(path).ok()?;
    let (second, _) = root.ckd_pub(&CURVE, path).ok()?.ckd_pub_tweak(number.into()).ok()?;
    Some(first.add_tweak(&second.into()).ok()?.secret_bytes())
}

fn extended_key(key: [u8; 32], network: NetworkKind) -> Option<Xpub> {
    Some(Xpub {
        network,
        depth: 0,
        parent_fingerprint: Fingerprint::default(),
        child_number: ChildNumber::Normal { index: 0 },
        public_key: XOnlyPublicKey::from_slice(&key).ok()?.public_key(Parity::Even),
        chain_code: sha256::Hash::hash(b"synod bitcoin chain code v1").to_byte_array().into(),
    })
}

static CURVE: LazyLock<Secp256k1<VerifyOnly>> = LazyLock::new(Secp256k1::verification_only);

/// Those who can spend an output that the network has not moved for a week.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Council {
    threshold: usize,
    /// Extended public keys, optionally with their origins and further steps.
    keys: Vec<String>,
}

impl Council {
    pub(crate) fn check(&self, network: Network) -> Result<(), String> {
        if !(1..=self.keys.len()).contains(&self.threshold) || self.keys.len() > COUNCIL_KEYS_MAX {
            return Err(format!(
                "the council needs 1 to {COUNCIL_KEYS_MAX} keys, and a threshold from 1 to their number"
            ));
        }
        let mut seen = BTreeSet::new();
        for (number, key) in (1..).zip(self.keys()) {
            let flaw = match key.replace(BOTH_PATHS, FIRST_PATH).parse() {
                Ok(DescriptorPublicKey::XPub(key)) if key.xkey.network != network.into() => "is for another network",
                Ok(DescriptorPublicKey::XPub(key)) if !seen.insert(key.xkey.public_key) => "is listed twice",
                Ok(DescriptorPublicKey::XPub(parsed))
                    if self.is_wallet_policy() && !(key.ends_with(BOTH_PATHS) && parsed.derivation_path.len() == 1) =>
                {
                    "must have only /<0;1>/* after its extended key, as must all keys if one has that path"
                }
                Ok(DescriptorPublicKey::XPub(key))
                    if key.wildcard == Wildcard::Unhardened
                        && key.derivation_path.into_iter().all(|step| step.is_normal()) =>
                {
                    continue;
                }
                _ if key.contains("xprv") || key.contains("tprv") => "is a private key, which must stay with its owner",
                _ => "is not an extended public key (xpub or tpub) with one path of unhardened steps",
            };
            return Err(format!("key {number} of the council {flaw}"));
        }
        self.outputs().map(drop).map_err(Into::into)
    }

    /// A descriptor with this council, and without holders.
    pub(crate) fn outputs(&self) -> Result<Outputs, &'static str> {
        Outputs::of(UNSPENDABLE_KEY, &self.script())
    }

    /// Whether the keys have the form of BIP 388.
    pub(crate) fn is_wallet_policy(&self) -> bool {
        self.keys().any(|key| key.ends_with(BOTH_PATHS))
    }

    /// The council's part of a descriptor.
    pub(crate) fn script(&self) -> String {
        let keys = self.keys().collect::<Vec<_>>().join(",");
        format!("and_v(v:multi_a({},{keys}),older({}))", self.threshold, COUNCIL_DELAY.0)
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| {
            if key.contains('*') { key.trim().replace("/**", BOTH_PATHS) } else { format!("{}/*", key.trim()) }
        })
    }
}

/// The descriptor with its checksum.
pub(crate) fn descriptor(key: [u8; 32], council: &str) -> Result<String, &'static str> {
    let outputs = if council.contains(BOTH_PATHS) {
        Outputs::extended(key, council)?
    } else {
        Outputs::of(&key.to_lower_hex_string(), council)?
    };
    Ok(outputs.to_string())
}

/// The paths for receiving and for change (BIP 389).
const BOTH_PATHS: &str = "/<0;1>/*";
const FIRST_PATH: &str = "/0/*";

/// The point H of BIP 341, whose private key is unknown.
const UNSPENDABLE_KEY: &str = "50929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0";

/// The most keys of a council. Each address derives all of them.
const COUNCIL_KEYS_MAX: usize = 20;
