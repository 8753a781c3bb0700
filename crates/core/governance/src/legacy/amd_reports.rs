//! Before protocol 8, governance judges AMD's reports as release 0.3.0 does, so that all nodes record the same decision.

use synod_attest::{Claims, EvidenceRefused};

use crate::protocol::Feature;

/// What verified `claims` prove under `protocol`.
pub(crate) fn under(protocol: u32, mut claims: Claims) -> Result<Claims, EvidenceRefused> {
    if Feature::AmdReports6.is_in(protocol) {
        return Ok(claims);
    }
    if let Some(amd) = claims.amd()
        && amd.report_version > REPORT_VERSION_MAX
    {
        let needed = Feature::AmdReports6.protocol();
        return Err(EvidenceRefused::VersionNeedsProtocol { found: amd.report_version, needed });
    }
    claims.tcb.remove(Claims::IOMMU_WRITE_SAFE);
    Ok(claims)
}

/// The latest version of reports that release 0.3.0 reads.
const REPORT_VERSION_MAX: u32 = 5;
