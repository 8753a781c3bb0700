//! An operator that signs which binary it started.

use crate::{Holder, Organisation};
use synod_attest::{Evidence, Operator, Platform, Roots, SoftwareReport};
use synod_crypto::Algorithm;
use synod_crypto::statement::Unsigned;
use synod_types::{Digest, Encode, Time};

/// Evidence for a binary with report data of nines, signed by a platform key of `organisation`.
pub fn evidence(organisation: &Organisation, platform: &Holder) -> Evidence {
    let report = SoftwareReport { binary: [8; 48], report_data: [9; 64] };
    sign(organisation, platform, SoftwareReport::CONTENT_TYPE, report.to_bytes())
}

/// Evidence with this payload.
pub fn sign(organisation: &Organisation, platform: &Holder, content_type: &str, payload: Vec<u8>) -> Evidence {
    let statement = Unsigned {
        algorithm: Algorithm::Es256,
        content_type: content_type.into(),
        chain: organisation.chain(platform, &organisation.treasury),
        created_at: Time(0),
        network: Digest([1; 32]),
        payload,
    };
    let report = statement.assemble(&platform.key.sign(&statement.to_be_signed()).0);
    Evidence { platform: Platform::Software, report, endorsements: Vec::new(), release: None }
}

/// The roots that contain this organisation.
pub fn roots(organisation: &Organisation, crl: Option<Vec<u8>>) -> Roots {
    Roots::production(vec![Operator { crl, ..Operator::new(organisation.actor.der()) }])
}
