//! The default identity of a gateway: the leaf that cannot vote, where `synod network apply` has issued one.

use std::path::{Path, PathBuf};

use synod_client::{IdentityFiles, NetworkFile};
use synod_crypto::chain::is_gateway;
use synod_files::SMALL_FILE_BYTES_MAX;

use crate::command::onboarding::{DESK, GATEWAY};

/// The gateway's leaf beside `desk`, if this network file names `desk`. That identity need not be on the gateway's machine.
///
/// The caller loads the network file next, and reports its errors.
pub(super) fn beside_desk(network_file: &Path) -> Option<PathBuf> {
    let file: NetworkFile = synod_files::json(network_file, SMALL_FILE_BYTES_MAX).ok()?;
    let named = network_file.parent()?.join(file.identity.certificate);
    if named.file_stem()? != DESK {
        return None;
    }
    let identity = named.with_file_name(GATEWAY);
    // Operators also give this name to the certificate of --tls.
    let chain = synod_files::chain(&IdentityFiles::of(&identity).certificate).ok()?;
    is_gateway(chain.first()?.der()).then_some(identity)
}
