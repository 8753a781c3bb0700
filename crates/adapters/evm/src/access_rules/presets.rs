//! Access rules for the contracts of common standards. `presets/` has their documents.
//!
//! A preset assumes no library. A function that some token answers differently for a right and a wrong guess is therefore closed to rivals.
//! For example, `transferFrom` is only for the holder and its named readers, because some tokens check the balance before the allowance.
//! `access_prepareRules` opens such a function if a trial of the real contract shows that it is safe (`rpc::trial`).

use alloy_primitives::{B256, b256};

use super::revision::Revision;

/// The names of the presets.
pub const PRESETS: [&str; 6] = ["erc20", "erc721", "erc1155", "erc3643", "safe", "entry_point"];

const DOCUMENTS: [&str; PRESETS.len()] = [
    include_str!("presets/erc20.json"),
    include_str!("presets/erc721.json"),
    include_str!("presets/erc1155.json"),
    include_str!("presets/erc3643.json"),
    include_str!("presets/safe.json"),
    include_str!("presets/entry_point.json"),
];

/// The documents of the first five presets under revision 3. They open the transfers and approvals of ERC-721 and ERC-1155 without a trial,
/// and lack getters that the SDK of Safe calls.
const DOCUMENTS_OF_REVISION_3: [&str; 5] = [
    include_str!("presets/erc20.json"),
    include_str!("presets/revision_3/erc721.json"),
    include_str!("presets/revision_3/erc1155.json"),
    include_str!("presets/erc3643.json"),
    include_str!("presets/revision_3/safe.json"),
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

/// The code hashes of the factories and the fallback handlers of the same releases.
pub(crate) const SAFE_HELPER_CODE_HASHES: [B256; 8] = [
    // 1.3.0
    b256!("337d7f54be11b6ed55fef7b667ea5488db53db8320a05d1146aa4bd169a39a9b"),
    b256!("03e69f7ce809e81687c69b19a7d7cca45b6d551ffdec73d9bb87178476de1abf"),
    // 1.4.1
    b256!("50c3cdc4074750a7a974204a716c999edd37482f907608d960b2b025ee0b3317"),
    b256!("7c6007a5d711cea8dfd5d91f5940ec29c7f200fe511eb1fc1397b367af3c42f9"),
    // 1.5.0, which also has an extensible handler and one only for tokens
    b256!("967dae4cda22b0c9ef7f31b010bdc1ceb0af9904b0c3dc060b5302e4c18a4529"),
    b256!("3c6a85bcf7b563daa624b884b4e9a1b9fa5371edde7be945d998071a48f28bbc"),
    b256!("ba5bafdfba82e226b6dc8ae29bedf5026bd854ab4bee00128ca322717a5f2acf"),
    b256!("cbc723172700efa52cc33ee26c7fc7e284edc8097f9dc307857fe525fec98cd8"),
];

/// The document of the preset `name`, as JSON. The error is the reason.
pub(super) fn named(name: &str, revision: Revision) -> Result<&'static str, String> {
    let documents: &[&str] = match revision {
        Revision::Third => &DOCUMENTS_OF_REVISION_3,
        Revision::Fourth | Revision::Fifth => &DOCUMENTS,
    };
    let names = &PRESETS[..documents.len()];
    match names.iter().position(|known| *known == name) {
        Some(place) => Ok(documents[place]),
        None => Err(format!("there is no preset \"{name:.40}\"; choose {}", names.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access_rules::Rules;

    /// Validators and audits expand presets again, so a preset changes only with a new revision.
    #[test]
    fn the_presets_are_unchanged() {
        for (revision, names, expected) in [
            (Revision::Third, &PRESETS[..5], "3d69a3f740e9cae268cf660132b71c74aa11c98f26af9288fd4bd311b0068707"),
            (Revision::Fourth, &PRESETS[..], "293bf8ceb172a00c72c591ebc264b0ac61f26df6dbef75b36580be24cfe8363e"),
        ] {
            let document = |name: &&str| Rules::of_preset(name).compile_in(revision).unwrap().document;
            let documents: String = names.iter().map(document).collect();
            assert_eq!(synod_crypto::sha256(&[documents.as_bytes()]).to_hex(), expected);
        }
    }
}
