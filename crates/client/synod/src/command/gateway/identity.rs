//! The default identity of a gateway: the leaf that cannot vote, where `synod network apply` has issued one.

use std::path::{Path, PathBuf};

use synod_client::{IdentityFiles, NetworkFile};
use synod_crypto::chain::is_gateway;
use synod_files::SMALL_FILE_BYTES_MAX;

use crate::command::onboarding::{DESK, GATEWAY};
use crate::failure::{Failure, Hint};

/// The gateway's leaf beside `desk`, if this network file names `desk`. That identity need not be on the gateway's machine.
///
/// # Errors
/// If that leaf is unreadable, or can vote. To take `desk` instead would give the gateway a vote without the operator's knowledge.
pub(super) fn beside_desk(network_file: &Path, tls: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
    let Some(desk) = named_desk(network_file) else { return Ok(None) };
    let identity = desk.with_file_name(GATEWAY);
    let IdentityFiles { certificate, key } = IdentityFiles::of(&identity);
    // Earlier releases have issued no such leaf.
    if !certificate.is_symlink() && !certificate.exists() && !key.exists() {
        return Ok(None);
    }
    let chain = synod_files::chain(&certificate).hint(ISSUE_LEAF)?;
    if chain.first().is_some_and(|leaf| is_gateway(leaf.der())) {
        return Ok(Some(identity));
    }
    // Operators also give this name to the certificate of --tls.
    if tls.is_some_and(|tls| IdentityFiles::of(tls).certificate.canonicalize().ok() == certificate.canonicalize().ok())
    {
        return Ok(None);
    }
    Err(Failure::new(
        format!("{} was issued without --gateway, so its key can vote", certificate.display()),
        ISSUE_LEAF,
    ))
}

/// The certificate that the network file names, if it is `desk`. The caller loads that file next, and reports its errors.
fn named_desk(network_file: &Path) -> Option<PathBuf> {
    let file: NetworkFile = synod_files::json(network_file, SMALL_FILE_BYTES_MAX).ok()?;
    let named = network_file.parent()?.join(file.identity.certificate);
    (named.file_stem()? == DESK).then_some(named)
}

const ISSUE_LEAF: &str = "replace it: synod identity new --name gateway --gateway --issuer safe/ca --out gateway; \
                          or choose a key with --identity";
