use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CrlDistributionPoint,
    CrlIssuingDistributionPoint, CrlScope, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, NameConstraints, PKCS_ECDSA_P384_SHA384,
    RevokedCertParams, SanType, SerialNumber, date_time_ymd,
};
use synod_types::{Digest, Time};

use super::*;
use crate::crl::RevocationList;

/// 2026-06-01.
const NOW: Time = Time(1_780_272_000_000_000);

struct Made {
    params: CertificateParams,
    key: KeyPair,
    der: Vec<u8>,
}

impl Made {
    fn issuer(&self) -> Issuer<'_, &KeyPair> {
        Issuer::from_params(&self.params, &self.key)
    }

    fn spki_digest(&self) -> Digest {
        crate::Certificate::from_der(self.der.clone()).unwrap().spki_digest()
    }
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = date_time_ymd(2026, 1, 1);
    params.not_after = date_time_ymd(2027, 1, 1);
    params.serial_number = Some(SerialNumber::from(name.bytes().map(u64::from).sum::<u64>()));
    params
}

fn ca(name: &str, path_max: u8) -> CertificateParams {
    let mut params = params(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(path_max));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn leaf(name: &str) -> CertificateParams {
    let mut params = params(name);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

fn root(params: CertificateParams) -> Made {
    let key = KeyPair::generate().unwrap();
    let der = params.self_signed(&key).unwrap().der().to_vec();
    Made { params, key, der }
}

fn under(issuer: &Made, params: CertificateParams) -> Made {
    let key = KeyPair::generate().unwrap();
    let der = params.signed_by(&key, &issuer.issuer()).unwrap().der().to_vec();
    Made { params, key, der }
}

fn check_crl(anchor: &[u8], der: &[u8], at: Time) -> Result<u64, ChainRefused> {
    let list = RevocationList::from_der(der)?;
    list.check(anchor, at, Algorithms::All).map(|()| list.number)
}

fn crl(issuer: &Made, number: u64, revoked: &[&Made]) -> Vec<u8> {
    crl_published_at(None, issuer, number, revoked)
}

fn crl_published_at(
    place: Option<CrlIssuingDistributionPoint>,
    issuer: &Made,
    number: u64,
    revoked: &[&Made],
) -> Vec<u8> {
    let revoked = revoked.iter().map(|made| RevokedCertParams {
        serial_number: made.params.serial_number.clone().unwrap(),
        revocation_time: date_time_ymd(2026, 2, 1),
        reason_code: None,
        invalidity_date: None,
    });
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2026, 2, 1),
        next_update: date_time_ymd(2026, 3, 1),
        crl_number: SerialNumber::from(number),
        issuing_distribution_point: place,
        revoked_certs: revoked.collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(&issuer.issuer()).unwrap().der().to_vec()
}

/// An organisation's root, its intermediate (the actor), a department's sub-CA, and a leaf of that.
fn house() -> [Made; 4] {
    let top = root(ca("top", 3));
    let actor = under(&top, ca("actor", 1));
    let department = under(&actor, ca("department", 0));
    let mut params = leaf("leaf");
    params.distinguished_name.push(DnType::OrganizationalUnitName, "Treasury");
    params.subject_alt_names = vec![
        SanType::DnsName("gov.example.org".try_into().unwrap()),
        SanType::URI("spiffe://example.org/gov".try_into().unwrap()),
        SanType::Rfc822Name("gov@example.org".try_into().unwrap()),
    ];
    // Certificate policies (RFC 5280, section 4.2.1.4): SEQUENCE { SEQUENCE { 1.3.6.1.4.1.99999.1 } }.
    let policy = vec![0x30, 0x0d, 0x30, 0x0b, 0x06, 0x09, 0x2b, 6, 1, 4, 1, 0x86, 0x8d, 0x1f, 1];
    params.custom_extensions = vec![CustomExtension::from_oid_content(&[2, 5, 29, 32], policy)];
    let end = under(&department, params);
    [top, actor, department, end]
}

fn check(anchor: &Made, presented: &[&Made]) -> Result<Leaf, ChainRefused> {
    check_at(anchor, presented, NOW, None)
}

fn check_at(anchor: &Made, presented: &[&Made], at: Time, crl: Option<&[u8]>) -> Result<Leaf, ChainRefused> {
    let presented: Vec<_> = presented.iter().map(|made| made.der.clone()).collect();
    verify(&anchor.der, &presented, at, crl)
}

#[test]
fn leaves_under_an_intermediate_are_accepted() {
    let [top, actor, department, end] = house();
    let found = check(&actor, &[&end, &department, &actor]).unwrap();
    assert_eq!(found.names, ["dns:gov.example.org", "uri:spiffe://example.org/gov", "email:gov@example.org"]);
    assert_eq!((found.units, found.policies), (vec!["Treasury".to_owned()], vec!["1.3.6.1.4.1.99999.1".to_owned()]));
    assert_eq!(found.sub_cas, [department.spki_digest()]);
    assert_eq!(found.valid_until.seconds(), 1_798_761_600);
    assert_eq!(check(&actor, &[&end, &actor, &department]).map(|leaf| leaf.names.len()), Ok(3), "in any order");
    let from_the_top = check(&top, &[&end, &department, &actor]).unwrap();
    assert_eq!(from_the_top.sub_cas.len(), 2);
    for anchor in [&top, &actor] {
        assert_eq!(check_anchor(&anchor.der, NOW), Ok(()));
    }
}

#[test]
fn leaves_of_other_cas_are_refused() {
    let [top, actor, department, end] = house();
    let sibling = under(&top, ca("sibling", 1));
    let siblings = under(&sibling, leaf("leaf"));
    assert_eq!(check(&actor, &[&siblings, &sibling, &top]), Err(ChainRefused::OtherAuthority));
    // Same names, but other keys: a matching name proves nothing.
    let namesake = root(ca("actor", 1));
    let theirs = under(&namesake, leaf("leaf"));
    assert_eq!(check(&actor, &[&theirs, &namesake]), Err(ChainRefused::Signature));
    assert_eq!(check(&actor, &[&end]), Err(ChainRefused::OtherAuthority), "the department's certificate is missing");
    assert_eq!(check(&end, &[&siblings]), Err(ChainRefused::OtherAuthority), "a leaf issues nothing");
    assert_eq!(check(&actor, &[]), Err(ChainRefused::Empty));
    let garbage = verify(&actor.der, &[b"garbage".to_vec()], NOW, None);
    assert_eq!(garbage, Err(ChainRefused::Malformed { what: "certificate" }));
    assert_eq!(
        check(&actor, &[&department, &actor]).map(|_| ()),
        Err(ChainRefused::Usage { whose: "the leaf's", usage: "digital signatures" })
    );
}

#[test]
fn signature_paths_are_found_despite_other_errors() {
    let [top, actor, department, end] = house();
    let leads = |anchor: &Made, presented: &[&Made]| {
        let presented: Vec<_> = presented.iter().map(|made| made.der.clone()).collect();
        leads_to(&anchor.der, &presented, Algorithms::All)
    };
    assert!(leads(&actor, &[&actor]) && leads(&actor, &[&end, &department]));
    assert!(leads(&top, &[&end, &top, &actor, &department]), "in any order");
    let mut expired = leaf("expired");
    expired.not_after = date_time_ymd(2026, 5, 1);
    expired.key_usages = Vec::new();
    assert!(leads(&actor, &[&under(&department, expired), &department]));
    assert!(leads(&end, &[&under(&end, leaf("below a leaf"))]), "also under what may not issue any");

    assert!(!leads(&actor, &[]) && !leads(&actor, &[&top]) && !leads(&actor, &[&end]));
    let (namesake, unrelated) = (root(ca("actor", 1)), root(leaf("unrelated")));
    assert!(!leads(&actor, &[&under(&namesake, leaf("leaf")), &namesake]));
    assert!(!leads(&actor, &[&unrelated, &end, &department, &actor]), "later certificates do not belong to its chain");
    assert!(!leads_to(&actor.der, &[b"garbage".to_vec()], Algorithms::All));
    assert!(leads_to(&actor.der, &[end.der, b"garbage".to_vec(), department.der], Algorithms::All));
}

#[test]
fn expired_certificates_are_refused_anywhere_in_the_chain() {
    let [_, actor, department, end] = house();
    let at = |seconds: u64| check_at(&actor, &[&end, &department], Time(seconds * 1_000_000), None).map(|_| ());
    assert_eq!(at(1_798_761_600), Ok(()));
    assert_eq!(at(1_798_761_601), Err(ChainRefused::Expired { whose: "the actor's" }));
    assert_eq!(at(1_700_000_000), Err(ChainRefused::NotValidYet { whose: "the actor's" }));
    let mut early = leaf("early");
    early.not_after = date_time_ymd(2026, 5, 1);
    let early = under(&actor, early);
    assert_eq!(check(&actor, &[&early]), Err(ChainRefused::Expired { whose: "the leaf's" }));
    let mut late = leaf("late");
    late.not_before = date_time_ymd(2026, 7, 1);
    let late = under(&actor, late);
    assert_eq!(check(&actor, &[&late]), Err(ChainRefused::NotValidYet { whose: "the leaf's" }));
    let mut short = ca("short", 0);
    short.not_after = date_time_ymd(2026, 5, 1);
    let short = under(&actor, short);
    let below = under(&short, leaf("below"));
    assert_eq!(check(&actor, &[&below, &short]), Err(ChainRefused::Expired { whose: "the leaf's" }));
    let mut soon = ca("soon", 0);
    soon.not_after = date_time_ymd(2026, 7, 1);
    let soon = under(&actor, soon);
    let found = check(&actor, &[&under(&soon, leaf("below")), &soon]).unwrap();
    assert_eq!(found.valid_until.seconds(), 1_782_864_000, "a chain is valid as long as all of it is");
    assert_eq!(check_anchor(&early.der, NOW), Err(ChainRefused::Expired { whose: "the actor's" }));
}

#[test]
fn keys_for_other_uses_are_refused() {
    let [_, actor, ..] = house();
    let mut encrypts = leaf("encrypts");
    encrypts.key_usages = vec![KeyUsagePurpose::KeyEncipherment];
    let usage = |usage| Err(ChainRefused::Usage { whose: "the leaf's", usage });
    assert_eq!(check(&actor, &[&under(&actor, encrypts)]), usage("digital signatures"));
    let mut serves = leaf("serves");
    serves.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    assert_eq!(check(&actor, &[&under(&actor, serves)]), usage("authenticating a client"));
    let mut anything = leaf("anything");
    (anything.key_usages, anything.extended_key_usages) = (vec![], vec![]);
    assert!(check(&actor, &[&under(&actor, anything)]).is_ok(), "usages that are not restricted");
    let mut issues = ca("issues", 0);
    issues.key_usages.push(KeyUsagePurpose::DigitalSignature);
    assert_eq!(check(&actor, &[&under(&actor, issues)]), usage("end entities: it is a CA"));
}

#[test]
fn constraints_of_cas_are_enforced() {
    let flat = root(ca("flat", 0));
    let below = under(&flat, ca("below", 0));
    let end = under(&below, leaf("end"));
    assert_eq!(check(&flat, &[&end, &below]), Err(ChainRefused::Constraint { what: "path length" }));
    let mut bounded = ca("bounded", 0);
    let permitted_subtrees = vec![GeneralSubtree::DnsName("example.org".into())];
    bounded.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: vec![] });
    let bounded = root(bounded);
    for (name, allowed) in [("gov.example.org", true), ("gov.example.net", false)] {
        let mut params = leaf("named");
        params.subject_alt_names = vec![SanType::DnsName(name.try_into().unwrap())];
        let found = check(&bounded, &[&under(&bounded, params)]);
        assert_eq!(found.is_ok(), allowed, "{name}");
        assert!(allowed || found == Err(ChainRefused::Constraint { what: "names" }));
    }
}

