//! `synod identity new|renew|show`: certificates and keys of actors.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use rustls_pki_types::pem::PemObject;
use serde_json::json;
use synod_client::IdentityFiles;
use synod_client::pkcs11::{Uri, Usage};
use synod_crypto::x509::{
    RenewalRefused, Validity, actor_certificate, issued_actor_certificate, monitor_certificate,
    organisation_certificate, renewed_certificate,
};
use synod_crypto::{ActorKey, Certificate};
use synod_governance::bounded::Name;
use synod_governance::entries::CertificateDer;
use synod_governance::{Action, ReplaceActor};

use super::join::Proposal;
use crate::cli::{IdentityCommand, IdentityNewArgs, IdentityRenewArgs, IdentityShowArgs, NodeVouchArgs};
use crate::failure::{Failure, Hint, unreadable};
use crate::node_dir::{VALID_DAYS, now};
use crate::output;
use crate::platform;
use crate::sandbox::{Access, write};

/// Creates, renews or shows a certificate.
///
/// # Errors
/// If a file is not readable or writable.
pub fn identity(command: &IdentityCommand, json: bool) -> Result<(), Failure> {
    match command {
        IdentityCommand::New(args) => new(args, json),
        IdentityCommand::Renew(args) => renew(args, json),
        IdentityCommand::Show(args) => show(args, json),
    }
}

fn new(args: &IdentityNewArgs, json: bool) -> Result<(), Failure> {
    Name::new(args.name.clone()).hint("choose another name with --name")?;
    let files = IdentityFiles::of(&args.out);
    // Before a key is created in an HSM.
    if let Some(file) = [&files.key, &files.certificate].into_iter().find(|file| file.exists()) {
        return Err(Failure::new(format!("cannot write {}: it exists", file.display()), "choose another --out"));
    }
    let key = ActorKey::generate();
    // Certificates without an issuer are registered with the network, so renewing one needs a vote.
    let days = args.days.unwrap_or(if args.issuer.is_some() { LEAF_DAYS } else { VALID_DAYS });
    let validity = Validity::days(now(), days);
    let chain = match &args.issuer {
        Some(issuer) => {
            let (issuer, issuer_key, name) = authority(issuer)?;
            let public = match &args.hsm {
                Some(uri) => Uri::parse(uri)?.create(Usage::Sign)?.public,
                None => key.verifying_key().clone(),
            };
            let issue = if args.monitor { monitor_certificate } else { issued_actor_certificate };
            vec![issue((&issuer_key, &name), &public, &args.name, validity), issuer]
        }
        None if args.ca => vec![organisation_certificate(&key, &args.name, validity)],
        None => vec![actor_certificate(&key, &args.name, validity)],
    };
    let pem: String = chain.iter().map(Certificate::to_pem).collect();
    let key = args.hsm.as_ref().map_or_else(|| key.expose_pem(), |uri| format!("{uri}\n").into());
    write_new(&files.key, key.as_bytes(), 0o600)?;
    write_new(&files.certificate, pem.as_bytes(), 0o644)?;
    print(&chain, json)
}

fn renew(args: &IdentityRenewArgs, json: bool) -> Result<(), Failure> {
    let hint = "renew it with the tool that created it, for the same key and subject";
    let (old, key) = pair(&args.path, hint)?;
    let new = renewed_certificate(&key, &old, Validity::days(now(), args.days)).map_err(|refused| {
        let hint = match refused {
            RenewalRefused::Issued => {
                "let the authority issue a new one, such as with synod identity new --issuer; this needs no vote"
            }
            RenewalRefused::Foreign => hint,
        };
        Failure::new(refused, hint)
    })?;
    let replace =
        ReplaceActor { id: new.actor_id(), name: None, certificate: Some(CertificateDer::of(&new)), pins: None };
    let action = if args.participant { Action::ReplaceParticipant(replace) } else { Action::ReplaceMember(replace) };
    let note = format!("renew the certificate of {}", new.common_name().unwrap_or_default());
    let proposal = Proposal::text(note, action);

    let path = IdentityFiles::of(&args.path).certificate;
    write(&path.with_added_extension("old"), old.to_pem().as_bytes(), Access::Public)?;
    write(&path, new.to_pem().as_bytes(), Access::Public)?;
    if json {
        let valid_until = new.valid_until().seconds();
        return output::json(&json!({"certificate": path, "valid_until": valid_until, "proposal": proposal}));
    }
    output::text(&proposal)?;
    let days = output::days(args.days.into());
    eprintln!("{} is valid for {days}; the previous certificate is in {0}.old", path.display());
    eprintln!("hint: submit the printed proposal, and ask members to accept it: synod proposal submit FILE");
    Ok(())
}

