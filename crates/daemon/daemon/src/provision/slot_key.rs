//! The keys with which a node proves who it is while it starts.

use std::path::Path;
use std::sync::Arc;

use synod_crypto::slot::slot_of;
use synod_crypto::{Certificate, NodeKey};
use synod_enclave::{LockedNode, StartingNode, StoredLedger};
use synod_tee::Platform;
use synod_types::{Digest, NodeId};

use super::{CREATE, VERIFY};
use crate::failure::{Failure, Hint};
use crate::node_dir::{
    KeyFile, NEXT_SLOT_CERTIFICATE, NEXT_SLOT_KEY_FILE, SLOT_CERTIFICATE, SLOT_KEY_FILE, read_certificate,
};
use crate::platform;

/// The key with which the node may get the network's keys. Until members accept the next key, it is the old one.
pub struct SlotKey {
    /// Whether it is the next key.
    pub is_next: bool,
    /// The key.
    pub key: NodeKey,
    /// Its certificate.
    pub certificate: Certificate,
    /// The node's slot, if this key replaces an unreadable one.
    pub replaces: Option<NodeId>,
}

impl SlotKey {
    /// The next key, if this build created one, then the current one, if this build can read it.
    pub fn read_all(dir: &Path, platform: &Platform) -> Result<Vec<Self>, Failure> {
        let is_readable = |file| platform::unsealed(dir, platform, file).is_ok();
        let read = |file: KeyFile, certificate, is_next| {
            let key = NodeKey::from_pem(&platform::unsealed(dir, platform, file)?).hint(CREATE)?;
            let certificate = read_certificate(&dir.join(certificate), CREATE)?;
            Ok::<_, Failure>(Self { is_next, key, certificate, replaces: None })
        };
        let mut keys = Vec::new();
        if is_readable(NEXT_SLOT_KEY_FILE) {
            keys.push(read(NEXT_SLOT_KEY_FILE, NEXT_SLOT_CERTIFICATE, true)?);
        }
        if keys.is_empty() {
            keys.push(read(SLOT_KEY_FILE, SLOT_CERTIFICATE, false)?);
        } else if is_readable(SLOT_KEY_FILE) {
            let current = read(SLOT_KEY_FILE, SLOT_CERTIFICATE, false)?;
            // They differ after a crash between two writes: the next key was accepted.
            if current.certificate.actor_id() == current.key.verifying_key().actor_id() {
                keys.push(current);
            }
        } else {
            let current = read_certificate(&dir.join(SLOT_CERTIFICATE), CREATE).ok();
            keys[0].replaces = current.and_then(|certificate| slot_of(certificate.der()).ok());
        }
        Ok(keys)
    }

    /// The last key of [`Self::read_all`].
    pub fn read_current(dir: &Path, platform: &Platform) -> Result<Self, Failure> {
        Ok(Self::read_all(dir, platform)?.pop().expect("a node has at least one key"))
    }

    /// Checks that TLS accepts the key together with its certificate.
    pub fn check_certificate(&self) -> Result<(), Failure> {
        let checked = StartingNode::new(&self.certificate, &self.key).map(drop);
        checked.hint("restore slot.key and slot.crt of this node; they belong together")
    }

    /// One locked node for each of these keys.
    pub fn lock_all(
        slots: &[Self],
        network: Digest,
        platform: &Arc<Platform>,
        ledger: &StoredLedger,
    ) -> Result<Vec<Arc<LockedNode>>, Failure> {
        let all: Vec<_> = slots.iter().map(|slot| slot.key.clone()).collect();
        let lock = |slot: &Self| {
            slot.check_certificate()?;
            let (certificate, key) = (slot.certificate.clone(), slot.key.clone());
            let node = LockedNode::new(network, certificate, key, &all, Arc::clone(platform), ledger);
            Ok(Arc::new(node.hint(VERIFY)?.in_slot(slot.replaces)))
        };
        slots.iter().map(lock).collect()
    }
}
