//! `synod identity new|renew|show`: certificates and keys of actors.

use serde_json::json;
use synod_client::pkcs11::{self, Uri};
use synod_client::{IdentityFiles, now};
use synod_crypto::issue::{NewLeaf, Usage};
use synod_crypto::x509::{
    RenewalRefused, Validity, actor_certificate, auditor_certificate, der_signature, organisation_certificate,
    renewed_certificate,
};
use synod_crypto::{AUDITOR_CERTIFICATE_TAG, ActorKey, Certificate, pem};
use synod_daemon::admission::Proposal;
use synod_daemon::file::{Access, keep_old, write, write_new};
use synod_governance::bounded::Name;
use synod_governance::entries::CertificateDer;
use synod_governance::{Action, ReplaceActor};

use super::share;
use crate::authority::{self, Authority};
use crate::cli::{IdentityCommand, IdentityNewArgs, IdentityRenewArgs, IdentityShowArgs};
use crate::failure::{Failure, Hint};
use crate::founding::share_keys;
use crate::output;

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
    let public = if args.csr { files.key.with_extension("csr") } else { files.certificate.clone() };
    let share_key = args.ca.then(|| files.key.with_extension("share.key"));
    // Before a key is created in an HSM.
    let mut written = [&files.key, &files.certificate, &public].into_iter().chain(&share_key);
    if let Some(file) = written.find(|file| file.exists()) {
        return Err(Failure::new(format!("cannot write {}: it exists", file.display()), "choose another --out"));
    }
    let authority = args.issuer.as_deref().map(Authority::open).transpose()?;
    let device = args.hsm.as_deref().map(|uri| Uri::parse(uri)?.create(pkcs11::Usage::Sign)).transpose()?;
    // Only such an identity can become an auditor.
    let is_plain = authority.is_none() && !args.csr && !args.ca && device.is_none();
    let key = if is_plain { ActorKey::generate_hybrid() } else { ActorKey::generate() };
    // Certificates without an issuer are registered with the network, so renewing one needs a vote.
    let days = args.days.unwrap_or(if authority.is_some() { LEAF_DAYS } else { VALID_DAYS });
    let usage = if args.monitor {
        Usage::Monitor
    } else if args.gateway {
        Usage::Gateway
    } else {
        Usage::Actor
    };
    let leaf = NewLeaf {
        name: &args.name,
        key: device.as_ref().map_or(key.verifying_key(), |pair| &pair.public),
        usage,
        validity: Validity::days(now(), days),
    };
    let write_both = |text: String| {
        let secret = args.hsm.as_ref().map_or_else(|| key.expose_pem(), |uri| format!("{uri}\n").into());
        write_new(&files.key, secret.as_bytes(), Access::Secret)?;
        write_new(&public, text.as_bytes(), Access::Public)
    };
    if args.csr {
        let sign = |message: &[u8]| match &device {
            Some(pair) => pair.sign(message),
            None => Ok(der_signature(&key.sign(message).0)),
        };
        write_both(pem::encode(CSR_LABEL, &leaf.request(sign)?))?;
        let (request, answer) = (public.display(), files.certificate.display());
        eprintln!(
            "hint: send {request} to your CA; save its certificate, followed by its issuers up to your actor, as {answer}"
        );
        return output::json_or_text(json, &json!({"request": public}), || format!("{request}\n"));
    }
    let chain = match &authority {
        Some(authority) => authority.issue(&leaf)?,
        None if args.ca => vec![organisation_certificate(&key, &args.name, leaf.validity)],
        None => vec![actor_certificate(&key, &args.name, leaf.validity)],
    };
    let mut text: String = chain.iter().map(Certificate::to_pem).collect();
    if let Some(file) = &share_key {
        text += &share_keys::pem_block(&share::create(file)?);
        eprintln!(
            "hint: keep {} and {} in a safe: a founding registers that share key, and a recovery needs both",
            files.key.display(),
            file.display()
        );
    }
    write_both(text + &auditor_block(&key, &args.name, leaf.validity))?;
    print(&chain, json)
}

/// The PEM block that lets members grant this identity the keys of a network with hybrid keys. Empty without a decryption key.
fn auditor_block(key: &ActorKey, name: &str, validity: Validity) -> String {
    let certificate = auditor_certificate(key, name, validity);
    certificate.map(|certificate| pem::encode(AUDITOR_CERTIFICATE_TAG, certificate.der())).unwrap_or_default()
}

fn renew(args: &IdentityRenewArgs, json: bool) -> Result<(), Failure> {
    let hint = "renew it with the tool that created it, for the same key and subject";
    let IdentityFiles { certificate: path, key: key_file } = authority::files_of(&args.path);
    let old = synod_files::chain(&path)?.swap_remove(0);
    let key: ActorKey = synod_files::p256_key(&key_file).hint(hint)?;
    if old.spki_der() != key.verifying_key().to_spki_der() {
        return Err(Failure::new(format!("the key {} does not match its certificate", key_file.display()), hint));
    }
    if synod_files::private_key(&path).is_ok() {
        return Err(Failure::new(
            format!("{} also contains the key", path.display()),
            "keep the certificate in a file of its own",
        ));
    }
    let validity = Validity::days(now(), args.days);
    let new = renewed_certificate(&key, &old, validity).map_err(|refused| {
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

    let share_key = share_keys::in_certificate_file(&path)?;
    let kept = keep_old(&path, Access::Public)?;
    let mut text = new.to_pem() + &auditor_block(&key, new.common_name().unwrap_or_default(), validity);
    text.extend(share_key.as_ref().map(share_keys::pem_block));
    write(&path, text.as_bytes(), Access::Public)?;
    if json {
        let valid_until = new.valid_until().seconds();
        return output::json(&json!({"certificate": path, "valid_until": valid_until, "proposal": proposal}));
    }
    output::text(&proposal)?;
    let days = output::days(args.days.into());
    eprintln!("{} is valid for {days}; the previous certificate is in {}", path.display(), kept.display());
    eprintln!("hint: submit the printed proposal, and ask members to accept it: synod proposal submit FILE");
    Ok(())
}

fn show(args: &IdentityShowArgs, json: bool) -> Result<(), Failure> {
    let path = if args.path.exists() { args.path.clone() } else { IdentityFiles::of(&args.path).certificate };
    print(&synod_files::certificates(&path)?, json)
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

/// The PEM label of a certificate signing request (RFC 7468, section 7).
pub const CSR_LABEL: &str = "CERTIFICATE REQUEST";

/// The validity of leaves in days: a year, because the organisation can issue the next one without a vote.
pub const LEAF_DAYS: u32 = 365;

/// The validity of certificates of a sandbox's actors and of `synod identity new`, in days: ten years.
pub const VALID_DAYS: u32 = 3_650;