/// Vouches for the code on this machine: issues a certificate for the platform's key.
///
/// # Errors
/// If a file is not readable or writable.
pub fn vouch(args: &NodeVouchArgs) -> Result<(), Failure> {
    let (_, key, name) = authority(&args.issuer)?;
    let needs_new_key = platform::lacks_platform_key(&args.dir)?;
    let path = platform::vouch(&args.dir, (&key, &name))?;
    eprintln!("{name} vouches for the code on this machine: wrote {}", path.display());
    let dir = args.dir.display();
    if needs_new_key {
        eprintln!(
            "warning: there was no platform.key, so this created one, which cannot read the key of the node in {dir}"
        );
        eprintln!(
            "hint: copy the old platform.key to this machine and run this command again, or create a new key for the node: synod node renew --dir {dir}"
        );
    } else if args.dir.exists() {
        eprintln!("hint: restart the nodes on this machine");
    } else {
        eprintln!("hint: create a node: synod node init --dir {dir}");
    }
    Ok(())
}

/// Reads the certificate, the key and the name of an authority.
fn authority(path: &Path) -> Result<(Certificate, ActorKey, String), Failure> {
    let hint =
        "use an authority created by synod identity new --ca; for your own authority, issue leaves with its tools";
    let (certificate, key) = pair(path, hint)?;
    if !certificate.is_authority() {
        return Err(Failure::new(format!("{} cannot issue certificates", path.display()), hint));
    }
    let name = certificate.common_name().ok_or_else(|| Failure::new("the authority has no name", hint))?.to_owned();
    Ok((certificate, key, name))
}

/// Reads the certificate PATH.crt and its key PATH.key.
fn pair(path: &Path, hint: &str) -> Result<(Certificate, ActorKey), Failure> {
    let IdentityFiles { certificate, key: file } = IdentityFiles::of(path);
    let certificate = certificates(&certificate)?.swap_remove(0);
    let key = std::fs::read_to_string(&file).map_err(unreadable(&file))?;
    let key = ActorKey::from_pem(&key).hint(hint)?;
    if certificate.spki_der() != key.verifying_key().to_spki_der() {
        return Err(Failure::new(format!("the key {} does not match its certificate", file.display()), hint));
    }
    Ok((certificate, key))
}

fn show(args: &IdentityShowArgs, json: bool) -> Result<(), Failure> {
    let path = if args.path.exists() { args.path.clone() } else { IdentityFiles::of(&args.path).certificate };
    print(&certificates(&path)?, json)
}

fn print(chain: &[Certificate], json: bool) -> Result<(), Failure> {
    let seconds = |certificate: &Certificate| certificate.valid_until().seconds();
    if json {
        let each = |certificate: &Certificate| {
            let id = certificate.actor_id().to_hex();
            json!({"id": id, "name": certificate.common_name(), "valid_until": seconds(certificate)})
        };
        return output::json(&json!({"certificates": chain.iter().map(each).collect::<Vec<_>>()}));
    }
    let validity = |certificate: &Certificate| match seconds(certificate).checked_sub(now().seconds()) {
        Some(left) => format!("valid for {}", output::days(left.div_ceil(86_400))),
        None => "expired".to_owned(),
    };
    let line = |certificate: &Certificate| {
        let name = certificate.common_name().unwrap_or_default();
        format!("{}  {name:?}, {}\n", certificate.actor_id(), validity(certificate))
    };
    output::text(&chain.iter().map(line).collect::<String>())
}

fn certificates(path: &Path) -> Result<Vec<Certificate>, Failure> {
    let hint = format!("use a certificate in PEM instead of {}", path.display());
    let text = std::fs::read(path).map_err(unreadable(path))?;
    let certificates: Vec<_> = rustls_pki_types::CertificateDer::pem_slice_iter(&text)
        .map(|der| Certificate::from_der(der.map_err(|error| Failure::new(error, hint.clone()))?.to_vec()).hint(&*hint))
        .collect::<Result<_, _>>()?;
    if certificates.is_empty() {
        return Err(Failure::new(format!("{} contains no certificate", path.display()), hint));
    }
    Ok(certificates)
}

/// Writes a new file. Never overwrites an existing key.
fn write_new(path: &Path, content: &[u8], mode: u32) -> Result<(), Failure> {
    let write = || OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?.write_all(content);
    write().map_err(|error| Failure::new(format!("cannot write {}: {error}", path.display()), "choose another --out"))
}

/// The validity of leaves in days: a year, because the organisation can issue the next one without a vote.
const LEAF_DAYS: u32 = 365;