#[test]
fn an_anchor_may_be_its_own_leaf_if_it_may_sign() {
    let own = root(leaf("own"));
    assert!(check(&own, &[&own]).is_ok());
    assert_eq!(check_anchor(&own.der, NOW), Ok(()));
    let mut serves = leaf("serves");
    serves.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let serves = root(serves);
    assert!(matches!(check(&serves, &[&serves]), Err(ChainRefused::Usage { .. })));
    assert!(matches!(check_anchor(&serves.der, NOW), Err(ChainRefused::Usage { .. })));
    let [_, actor, ..] = house();
    assert!(matches!(check(&actor, &[&actor]), Err(ChainRefused::Usage { .. })), "a CA that may only issue");
}

#[test]
fn keys_that_sign_no_statements_may_issue_certificates() {
    let with_key = |params: CertificateParams| {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).unwrap();
        let der = params.self_signed(&key).unwrap().der().to_vec();
        Made { params, key, der }
    };
    let (authority, own) = (with_key(ca("authority", 1)), with_key(leaf("own")));
    assert!(check(&authority, &[&under(&authority, leaf("leaf"))]).is_ok());
    assert_eq!(check_anchor(&authority.der, NOW), Ok(()));
    assert_eq!(check(&own, &[&own]), Err(ChainRefused::KeyKind));
    assert_eq!(check_anchor(&own.der, NOW), Err(ChainRefused::KeyKind));
}

