//! What verified evidence says about a node.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::digest;
use serde::{Deserialize, Serialize};
use synod_types::{ActorId, Encode, Encoder, Time, encode_variants};

use crate::binding::ReportData;
use crate::platform::Platform;
use crate::reason::Reason;
use crate::release::Release;

/// The contents of verified evidence. Whether they are good enough is up to [`crate::Policy`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The platform.
    pub platform: Platform,
    /// The code, as the members approve it.
    pub code: CodeId,
    /// The platform's measurements by their names in the vendor's specification. Not all are part of the code id.
    pub measurements: BTreeMap<&'static str, Vec<u8>>,
    /// The bytes that the node chose.
    pub report_data: ReportData,
    /// What the platform draws at each launch of an enclave, if it does: `REPORT_ID` on SEV-SNP.
    pub launch_id: Option<[u8; 32]>,
    /// The signed release that came with the evidence.
    pub release: Option<Release>,
    /// Whether the host may debug the node, which exposes its memory.
    pub debug: bool,
    /// Whether the host may move the node to another machine, together with its memory.
    pub migratable: bool,
    /// The privilege level (VMPL) that asked for a SEV-SNP report. 0 is the highest, and the value on other platforms.
    pub privilege_level: u32,
    /// The processor's family, within which versions can be compared: `Milan`, `Genoa` or `Turin` at AMD, the FMSPC in
    /// hexadecimal digits at Intel. Empty for software.
    pub family: String,
    /// The security version of each component of the trusted computing base (TCB). AMD's components are `bootloader`,
    /// `tee`, `snp` and `microcode`, and `fmc` since Turin. Intel's have their names in the TCB info, such as `pcesvn`.
    pub tcb: BTreeMap<String, u32>,
    /// Intel's verdict on these versions. AMD gives none.
    pub tcb_status: Option<TcbStatus>,
    /// The vendor's open security advisories for these versions, such as `INTEL-SA-00615`.
    pub advisories: Vec<String>,
    /// The id of the processor: AMD's chip id or Intel's PPID. For software, SHA-256 of the key that signed the report.
    pub chip: Vec<u8>,
    /// The organisation that vouches for the software. `None` on hardware, and for [`crate::Roots::platform_keys`].
    pub operator: Option<ActorId>,
    /// The end of the evidence's validity: the earliest expiry among the certificates and lists that endorse it.
    pub valid_until: Time,
}

impl Claims {
    /// Claims about code on a platform, with nothing else. Debugging and migration are off.
    pub fn new(platform: Platform, code: CodeId) -> Self {
        Self {
            platform,
            code,
            measurements: [].into(),
            report_data: [0; 64],
            launch_id: None,
            release: None,
            debug: false,
            migratable: false,
            privilege_level: 0,
            family: String::new(),
            tcb: [].into(),
            tcb_status: None,
            advisories: Vec::new(),
            chip: Vec::new(),
            operator: None,
            valid_until: Time(u64::MAX),
        }
    }

    /// Every way in which the platform lets others read or change the node's memory.
    pub fn exposures(&self) -> Vec<Reason> {
        let level = Reason::PrivilegeLevel { found: self.privilege_level };
        let found =
            [(self.debug, Reason::Debug), (self.migratable, Reason::Migratable), (self.privilege_level != 0, level)];
        found.into_iter().filter_map(|(is_exposed, reason)| is_exposed.then_some(reason)).collect()
    }
}

/// One build of a node on one platform: SHA-384 of a label, the platform and the measurements that identify code.
///
/// | platform | measurements |
/// |---|---|
/// | software | SHA-384 of the binary |
/// | SEV-SNP | MEASUREMENT |
/// | TDX | MRTD (firmware), RTMR1 (kernel), RTMR2 (command line and initial file system) |
/// | SGX | MRENCLAVE |
///
/// TDX's RTMR0 depends on the machine's size, and RTMR3 on what programs report while they run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CodeId(pub [u8; 48]);

impl CodeId {
    /// The id of the code with these measurements, in the order of the table above.
    pub fn new(platform: Platform, measurements: &[&[u8]]) -> Self {
        let mut message = Encoder::default();
        message.raw(LABEL.as_bytes());
        message.raw(&[0]);
        platform.encode(&mut message);
        message.count(measurements.len());
        measurements.iter().for_each(|measurement| message.bytes(measurement));
        Self(sha384(&message.finish()))
    }
}

const LABEL: &str = "synod code id v1";

pub(crate) fn sha384(message: &[u8]) -> [u8; 48] {
    digest::digest(&digest::SHA384, message).as_ref().try_into().expect("SHA-384 gives 48 bytes")
}

impl fmt::Display for CodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for CodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CodeId({self})")
    }
}

/// Intel's verdict on a platform's versions. The names are Intel's. Evidence of a revoked platform is never valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(
    missing_docs,
    reason = "Intel documents them: https://api.portal.trustedservices.intel.com/content/documentation.html"
)]
pub enum TcbStatus {
    UpToDate,
    SWHardeningNeeded,
    ConfigurationNeeded,
    ConfigurationAndSWHardeningNeeded,
    TDRelaunchAdvised,
    TDRelaunchAdvisedConfigurationNeeded,
    OutOfDate,
    OutOfDateConfigurationNeeded,
    Revoked,
}

encode_variants! {
    TcbStatus {
        UpToDate, SWHardeningNeeded, ConfigurationNeeded, ConfigurationAndSWHardeningNeeded, TDRelaunchAdvised,
        TDRelaunchAdvisedConfigurationNeeded, OutOfDate, OutOfDateConfigurationNeeded, Revoked
    }
}

impl fmt::Display for TcbStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
