use synod_attest::{CodeId, Evidence, EvidenceRefused, Platform, PlatformRule, Policy, Reason, ReportData};
use synod_pki::chip::Chip;
use synod_pki::genuine;
use synod_types::Time;

use crate::production;

const SECOND: u64 = 1_000_000;

/// 2026-01-15: the certificates of all recorded reports are valid.
const NOW: Time = Time(1_768_435_200 * SECOND);

const NINES: ReportData = [9; 64];

/// A recorded report with its certificates, and the report data in it.
fn recorded(name: &str) -> Option<(Evidence, ReportData)> {
    let report = genuine::read(&format!("{name}/report.bin"))?;
    let certificate = |file: &str| genuine::read_certificate(&format!("{name}/{file}.pem"));
    let endorsements = vec![certificate("vcek")?, certificate("ask")?, certificate("ark")?];
    let report_data = report[0x50..0x90].try_into().unwrap();
    Some((Evidence { platform: Platform::SevSnp, report, endorsements, release: None }, report_data))
}

#[test]
fn genuine_reports_are_accepted() {
    let Some((evidence, report_data)) = recorded("ccf_milan") else { return };
    let claims = evidence.verify(NOW, &report_data, &production()).unwrap();
    assert_eq!((claims.family.as_str(), claims.debug, claims.migratable), ("Milan", false, false));
    assert_eq!(claims.code, CodeId::new(Platform::SevSnp, &[&evidence.report[0x90..0xc0]]));
    let tcb: Vec<_> = claims.tcb.iter().map(|(name, version)| (name.as_str(), *version)).collect();
    assert_eq!(tcb, [("bootloader", 4), ("microcode", 219), ("snp", 24), ("tee", 0)]);
    // The chip's certificate expires first: 2032-01-28 16:22:58.
    assert_eq!(claims.valid_until, Time(1_958_919_778 * SECOND));
}

#[test]
fn genuine_reports_with_debugging_are_refused_by_every_policy() {
    let Some((evidence, report_data)) = recorded("gosev_milan") else { return };
    let claims = evidence.verify(NOW, &report_data, &production()).unwrap();
    assert!(claims.debug);
    let policy = Policy {
        platforms: [(Platform::SevSnp.into(), PlatformRule::default())].into(),
        code: [(claims.code, synod_attest::CodeVerdict::Approved)].into(),
        ..Policy::default()
    };
    assert_eq!(policy.appraise(&claims), [Reason::Debug]);
}

#[test]
fn genuine_certificates_of_another_chip_are_refused() {
    let Some((evidence, report_data)) = recorded("az_snp") else { return };
    let refused = evidence.verify(NOW, &report_data, &production());
    assert_eq!(refused, Err(EvidenceRefused::Signature { what: "report" }));
}

#[test]
fn evidence_is_valid_only_between_its_dates() {
    let chip = Chip::new("Milan");
    let evidence = chip.report(|_| ());
    let verify = |seconds: u64| evidence.verify(Time(seconds * SECOND), &NINES, &chip.roots());
    let (from, until) = (1_577_836_800, 2_524_607_999);
    assert_eq!(verify(from).unwrap().valid_until, Time(until * SECOND));
    assert!(verify(until).is_ok());
    for now in [from - 1, until + 1] {
        let refused = EvidenceRefused::OutsideValidity { what: "root certificate (ARK)", from, until, now };
        assert_eq!(verify(now), Err(refused));
    }
}

#[test]
fn every_changed_byte_is_refused() {
    let chip = Chip::new("Milan");
    let Evidence { report, endorsements, .. } = chip.report(|_| ());
    let roots = chip.roots();
    for at in 0..report.len() {
        let mut changed = report.clone();
        changed[at] ^= 0x10;
        let evidence =
            Evidence { platform: Platform::SevSnp, report: changed, endorsements: endorsements.clone(), release: None };
        let refused = evidence.verify(NOW, &NINES, &roots).unwrap_err();
        let is_expected = match at {
            // The version, the algorithm and the signing key are read before the signature is verified.
            0 => matches!(refused, EvidenceRefused::Version { .. }),
            1..4 => matches!(refused, EvidenceRefused::OtherPlatform { .. }),
            0x34..0x38 => refused == EvidenceRefused::Malformed { what: "SEV-SNP report" },
            0x48 => matches!(refused, EvidenceRefused::SigningKey { .. }),
            _ => matches!(
                refused,
                EvidenceRefused::Signature { what: "report" } | EvidenceRefused::Malformed { what: "SEV-SNP report" }
            ),
        };
        assert!(is_expected, "byte {at:#x}: {refused}");
        assert!(at >= 0x2a0 || at <= 0x48 || refused == EvidenceRefused::Signature { what: "report" }, "{at:#x}");
    }
}