/// Another certificate for an existing key.
fn renewed(holder: &Made, (from, until): (i32, i32), change: impl FnOnce(&mut CertificateParams)) -> Vec<u8> {
    let mut params = holder.params.clone();
    params.serial_number = Some(SerialNumber::from(99));
    (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(until, 1, 1));
    change(&mut params);
    params.self_signed(&holder.key).unwrap().der().to_vec()
}

#[test]
fn renewed_certificates_are_equivalent_to_registered_ones() {
    let own = root(leaf("own"));
    let found = verify(&own.der, &[renewed(&own, (2026, 2030), |_| ())], NOW, None).unwrap();
    assert_eq!(found.valid_until.seconds(), 1_798_761_600, "no longer than the registered one");
    let old = verify(&own.der, &[renewed(&own, (2025, 2026), |_| ())], NOW, None);
    assert_eq!(old, Err(ChainRefused::Expired { whose: "the leaf's" }));
    let encrypts = renewed(&own, (2026, 2030), |params| params.key_usages = vec![KeyUsagePurpose::KeyEncipherment]);
    assert!(matches!(verify(&own.der, &[encrypts], NOW, None), Err(ChainRefused::Usage { .. })));
    let namesake = root(leaf("own"));
    assert!(check(&own, &[&namesake]).is_err(), "another key");
}

