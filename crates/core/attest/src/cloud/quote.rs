//! Verifies a TPM's quote: `TPMS_ATTEST` and `TPMT_SIGNATURE` of the TPM 2.0 Library, part 2. Numbers are big-endian.

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, RSA_PSS_2048_8192_SHA256, RsaPublicKeyComponents};
use synod_crypto::Algorithm;
use synod_types::Decoder;

use super::report::TpmQuote;
use super::signed::Signed;
use crate::boot::Bank;
use crate::claims::Claims;
use crate::refused::EvidenceRefused;

/// The public key of a restricted signing key. Such a key signs no outside data that looks like a quote.
pub(super) enum AttestationKey<'a> {
    Rsa { modulus: &'a [u8], exponent: &'a [u8] },
    P256 { spki: &'a [u8] },
}

impl AttestationKey<'_> {
    /// Verifies the quote, and adds its contents to the claims about the machine.
    pub(super) fn verify(&self, quote: &TpmQuote, claims: Claims) -> Result<Signed, EvidenceRefused> {
        self.verify_signature(&quote.attest, &quote.signature).ok_or(EvidenceRefused::Signature { what: QUOTE })?;
        let attest = Attest::read(&quote.attest).ok_or(EvidenceRefused::Malformed { what: QUOTE })?;
        let bitmap = match attest.selections[..] {
            [(algorithm, bitmap)] if algorithm == BANK.algorithm_id() => bitmap,
            _ => return Err(EvidenceRefused::OtherBank),
        };
        let selected = (0..8 * bitmap.len()).filter(|index| bitmap[index / 8] >> (index % 8) & 1 == 1);
        let values: Vec<_> = quote.pcrs.values().map(Vec::as_slice).collect();
        // The digest covers neither the numbers of the registers nor the borders between their values.
        let are_quoted = selected.eq(quote.pcrs.keys().copied().map(usize::from))
            && values.iter().all(|value| value.len() == BANK.size())
            && BANK.hash(&values) == attest.digest;
        if !are_quoted {
            return Err(EvidenceRefused::Unrelated { what: "registers", signed: QUOTE });
        }
        Ok(Signed::by_tpm(claims, attest.nonce.to_vec(), BANK, quote.pcrs.clone()))
    }

    fn verify_signature(&self, message: &[u8], signature: &[u8]) -> Option<()> {
        let input = &mut Decoder::new(signature);
        let scheme = read_u16(input)?;
        if read_u16(input)? != BANK.algorithm_id() {
            return None;
        }
        match (self, scheme) {
            (Self::Rsa { modulus, exponent }, RSASSA | RSAPSS) => {
                let padding = if scheme == RSASSA { &RSA_PKCS1_2048_8192_SHA256 } else { &RSA_PSS_2048_8192_SHA256 };
                let key = RsaPublicKeyComponents { n: trim_zeros(modulus), e: trim_zeros(exponent) };
                key.verify(padding, message, read_sized(input)?).ok()?;
            }
            (Self::P256 { spki }, ECDSA) => {
                let signature = [read_scalar(input)?, read_scalar(input)?];
                Algorithm::Es256.verify(spki, message, signature.as_flattened()).ok()?;
            }
            _ => return None,
        }
        input.finish().ok()
    }
}

/// The fields of a quote that Synod uses.
struct Attest<'a> {
    nonce: &'a [u8],
    /// For each bank, its algorithm and one bit for each register.
    selections: Vec<(u16, &'a [u8])>,
    digest: &'a [u8],
}

impl<'a> Attest<'a> {
    fn read(bytes: &'a [u8]) -> Option<Self> {
        let input = &mut Decoder::new(bytes.strip_prefix(QUOTE_PREFIX)?);
        read_sized(input)?; // qualifiedSigner
        let nonce = read_sized(input)?;
        input.raw(17 + 8).ok()?; // clockInfo, firmwareVersion
        let count = u32::from_be_bytes(input.array().ok()?);
        let selections = (0..count).map(|_| read_selection(input)).collect::<Option<_>>()?;
        let digest = read_sized(input)?;
        input.finish().ok()?;
        Some(Self { nonce, selections, digest })
    }
}

fn read_selection<'a>(input: &mut Decoder<'a>) -> Option<(u16, &'a [u8])> {
    let algorithm = read_u16(input)?;
    let [size] = input.array().ok()?;
    Some((algorithm, input.raw(size.into()).ok()?))
}

fn read_u16(input: &mut Decoder<'_>) -> Option<u16> {
    input.array().ok().map(u16::from_be_bytes)
}

/// A `TPM2B`.
fn read_sized<'a>(input: &mut Decoder<'a>) -> Option<&'a [u8]> {
    let size = read_u16(input)?;
    input.raw(size.into()).ok()
}

/// R or S, with any number of leading zeros.
fn read_scalar(input: &mut Decoder<'_>) -> Option<[u8; 32]> {
    let digits = trim_zeros(read_sized(input)?);
    let mut scalar = [0; 32];
    scalar[32_usize.checked_sub(digits.len())?..].copy_from_slice(digits);
    Some(scalar)
}

pub(super) fn trim_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}

const QUOTE: &str = "TPM's quote";

/// The bank that every firmware extends. A guest could give any value to a bank that its firmware ignores.
const BANK: Bank = Bank::Sha256;

/// `TPM_GENERATED_VALUE` and `TPM_ST_ATTEST_QUOTE`. The key also signs other types, whose contents a guest can choose.
const QUOTE_PREFIX: &[u8] = b"\xffTCG\x80\x18";

// Values of `TPM_ALG_ID`.
const RSASSA: u16 = 0x14;
const RSAPSS: u16 = 0x16;
const ECDSA: u16 = 0x18;