#[test]
fn reports_of_every_family_are_accepted() {
    for family in ["Milan", "Genoa", "Turin"] {
        let chip = Chip::new(family);
        let claims = chip.report(|_| ()).verify(NOW, &NINES, &chip.roots()).unwrap();
        assert_eq!((claims.family.as_str(), claims.tcb["microcode"], claims.tcb["snp"]), (family, 219, 24));
        assert_eq!(claims.tcb.get("fmc"), (family == "Turin").then_some(&6));
        // Reports of version 2 do not name the processor.
        let old = chip.report(|report| report[0] = 2);
        assert!(old.verify(NOW, &NINES, &chip.roots()).is_ok());
        let new = chip.report(|report| report[0] = 6).verify(NOW, &NINES, &chip.roots()).unwrap();
        assert_eq!((new.code, new.tcb), (claims.code, claims.tcb));
    }
}

/// Valid signatures over contents that contradict the certificate or the policy.
#[test]
fn contradictory_reports_are_refused() {
    let chip = Chip::new("Milan");
    let differs = |what| EvidenceRefused::CertificateDiffers { what };
    let rows: [(&str, usize, u8, EvidenceRefused); 11] = [
        ("bootloader", 0x180, 3, differs("bootloader")),
        ("microcode", 0x187, 220, differs("microcode")),
        ("chip", 0x1a0, 8, differs("chip")),
        ("processor", 0x189, 0x11, differs("product")),
        ("version", 0, 7, EvidenceRefused::Version { found: 7 }),
        ("masked key", 0x48, 2, EvidenceRefused::SigningKey { found: "no key, because the host masks it" }),
        ("provider's key", 0x48, 4, EvidenceRefused::SigningKey { found: "the cloud provider's key (VLEK)" }),
        ("key 2", 0x48, 8, EvidenceRefused::SigningKey { found: "the chip-secret VCEK" }),
        ("no key", 0x48, 28, EvidenceRefused::SigningKey { found: "no key" }),
        ("algorithm", 0x34, 2, EvidenceRefused::Malformed { what: "SEV-SNP report" }),
        ("report data", 0x50, 8, EvidenceRefused::ReportDataDiffers),
    ];
    for (name, at, value, expected) in rows {
        let evidence = chip.report(|report| report[at] = value);
        assert_eq!(evidence.verify(NOW, &NINES, &chip.roots()), Err(expected), "{name}");
    }
    let threads = chip.report(|report| (report[10], report[0x40]) = (2, 1));
    assert_eq!(threads.verify(NOW, &NINES, &chip.roots()), Err(EvidenceRefused::SharedCore));
}

/// A host can return to a committed version, and an older one may have launched the guest.
#[test]
fn the_lowest_version_of_a_component_counts() {
    let chip = Chip::new("Milan");
    for at in [0x1e7, 0x1f7] {
        let claims = chip.report(|report| report[at] = 200).verify(NOW, &NINES, &chip.roots()).unwrap();
        assert_eq!(claims.tcb["microcode"], 200);
    }
}

#[test]
fn chains_under_other_roots_are_refused() {
    let (chip, other) = (Chip::new("Milan"), Chip::new("Milan"));
    let evidence = chip.report(|_| ());
    for roots in [other.roots(), production()] {
        assert_eq!(evidence.verify(NOW, &NINES, &roots), Err(EvidenceRefused::UnknownRoot { vendor: "AMD" }));
    }
    let venice = chip.report(|report| report[0x188..0x18a].copy_from_slice(&[0x1a, 0x50]));
    let refused = EvidenceRefused::UnknownProcessor { family: 0x1a, model: 0x50 };
    assert_eq!(venice.verify(NOW, &NINES, &production()), Err(refused));
    // A trusted root that did not issue the chain.
    let mut mixed = evidence.clone();
    mixed.endorsements[2] = other.certificates[2].clone();
    let refused = EvidenceRefused::Signature { what: "certificate of AMD's signing key (ASK)" };
    assert_eq!(mixed.verify(NOW, &NINES, &other.roots()), Err(refused));
    mixed.endorsements.pop();
    let refused = EvidenceRefused::Endorsements { platform: Platform::SevSnp, found: 2, required: 3 };
    assert_eq!(mixed.verify(NOW, &NINES, &other.roots()), Err(refused));
}

#[test]
fn truncated_longer_and_mislabelled_reports_are_refused() {
    let chip = Chip::new("Milan");
    let evidence = chip.report(|_| ());
    let verify = |report: &[u8], platform| {
        Evidence { report: report.to_vec(), platform, ..evidence.clone() }.verify(NOW, &NINES, &chip.roots())
    };
    let report = &evidence.report;
    for end in 4..report.len() {
        let refused = verify(&report[..end], Platform::SevSnp);
        assert_eq!(refused, Err(EvidenceRefused::Malformed { what: "SEV-SNP report" }), "{end}");
    }
    assert!(verify(&[&report[..], &[0]].concat(), Platform::SevSnp).is_err());
    for stated in [Platform::Software, Platform::Tdx, Platform::Sgx] {
        let refused = EvidenceRefused::OtherPlatform { stated, found: Some(Platform::SevSnp) };
        assert_eq!(verify(report, stated), Err(refused));
    }
    let large = verify(&[3; 20_000], Platform::SevSnp);
    assert_eq!(large, Err(EvidenceRefused::TooLarge { what: "report", size: 20_000, size_max: 16 << 10 }));
}