#[test]
fn expired_anchors_need_a_renewed_certificate() {
    let [_, actor, department, end] = house();
    let late = Time(1_800_000_000_000_000);
    let own = root(leaf("own"));
    let fresh = renewed(&own, (2027, 2030), |_| ());
    let expired = Err(ChainRefused::Expired { whose: "the actor's" });
    assert_eq!(verify(&own.der, std::slice::from_ref(&fresh), late, None), expired);
    assert_eq!(verify_renewed(&own.der, std::slice::from_ref(&own.der), late, None), expired);
    assert_eq!(verify_renewed(&own.der, &[fresh], late, None).unwrap().valid_until.seconds(), 1_893_456_000);

    // A CA: a leaf that is still valid, and the renewed certificate above it.
    let mut params = leaf("lasting");
    params.not_after = date_time_ymd(2031, 1, 1);
    let lasting = under(&actor, params.clone());
    let fresh = renewed(&actor, (2027, 2030), |_| ());
    let chain = |leaf: &Made, above: &[&[u8]]| {
        std::iter::once(leaf.der.clone()).chain(above.iter().map(|der| der.to_vec())).collect::<Vec<_>>()
    };
    assert_eq!(verify_renewed(&actor.der, &chain(&lasting, &[&actor.der]), late, None), expired);
    assert!(verify_renewed(&actor.der, &chain(&lasting, &[&fresh]), late, None).is_ok());
    let old_leaf = verify_renewed(&actor.der, &chain(&end, &[&department.der, &fresh]), late, None);
    assert_eq!(old_leaf, Err(ChainRefused::Expired { whose: "the leaf's" }));
    let list = crl(&actor, 1, &[&lasting]);
    let revoked = verify_renewed(&actor.der, &chain(&lasting, &[&fresh]), late, Some(&list));
    assert_eq!(revoked, Err(ChainRefused::Revoked));

    // The renewed certificate allows a longer path than the registered one. This has no effect.
    let flat = root(ca("flat", 0));
    let mut params = ca("below", 0);
    params.not_after = date_time_ymd(2031, 1, 1);
    let below = under(&flat, params);
    let mut params = leaf("deep");
    params.not_after = date_time_ymd(2031, 1, 1);
    let deep = under(&below, params);
    let longer = renewed(&flat, (2027, 2030), |params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    let found = verify_renewed(&flat.der, &chain(&deep, &[&below.der, &longer]), late, None);
    assert_eq!(found, Err(ChainRefused::Constraint { what: "path length" }));
}

#[test]
fn revocations_outlive_the_list() {
    let [_, actor, department, end] = house();
    let direct = under(&actor, leaf("direct"));
    let other = under(&actor, leaf("other"));
    let list = crl(&actor, 7, &[&direct]);
    assert_eq!(check_crl(&actor.der, &list, NOW), Ok(7));
    assert_eq!(check_at(&actor, &[&direct], NOW, Some(&list)), Err(ChainRefused::Revoked));
    assert!(check_at(&actor, &[&other], NOW, Some(&list)).is_ok());
    assert!(check_at(&actor, &[&end, &department], NOW, Some(&list)).is_ok());
    let list = crl(&actor, 8, &[&department]);
    assert_eq!(check_at(&actor, &[&end, &department], NOW, Some(&list)), Err(ChainRefused::Revoked));
}

#[test]
fn distribution_points_of_lists_are_ignored() {
    let [_, actor, ..] = house();
    let direct = under(&actor, leaf("direct"));
    let place = |scope| CrlIssuingDistributionPoint {
        distribution_point: CrlDistributionPoint { uris: vec!["ldap://directory.example/cn=actor".into()] },
        scope,
    };
    let list = crl_published_at(Some(place(None)), &actor, 1, &[&direct]);
    assert_eq!(check_crl(&actor.der, &list, NOW), Ok(1));
    assert_eq!(check_at(&actor, &[&direct], NOW, Some(&list)), Err(ChainRefused::Revoked));
    for scope in [CrlScope::UserCertsOnly, CrlScope::CaCertsOnly] {
        let list = crl_published_at(Some(place(Some(scope))), &actor, 1, &[&direct]);
        assert_eq!(check_crl(&actor.der, &list, NOW), Err(ChainRefused::PartialList));
    }
}

/// The CA has two certificates with one key: the registered one, and one between it and the leaf.
#[test]
fn renewing_a_ca_keeps_its_leaves_revoked() {
    let actor = root(ca("actor", 1));
    let direct = under(&actor, leaf("direct"));
    let mut params = ca("actor", 1);
    params.serial_number = Some(SerialNumber::from(99));
    let der = params.signed_by(&actor.key, &actor.issuer()).unwrap().der().to_vec();
    let presented = [direct.der.clone(), der];
    let list = crl(&actor, 1, &[&direct]);
    assert_eq!(verify(&actor.der, &presented, NOW, Some(&list)), Err(ChainRefused::Revoked));
}

#[test]
fn lists_cannot_revoke_the_actors_own_certificate() {
    let actor = root(ca("actor", 1));
    assert_eq!(check_crl(&actor.der, &crl(&actor, 1, &[&actor]), NOW), Err(ChainRefused::RevokesActor));
}

#[test]
fn lists_must_be_signed_by_the_actor() {
    let [top, actor, department, end] = house();
    assert_eq!(check_crl(&actor.der, &crl(&top, 1, &[]), NOW), Err(ChainRefused::OtherAuthority));
    assert_eq!(check_crl(&actor.der, &crl(&department, 1, &[]), NOW), Err(ChainRefused::OtherAuthority));
    let namesake = root(ca("actor", 1));
    assert_eq!(check_crl(&actor.der, &crl(&namesake, 1, &[]), NOW), Err(ChainRefused::Signature));
    let mut list = crl(&actor, 1, &[&end]);
    assert_eq!(
        check_crl(&actor.der, &list, Time(1_769_000_000_000_000)),
        Err(ChainRefused::NotValidYet { whose: "the list's" })
    );
    let malformed = ChainRefused::Malformed { what: "revocation list" };
    assert_eq!(check_crl(&actor.der, &list[..list.len() - 1], NOW), Err(malformed.clone()));
    assert_eq!(check_crl(&actor.der, b"", NOW), Err(malformed));
    let end = list.len() - 5;
    list[end] ^= 1;
    assert!(check_crl(&actor.der, &list, NOW).is_err());
}

#[test]
fn cas_may_use_other_curves() {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
    let params = ca("p384", 0);
    let der = params.self_signed(&key).unwrap().der().to_vec();
    let actor = Made { params, key, der };
    let end = under(&actor, leaf("end"));
    assert!(check(&actor, &[&end]).is_ok());
    assert_eq!(check_crl(&actor.der, &crl(&actor, 1, &[]), NOW), Ok(1));
}

/// With several issuers of one name, `webpki` verifies a signature for each path.
#[test]
fn chains_made_to_take_long_are_refused() {
    let [one, other, bank] = [root(ca("issuer", 3)), root(ca("issuer", 3)), root(ca("bank", 3))];
    let check = |chain: &[&Made]| check_cost(chain.iter().map(|made| made.der.as_slice()));
    assert_eq!(check(&[&one, &bank]), Ok(()));
    assert_eq!(check(&[&one, &other]), Err(ChainRefused::Costly));
    let presented = [root(leaf("leaf")).der, one.der, other.der];
    assert_eq!(verify(&bank.der, &presented, NOW, None), Err(ChainRefused::Costly));
}
