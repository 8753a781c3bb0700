//! PCR 7, in which UEFI firmware records its policy for Secure Boot, and whether its debugger is on.
//!
//! A debugger can change the kernel after it was measured. The events are those of the TCG PC Client Platform Firmware Profile.

use synod_crypto::sha256;

/// Whether the register, in the SHA-256 bank, shows only that Secure Boot is off and has no keys.
pub(crate) fn is_plain_pcr7(value: &[u8]) -> bool {
    // Firmware that was built without Secure Boot lacks the variable.
    value == plain(&[0]) || value == plain(&[])
}

fn plain(secure_boot: &[u8]) -> [u8; 32] {
    let events = [
        variable(GLOBAL_VARIABLES, "SecureBoot", secure_boot),
        variable(GLOBAL_VARIABLES, "PK", &[]),
        variable(GLOBAL_VARIABLES, "KEK", &[]),
        variable(SECURITY_DATABASE, "db", &[]),
        variable(SECURITY_DATABASE, "dbx", &[]),
        // The separator.
        vec![0; 4],
    ];
    events.iter().fold([0; 32], |register, event| sha256(&[&register, &sha256(&[event]).0]).0)
}

/// `UEFI_VARIABLE_DATA`.
fn variable(vendor: &[u8; 16], name: &str, value: &[u8]) -> Vec<u8> {
    let mut event = vendor.to_vec();
    event.extend((name.len() as u64).to_le_bytes());
    event.extend((value.len() as u64).to_le_bytes());
    event.extend(name.encode_utf16().flat_map(u16::to_le_bytes));
    event.extend(value);
    event
}

// GUIDs of the UEFI specification, in their byte order in memory.
const GLOBAL_VARIABLES: &[u8; 16] = b"\x61\xdf\xe4\x8b\xca\x93\xd2\x11\xaa\x0d\x00\xe0\x98\x03\x2b\x8c";
const SECURITY_DATABASE: &[u8; 16] = b"\xcb\xb2\x19\xd7\x3a\x3d\x96\x45\xa3\xbc\xda\xd0\x0e\x67\x65\x6f";

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;

    #[test]
    fn the_values_match_their_vectors() {
        assert_eq!(Digest(plain(&[0])).to_hex(), "65caf8dd1e0ea7a6347b635d2b379c93b9a1351edc2afc3ecda700e534eb3068");
        assert_eq!(Digest(plain(&[])).to_hex(), "b5710bf57d25623e4019027da116821fa99f5c81e9e38b87671cc574f9281439");
        assert!(!is_plain_pcr7(&plain(&[1])));
    }
}
