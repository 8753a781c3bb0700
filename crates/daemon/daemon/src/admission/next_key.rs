//! The next key of a node: `synod node renew` creates it, or a virtual machine that cannot read the old key.

use std::path::Path;

use synod_crypto::rotated::names;
use synod_crypto::slot::slot_of;
use synod_crypto::{ActorKey, NodeKey};
use synod_governance::bounded::Blob;
use synod_governance::{Action, Admission, ReplaceNode};
use synod_tee::Platform;
use synod_types::{ActorId, NodeId};

use super::{Proposal, admission_evidence, provisional_certificate};
use crate::failure::{Failure, Hint};
use crate::file::{Access, keep_old, write};
use crate::node_dir::{
    NEXT_SLOT_CERTIFICATE, NEXT_SLOT_KEY_FILE, NodeDir, PROPOSAL, SLOT_CERTIFICATE, SLOT_KEY_FILE, read_certificate,
};
use crate::{log, platform};

/// Creates a new key for the node in this directory if this build cannot read the old one, and writes the proposal next to
/// it. So a virtual machine continues after an upgrade, with its ledger.
///
/// # Errors
/// If the platform refuses, or a file is unreadable or not writable.
pub fn replace_unreadable_key(dir: &NodeDir) -> Result<(), Failure> {
    let platform = platform::of_node(dir)?;
    let readable = |file| platform::readable_key(dir, &platform, file);
    match readable(SLOT_KEY_FILE) {
        Ok(Some(_)) => return Ok(()),
        // An operator who has lost platform.key creates the next key with `synod node renew`.
        Err(failure) if readable(NEXT_SLOT_KEY_FILE)?.is_none() => return Err(failure),
        _ => {}
    }
    if platform::keeps_inherited_key(dir, &platform, NEXT_SLOT_KEY_FILE) {
        return Ok(());
    }
    let NextKey { slot, proposal, .. } = NextKey::create(dir, &platform, dir.release()?.as_deref())?;
    write(&dir.join(PROPOSAL), proposal.as_bytes(), Access::Public)?;
    if dir.operator_key()?.is_some() {
        tracing::info!(target: log::NEXT_KEY, %slot, "the node cannot read its key, and asks its peers to accept a new one");
    } else {
        tracing::warn!(target: log::NEXT_KEY, %slot, "this build cannot read the node's key, and created a new one, on which members must vote");
    }
    Ok(())
}

/// The action that registers `key` for the node in `dir`, with fresh evidence.
///
/// # Errors
/// If the platform refuses, or a file is unreadable.
pub fn replacement(
    dir: &Path,
    slot: NodeId,
    key: &NodeKey,
    platform: &Platform,
    release: Option<&[u8]>,
) -> Result<ReplaceNode, Failure> {
    let admission = Admission { slot: Some(slot), owner: None };
    let operator = NodeDir::new(dir).operator_key()?;
    let operator = operator.as_ref().map(ActorKey::verifying_key);
    Ok(ReplaceNode {
        node: slot,
        name: None,
        owner: None,
        public_key: Some(Blob::new(key.verifying_key().to_spki_der()).expect("a key of ours fits")),
        address: None,
        evidence: Some(admission_evidence(&admission, key, platform, release, operator)?),
    })
}

/// A node's next key. It replaces the old one when members accept the proposal.
pub struct NextKey {
    /// The node.
    pub slot: NodeId,
    /// The digest of the public key.
    pub id: ActorId,
    /// The text of the proposal that registers the key.
    pub proposal: String,
}

