//! The network file of a recovered network. The disaster may have destroyed all earlier ones.

use std::path::Path;

use synod_client::{IdentityFiles, NETWORK_FILE, NETWORK_ID_FILE, NetworkFile, NodeLine};
use synod_daemon::file::{Access, write};
use synod_daemon::node_dir::SERVICE_CERTIFICATE;
use synod_files::SMALL_FILE_BYTES_MAX;
use synod_governance::AddNode;
use synod_types::{Digest, NodeId};

use crate::failure::Failure;

/// Writes it into the directory `dir` of the new `node`, which adds the service's certificate at its first start.
///
/// The identity is that of the network file beside that directory, or else `desk` there, as `synod network apply` names it.
pub(super) fn write_for(dir: &Path, network: Digest, slot: NodeId, node: &AddNode) -> Result<(), Failure> {
    let parent = Path::new("..");
    let beside = dir.join(parent).join(NETWORK_FILE);
    let identity = match beside.exists() {
        true => synod_files::json::<NetworkFile>(&beside, SMALL_FILE_BYTES_MAX)?.identity,
        false => IdentityFiles { certificate: "desk.crt".into(), key: "desk.key".into() },
    };
    let file = NetworkFile {
        service_certificate: SERVICE_CERTIFICATE.into(),
        identity: IdentityFiles { certificate: parent.join(identity.certificate), key: parent.join(identity.key) },
        nodes: vec![NodeLine { id: slot.0, url: format!("https://{}", node.address), dir: Some(".".into()) }],
        encapsulate: false,
    };
    let text = serde_json::to_string_pretty(&file).expect("the paths come from JSON");
    write(&dir.join(NETWORK_ID_FILE), format!("{network}\n").as_bytes(), Access::Public)?;
    Ok(write(&dir.join(NETWORK_FILE), text.as_bytes(), Access::Public)?)
}
