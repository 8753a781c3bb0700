//! The one form of all outputs (BIP 386, BIP 387): `tr(P,and_v(v:multi_a(m,A/*,B/*,…),older(4195486)))`.
//!
//! P is the holders' key. The others are the council's, and count only after a week. Number 0 is the vault, and each account has a higher one.
//! So the descriptor alone finds all funds, even if the ledger is lost.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bitcoin::hashes::Hash as _;
use bitcoin::hex::DisplayHex as _;
use bitcoin::secp256k1::{Secp256k1, VerifyOnly};
use bitcoin::{Network, ScriptBuf, Sequence};
use miniscript::descriptor::{DescriptorPublicKey, Wildcard};
use miniscript::{DefiniteDescriptorKey, Descriptor};
use serde::Deserialize;

/// How long an output is locked against the council: 1,182 units of 512 seconds, which is a week (BIP 68).
pub const COUNCIL_DELAY: Sequence = Sequence(1 << 22 | 1_182);

/// The descriptor of one key.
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
            let flaw = match key.parse() {
                Ok(DescriptorPublicKey::XPub(key)) if key.xkey.network != network.into() => "is for another network",
                Ok(DescriptorPublicKey::XPub(key)) if !seen.insert(key.xkey.public_key) => "is listed twice",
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
        // Any valid key of the holders gives the same result.
        let generator = bitcoin::secp256k1::constants::GENERATOR_X;
        descriptor(generator, &self.script()).map(drop).map_err(Into::into)
    }

    /// The council's part of a descriptor.
    pub(crate) fn script(&self) -> String {
        let keys = self.keys().collect::<Vec<_>>().join(",");
        format!("and_v(v:multi_a({},{keys}),older({}))", self.threshold, COUNCIL_DELAY.0)
    }

    fn keys(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| if key.contains('*') { key.trim().to_owned() } else { format!("{}/*", key.trim()) })
    }
}

/// The descriptor with its checksum.
pub(crate) fn descriptor(key: [u8; 32], council: &str) -> Result<String, &'static str> {
    Outputs::parse(&format!("tr({},{council})", key.as_hex())).map(|outputs| outputs.0.to_string())
}

/// The most keys of a council. Each address derives all of them.
const COUNCIL_KEYS_MAX: usize = 20;
