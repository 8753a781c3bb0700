//! The keys that the firmware of SEV-SNP derives for this virtual machine (`MSG_KEY_REQ` in AMD's publication 56860).
//!
//! A chip has one secret for each version of its trusted computing base (TCB). Firmware can compute the secrets of older versions, but
//! not those of newer ones. A request that names no version gets the one that the host reports now, so its key changes with each update.

use std::{array, fmt, io};

use sev::firmware::guest::{DerivedKey, GuestFieldSelect};
use synod_crypto::PlatformKey;
use zeroize::Zeroizing;

/// Derives keys from the chip's secret and the measured code.
pub trait Firmware: fmt::Debug + Send + Sync {
    /// The key for the version `tcb`. Without one, the key for the reported version, which differs from all named ones.
    ///
    /// # Errors
    /// If a component of `tcb` exceeds the committed version, or the firmware does not answer.
    fn derive(&self, tcb: Option<Tcb>) -> io::Result<PlatformKey>;
}

/// The firmware behind `/dev/sev-guest`.
#[derive(Debug)]
pub struct SevGuest;

impl Firmware for SevGuest {
    fn derive(&self, tcb: Option<Tcb>) -> io::Result<PlatformKey> {
        let request = request(tcb);
        let seed = cfg_select! {
            // All firmware supports the first version of the message.
            target_os = "linux" => sev::firmware::guest::Firmware::open()?.get_derived_key(Some(1), request),
            _ => Err(request).map_err(|_| "SEV-SNP needs Linux"),
        };
        Ok(PlatformKey::from_seed(&Zeroizing::new(seed.map_err(io::Error::other)?)))
    }
}

fn request(tcb: Option<Tcb>) -> DerivedKey {
    let mut mixed_in = GuestFieldSelect::default();
    mixed_in.set_measurement(true);
    // Otherwise, the operator could start the same code with debugging allowed, and read the key from its memory.
    mixed_in.set_guest_policy(true);
    mixed_in.set_tcb_version(tcb.is_some());
    DerivedKey::new(false, mixed_in, 0, 0, tcb.map_or(0, |tcb| u64::from_le_bytes(tcb.0)), None)
}

/// `TCB_VERSION`: one byte for each component, such as the microcode. Their order depends on the processor's family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tcb(pub [u8; 8]);

impl Tcb {
    /// The version under which the machine with this report seals. `None` if the report is too short.
    ///
    /// The host can return to the committed version, and the firmware of the launch has seen the machine's memory. So the lower of the
    /// two counts. The reported version does not, because the host can lower it at will.
    pub fn for_sealing(report: &[u8]) -> Option<Self> {
        let (committed, launch) = (Self::at(report, COMMITTED_TCB)?, Self::at(report, LAUNCH_TCB)?);
        Some(Self(array::from_fn(|component| committed.0[component].min(launch.0[component]))))
    }

    /// Whether any component is newer than in `other`.
    pub fn exceeds(self, other: Self) -> bool {
        self.0.into_iter().zip(other.0).any(|(own, other)| own > other)
    }

    fn at(report: &[u8], offset: usize) -> Option<Self> {
        report.get(offset..)?.first_chunk().copied().map(Self)
    }
}

/// Names the chip and the version whose certificate (VCEK) fits this report. `None` if the report is too short.
pub fn signer(report: &[u8]) -> Option<String> {
    let chip: String = report.get(CHIP_ID..COMMITTED_TCB)?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("chip {chip} with the TCB version {:?}", Tcb::at(report, REPORTED_TCB)?.0))
}

// Offsets in `ATTESTATION_REPORT`.
const REPORTED_TCB: usize = 0x180;
const CHIP_ID: usize = 0x1a0;
const COMMITTED_TCB: usize = 0x1e0;
const LAUNCH_TCB: usize = 0x1f0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_select_policy_measurement_and_version() {
        let fields = |request: DerivedKey| {
            let select = request.guest_field_select;
            (select.get_guest_policy() && select.get_measurement(), select.get_tcb_version(), request.tcb_version)
        };
        assert_eq!(fields(request(Some(Tcb([4, 5, 0, 0, 0, 0, 0x18, 0xdb])))), (true, true, 0xdb18_0000_0000_0504));
        assert_eq!(fields(request(None)), (true, false, 0));
    }

    #[test]
    fn each_component_is_the_lower_of_launch_and_commit() {
        let mut report = [0; 0x1f8];
        report[0x1e0..0x1e8].copy_from_slice(&[4, 1, 0, 0, 0, 0, 24, 200]);
        report[0x1f0..].copy_from_slice(&[3, 1, 0, 0, 0, 0, 24, 219]);
        assert_eq!(Tcb::for_sealing(&report), Some(Tcb([3, 1, 0, 0, 0, 0, 24, 200])));
        assert_eq!(Tcb::for_sealing(&report[..0x1f7]), None);
    }
}
