//! The keys with which a node proves who it is while it starts.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use synod_crypto::slot::slot_of;
use synod_crypto::{Certificate, NodeKey};
use synod_enclave::{LockedNode, StartingNode, StoredLedger};
use synod_tee::Platform;
use synod_types::{Digest, NodeId};

use super::{CREATE, VERIFY};
use crate::failure::{Failure, Hint, unwritable};
use crate::node_dir::{
    KeyFile, NEXT_SLOT_CERTIFICATE, NEXT_SLOT_KEY_FILE, NodeDir, PROPOSAL, SLOT_CERTIFICATE, SLOT_KEY_FILE,
    read_certificate,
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
        let _turn = KEY_FILES.lock().unwrap_or_else(PoisonError::into_inner);
        let is_readable = |file| platform::unsealed(dir, platform, file).is_ok();
        let read = |file: KeyFile, certificate, is_next| {
            let key = platform::unsealed(dir, platform, file)?;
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
            keys[0].replaces = NodeDir::new(dir).slot();
        }
        Ok(keys)
    }

    /// The last key of [`Self::read_all`].
    pub fn read_current(dir: &Path, platform: &Platform) -> Result<Self, Failure> {
        Ok(Self::read_all(dir, platform)?.pop().expect("a node has at least one key"))
    }

    /// Whether its certificate names another slot than `slot`. Peers that list the key under `slot` refuse that certificate.
    pub fn names_other_slot(&self, slot: NodeId) -> bool {
        slot_of(self.certificate.der()).is_ok_and(|named| named != slot)
    }

    /// Makes this the current key, and removes its proposal. Call it only once the committed ledger lists the key. It may be repeated.
    pub(super) fn install(&self, dir: &NodeDir, platform: &Platform) -> Result<(), Failure> {
        let _turn = KEY_FILES.lock().unwrap_or_else(PoisonError::into_inner);
        let mut obsolete = vec![PROPOSAL];
        if self.is_next {
            dir.write_slot(&self.key, &self.certificate, platform)?;
            // The operator may have created yet another key while the node was catching up.
            let next = read_certificate(&dir.join(NEXT_SLOT_CERTIFICATE), CREATE);
            if next.is_ok_and(|next| next.actor_id() == self.certificate.actor_id()) {
                obsolete.extend([NEXT_SLOT_KEY_FILE.0, NEXT_SLOT_CERTIFICATE]);
            }
        }
        for path in obsolete.iter().map(|file| dir.join(file)).filter(|path| path.exists()) {
            fs::remove_file(&path).map_err(unwritable(&path))?;
        }
        Ok(())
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

/// Held while a thread reads or replaces the files of the keys. A node may fetch records while it installs its next key.
static KEY_FILES: Mutex<()> = Mutex::new(());
