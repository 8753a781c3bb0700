//! Access rules for the contracts of common standards. `presets/` has their documents.
//!
//! The preset `erc20` opens `transferFrom` only to the holder and its named readers. Some tokens check the balance before the allowance,
//! so their error shows whether a guess of the balance is too high. `access_prepareRules` opens the function if the token is not one of them.

use alloy_primitives::{B256, b256};

/// The names of the presets.
pub const PRESETS: [&str; 5] = ["erc20", "erc721", "erc1155", "erc3643", "safe"];

const DOCUMENTS: [&str; PRESETS.len()] = [
    include_str!("presets/erc20.json"),
    include_str!("presets/erc721.json"),
    include_str!("presets/erc1155.json"),
    include_str!("presets/erc3643.json"),
    include_str!("presets/safe.json"),
];

/// The code hashes of Safe's published builds: for each release, the proxy, the singleton, and the singleton for layer 2.
pub(crate) const SAFE_CODE_HASHES: [B256; 9] = [
    // 1.3.0
    b256!("b89c1b3bdf2cf8827818646bce9a8f6e372885f8c55e5c07acbd307cb133b000"),
    b256!("bba688fbdb21ad2bb58bc320638b43d94e7d100f6f3ebaab0a4e4de6304b1c2e"),
    b256!("21842597390c4c6e3c1239e434a682b054bd9548eee5e9b1d6a4482731023c0f"),
    // 1.4.1
    b256!("d7d408ebcd99b2b70be43e20253d6d92a8ea8fab29bd3be7f55b10032331fb4c"),
    b256!("1fe2df852ba3299d6534ef416eefa406e56ced995bca886ab7a553e6d0c5e1c4"),
    b256!("b1f926978a0f44a2c0ec8fe822418ae969bd8c3f18d61e5103100339894f81ff"),
    // 1.5.0
    b256!("4e381985ca68b3e5d27b4425fa581c19cf33146d3f887a3cfca96f55528ea46f"),
    b256!("dda019cbd7c867a533a2a86e5c53434fdc50b13122b5a5ddb4a8df61b31c20f2"),
    b256!("180193227186ccb85316c94db1f0d156ed932b14712cfaac78901899178572dc"),
];

/// The document of the preset `name`, as JSON. The error is the reason.
pub(super) fn named(name: &str) -> Result<&'static str, String> {
    let place = PRESETS.iter().position(|known| *known == name);
    let place = place.ok_or_else(|| format!("there is no preset \"{name:.40}\"; choose {}", PRESETS.join(", ")))?;
    Ok(DOCUMENTS[place])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access_rules::Rules;

    /// Validators and audits expand presets again. To change one, add a preset with another name, in a new revision.
    #[test]
    fn the_presets_are_unchanged() {
        let document = |name: &str| Rules { preset: Some(name.into()), ..Rules::default() }.compile().unwrap().document;
        let digest = synod_crypto::sha256(&[PRESETS.map(document).concat().as_bytes()]);
        assert_eq!(digest.to_hex(), "3d69a3f740e9cae268cf660132b71c74aa11c98f26af9288fd4bd311b0068707");
    }
}