impl NextKey {
    /// Creates the key and its certificate beside the old ones. `release` is the signed release of this build.
    ///
    /// # Errors
    /// If the directory contains no node of a network, or is not writable.
    pub fn create(dir: &Path, platform: &Platform, release: Option<&[u8]>) -> Result<Self, Failure> {
        let hint = "set --dir to the directory of a node that has joined a network";
        let certificate = read_certificate(&dir.join(SLOT_CERTIFICATE), hint)?;
        let slot = slot_of(certificate.der()).hint(hint)?;
        let (file, name) = NEXT_SLOT_KEY_FILE;
        // Members may be voting on the key from an earlier call.
        if dir.join(file).exists() && platform::readable_key(dir, platform, NEXT_SLOT_KEY_FILE)?.is_none() {
            let old = keep_old(&dir.join(file), Access::Secret)?;
            eprintln!(
                "warning: this build cannot read the key that an earlier call created; it is kept as {}",
                old.display()
            );
        } else if dir.join(file).exists() {
            eprintln!(
                "using the key that an earlier call created; after a theft, remove {file} and {NEXT_SLOT_CERTIFICATE} first"
            );
        }
        let key = platform::readable_or_new_key(dir, platform, NEXT_SLOT_KEY_FILE)?;
        let certificate = provisional_certificate(&key, &names(&certificate))?;
        write(&dir.join(NEXT_SLOT_CERTIFICATE), certificate.to_pem().as_bytes(), Access::Public)?;
        write(&dir.join(file), &platform.seal_node_key(name, &key), Access::Secret)?;

        let replace = replacement(dir, slot, &key, platform, release)?;
        let proposal = Proposal::text(format!("new key for node {slot}"), Action::ReplaceNode(replace));
        Ok(Self { slot, id: key.verifying_key().actor_id(), proposal })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use synod_attest::Evidence;
    use synod_crypto::PlatformKey;
    use synod_tee::Build;
    use synod_types::Decode;

    use super::*;
    use crate::node_dir::RELEASE;
    use crate::testing::made_for_test;

    /// A node whose key another build has sealed.
    fn upgraded() -> (tempfile::TempDir, NodeDir) {
        let net = made_for_test(1);
        let node = NodeDir::new(net.path().join("node-1"));
        let (file, name) = SLOT_KEY_FILE;
        let old = platform::unsealed(&node, &platform::of_node(&node).unwrap(), SLOT_KEY_FILE).unwrap();
        let key = PlatformKey::from_pem(&fs::read_to_string(net.path().join("platform.key")).unwrap()).unwrap();
        fs::write(node.join(file), Platform::new(key, Vec::new(), Build([7; 48])).seal_node_key(name, &old)).unwrap();
        (net, node)
    }

    /// The key and the release in the proposal.
    fn proposed(node: &Path) -> (Vec<u8>, Option<Vec<u8>>) {
        let proposal: Proposal = toml::from_str(&fs::read_to_string(node.join(PROPOSAL)).unwrap()).unwrap();
        let [Action::ReplaceNode(change)] = proposal.action else { panic!("another action") };
        let evidence = Evidence::from_bytes(Admission::unverified(&change.evidence.unwrap())).unwrap();
        (change.public_key.unwrap().to_vec(), evidence.release)
    }

    #[test]
    fn later_starts_keep_the_next_key_and_use_the_current_release() {
        let (_net, node) = upgraded();
        fs::write(node.join(RELEASE), "old").unwrap();
        replace_unreadable_key(&node).unwrap();
        let (key, release) = proposed(&node);
        assert_eq!(release.as_deref(), Some(&b"old"[..]));
        fs::write(node.join(RELEASE), "new").unwrap();
        replace_unreadable_key(&node).unwrap();
        assert_eq!(proposed(&node), (key, Some(b"new".to_vec())));
    }

    #[test]
    fn a_wrong_platform_key_replaces_no_key() {
        let (net, node) = upgraded();
        let platform_key = net.path().join("platform.key");
        let right = fs::read(&platform_key).unwrap();
        let wrong = PlatformKey::generate().expose_pem();
        let refused = |why: &str| {
            fs::write(&platform_key, wrong.as_bytes()).unwrap();
            let refused = replace_unreadable_key(&node).unwrap_err().to_string();
            fs::write(&platform_key, &right).unwrap();
            assert!(refused.contains("on another platform") && refused.contains("use the"), "{why}: {refused}");
        };
        refused("the old key is of another build");
        assert!(!node.join(NEXT_SLOT_KEY_FILE.0).exists());
        replace_unreadable_key(&node).unwrap();
        let next = fs::read(node.join(NEXT_SLOT_KEY_FILE.0)).unwrap();
        refused("members may be voting on the next key");
        assert_eq!(fs::read(node.join(NEXT_SLOT_KEY_FILE.0)).unwrap(), next);
    }
}
