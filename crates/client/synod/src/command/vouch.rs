//! `synod node vouch`: an organisation certifies the key of a software platform, with its CA's key or through a request.

use std::path::{Path, PathBuf};

use synod_client::now;
use synod_crypto::chain::verify_code_signer;
use synod_crypto::issue::{NewLeaf, Usage};
use synod_crypto::x509::Validity;
use synod_crypto::{Certificate, VerifyingKey, pem};
use synod_daemon::platform::{self, VOUCHED_DAYS};

use super::identity::CSR_LABEL;
use crate::authority::Authority;
use crate::cli::NodeVouchArgs;
use crate::failure::Failure;
use crate::overwrite::{is_vacant, replace_older};

/// Issues, requests or installs the certificate of the platform's key.
///
/// # Errors
/// If a file is not readable or writable, or nodes would refuse the certificate.
pub fn vouch(args: &NodeVouchArgs) -> Result<(), Failure> {
    // Everything that can fail on its own comes before a key is created.
    let authority = args.issuer.as_deref().map(Authority::open).transpose()?;
    let answer = args.certificate.as_deref().map(synod_files::chain).transpose()?;
    let needs_new_key = answer.is_none() && platform::lacks_platform_key(&args.dir)?;
    let key = if answer.is_some() { platform::public_key(&args.dir)? } else { platform::public_key_or_new(&args.dir)? };
    let dir = args.dir.display();
    if needs_new_key {
        eprintln!(
            "warning: there was no platform.key, so this created one, which cannot read the key of the node in {dir}"
        );
        eprintln!(
            "hint: copy the old platform.key to this machine and run this command again, or create a new key for the node: synod node renew --dir {dir}"
        );
    }
    let leaf = leaf(&key);
    let (name, chain) = match (&authority, answer) {
        (Some(authority), _) => (authority.name().to_owned(), authority.issue(&leaf)?),
        (None, Some(chain)) => (checked(&chain, &key)?, chain),
        (None, None) => return request(&args.dir, &leaf),
    };
    let path = install(&args.dir, chain)?;
    eprintln!("{name} vouches for the code on this machine: wrote {}", path.display());
    match (needs_new_key, is_vacant(&args.dir)) {
        (true, _) => {}
        (false, true) => eprintln!("hint: create a node: synod node init --dir {dir}"),
        (false, false) => eprintln!("hint: restart the nodes on this machine"),
    }
    Ok(())
}

/// Creates the platform of a new node, for which `authority` vouches.
///
/// # Errors
/// If a file is not writable, or the authority cannot sign.
pub fn issue(node: &Path, authority: &Authority) -> Result<(), Failure> {
    install(node, authority.issue(&leaf(&platform::public_key_or_new(node)?))?).map(drop)
}

fn leaf(key: &VerifyingKey) -> NewLeaf<'_> {
    NewLeaf { name: "platform", key, usage: Usage::Platform, validity: Validity::days(now(), VOUCHED_DAYS) }
}

fn install(node: &Path, mut chain: Vec<Certificate>) -> Result<PathBuf, Failure> {
    // Verifiers have the root, or an authority below it.
    chain.retain(|certificate| !certificate.names_issuer(certificate) || !certificate.is_authority());
    Ok(platform::write_certificates(node, &chain)?)
}

fn request(node: &Path, leaf: &NewLeaf<'_>) -> Result<(), Failure> {
    let request = platform::signing_request(node, leaf)?;
    let path = platform::key_file(node)?.with_extension("csr");
    let is_request = |old: &[u8]| pem::decode(CSR_LABEL, &String::from_utf8_lossy(old)).is_some();
    replace_older(&path, pem::encode(CSR_LABEL, &request).as_bytes(), "a certificate signing request", is_request)?;
    eprintln!("wrote the certificate signing request {}", path.display());
    eprintln!(
        "hint: let your CA issue it with the extended key usage codeSigning alone. Put the certificate and its issuers into one file, \
         and run: synod node vouch --dir {} --certificate FILE",
        node.display()
    );
    Ok(())
}

/// Checks a CA's answer as nodes will. Returns the name of the CA.
fn checked(chain: &[Certificate], key: &VerifyingKey) -> Result<String, Failure> {
    if chain[0].spki_der() != key.to_spki_der() {
        let hint = "use the CA's answer to the request of this machine, platform.csr";
        return Err(Failure::new("the certificate is for another key than platform.key", hint));
    }
    let [_, .., top] = chain else {
        let hint = "append the certificates of its issuers, up to the one that your organisation has registered";
        return Err(Failure::new("the file has no certificate of a CA", hint));
    };
    let presented: Vec<_> = chain.iter().map(|certificate| certificate.der().to_vec()).collect();
    verify_code_signer(top.der(), &presented, now(), None).map_err(|refused| {
        let hint = "ask for a valid certificate with the extended key usage codeSigning, and without clientAuth";
        Failure::new(format!("nodes would refuse the certificate: {refused}"), hint)
    })?;
    Ok(chain[1].common_name().unwrap_or("the authority").to_owned())
}
