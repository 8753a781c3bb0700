//! The attestation report of SEV-SNP: SEV-SNP Firmware ABI Specification (AMD publication 56860), table 23.

use synod_types::{Decode, DecodeError, Decoder};

/// The size of a report, in bytes.
pub(crate) const REPORT_SIZE: usize = 0x4a0;

/// The size of the signed part, in bytes.
pub(super) const SIGNED_SIZE: usize = 0x2a0;

/// The fields of a report that Synod uses, in their order.
#[derive(Debug)]
pub(super) struct Report {
    pub version: u32,
    pub policy: u64,
    pub privilege_level: u32,
    pub signature_algorithm: u32,
    pub platform_info: u64,
    pub key_info: u32,
    pub report_data: [u8; 64],
    pub measurement: [u8; 48],
    pub launch: Launch,
    /// Drawn by the firmware at each launch of a guest.
    pub report_id: [u8; 32],
    pub reported_tcb: [u8; 8],
    /// Family and model of the processor; zero before version 3.
    pub cpuid: [u8; 2],
    pub chip_id: [u8; 64],
    pub committed_tcb: [u8; 8],
    pub launch_tcb: [u8; 8],
    /// The mitigations at the launch and now; reserved before version 5.
    pub mitigations: [u64; 2],
    /// R and S, 48 bytes each, big-endian.
    pub signature: [u8; 96],
}

/// What the host passed to the firmware at the guest's launch.
#[derive(Debug)]
pub(crate) struct Launch {
    /// The guest's security version, signed by the ID key.
    pub guest_svn: u32,
    pub host_data: [u8; 32],
    /// SHA-384 of the key that signed the measurement; zero if none did.
    pub id_key_digest: [u8; 48],
}

impl Report {
    /// Parses a report of [`REPORT_SIZE`] bytes. Reserved bytes of the signed part may have any value, because newer
    /// firmware uses them.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut input = Decoder::new(bytes);
        let version = u32::decode(&mut input)?;
        let guest_svn = u32::decode(&mut input)?;
        let policy = u64::decode(&mut input)?;
        input.raw(32)?; // FAMILY_ID, IMAGE_ID
        let privilege_level = u32::decode(&mut input)?;
        let signature_algorithm = u32::decode(&mut input)?;
        input.raw(8)?; // CURRENT_TCB
        let platform_info = u64::decode(&mut input)?;
        let key_info = u32::decode(&mut input)?;
        input.raw(4)?;
        let report_data = input.array()?;
        let measurement = input.array()?;
        let launch = Launch { guest_svn, host_data: input.array()?, id_key_digest: input.array()? };
        input.raw(48)?; // AUTHOR_KEY_DIGEST
        let report_id = input.array()?;
        input.raw(32)?; // REPORT_ID_MA
        let reported_tcb = input.array()?;
        let cpuid = input.array()?;
        input.raw(22)?;
        let chip_id = input.array()?;
        let committed_tcb = input.array()?;
        input.raw(8)?; // CURRENT_VERSION, COMMITTED_VERSION
        let launch_tcb = input.array()?;
        let mitigations = [u64::decode(&mut input)?, u64::decode(&mut input)?];
        input.raw(SIGNED_SIZE - input.offset())?;
        let signature = read_signature(&mut input)?;
        Ok(Self {
            version,
            policy,
            privilege_level,
            signature_algorithm,
            platform_info,
            key_info,
            report_data,
            measurement,
            launch,
            report_id,
            reported_tcb,
            cpuid,
            chip_id,
            committed_tcb,
            launch_tcb,
            mitigations,
            signature,
        })
    }
}

/// Reads R and S: 72 bytes each, little-endian (table 139). The rest is zero, so that a report has one encoding.
fn read_signature(input: &mut Decoder<'_>) -> Result<[u8; 96], DecodeError> {
    let mut signature = [0; 96];
    for half in signature.as_chunks_mut::<48>().0 {
        half.copy_from_slice(input.raw(48)?);
        half.reverse();
        read_zeros(input, 24)?;
    }
    read_zeros(input, REPORT_SIZE - SIGNED_SIZE - 2 * 72)?;
    input.finish()?;
    Ok(signature)
}

fn read_zeros(input: &mut Decoder<'_>, size: usize) -> Result<(), DecodeError> {
    let at = input.reading("reserved bytes").clone();
    match input.raw(size)?.iter().all(|byte| *byte == 0) {
        true => Ok(()),
        false => Err(at.error(synod_types::codec::DecodeReason::ValueNotAllowed)),
    }
}
