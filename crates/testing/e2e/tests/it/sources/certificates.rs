//! Client certificates that cannot work, expire, or are refused.

use std::fs;
use std::time::{Duration, SystemTime};

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair};
use synod_e2e::{Finished, wait_until};

use super::alone;
use super::server::{Flaw, Server, ok};
use super::world::World;

/// Runs `synod source credential` with a new certificate. Returns that too.
fn credential(world: &World, origin: &str, change: impl FnOnce(&mut CertificateParams)) -> (Finished, String) {
    let mut params = CertificateParams::new(["port".to_owned()]).unwrap();
    change(&mut params);
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap().pem();
    let files = tempfile::tempdir().unwrap();
    fs::write(files.path().join("client.crt"), &certificate).unwrap();
    fs::write(files.path().join("client.key"), key.serialize_pem()).unwrap();
    let folder = files.path().display();
    let command =
        format!("cd {folder} && synod source credential --origin {origin} --certificate client.crt client.key");
    (world.sandbox.shell(&command), certificate)
}

#[test]
fn an_unusable_one_is_refused_before_the_vote() {
    let server = Server::of(Flaw::None, "");
    let origin = &server.origin;
    let world = alone();
    let (run, expired) = credential(&world, origin, |params| params.not_after = rcgen::date_time_ymd(2020, 1, 1));
    assert!(run.status == 1 && run.stdout.is_empty() && run.stderr.contains("has expired"), "{}", run.stderr);

    let (run, _) = credential(&world, origin, |params| {
        params.not_before = rcgen::date_time_ymd(3000, 1, 1);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let said = run.succeeded().stderr;
    assert!(["not valid yet", "lacks clientAuth", "valid until 4096"].iter().all(|part| said.contains(part)), "{said}");

    // An earlier run of the command, or an earlier release, may have printed such a line.
    let files = tempfile::tempdir().unwrap();
    let file = files.path().join("source.toml");
    for (certificate, reason) in [(&*expired, "has expired"), (include_str!("version-1.crt"), "version 3")] {
        let purpose = format!("{{ certificate = [{certificate:?}] }}");
        let line = format!("credential.certificate = {{ origin = '{origin}', purpose = {purpose}, encrypted = '00' }}");
        fs::write(&file, format!("[[action]]\n{}", world.approval("s", &server, &line))).unwrap();
        let command = format!("synod proposal submit {} --identity $SYNOD_DIR/members/member-1", file.display());
        let tried = world.sandbox.shell(&command);
        assert!(tried.status == 1 && tried.stderr.contains(reason), "{reason}: {}", tried.stderr);
    }
}

#[test]
fn operators_learn_of_an_expiry_and_of_a_refusal() {
    let accepted = rcgen::generate_simple_self_signed(["other".into()]).unwrap();
    let server = Server::reading(Some(accepted.cert.der()), |_, tls| ok(tls, ""));
    let world = alone();
    let expiry = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(86_400);
    let (run, _) =
        credential(&world, &server.origin, |params| params.not_after = rcgen::date_time_ymd(1970, 1, 1) + expiry);
    world.decide(&[world.approval("carrier", &server, &run.succeeded().stdout)]);
    assert_eq!(world.get("carrier", "/v1/", ""), "Interrupted 0");

    for parts in [["expires soon", "carrier"], ["has sent no response", "received fatal alert"]] {
        let is_wanted = |line: &str| parts.iter().all(|part| line.contains(part));
        wait_until(parts[0], || world.sandbox.nodes[0].log().lines().any(is_wanted).then_some(()));
    }
    let metrics = world.sandbox.client(0).get("/node/metrics").unwrap().text();
    assert!(metrics.contains(&format!("synod_source_certificate_expiry_timestamp_seconds {}", expiry.as_secs())));
}
