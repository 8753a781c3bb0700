//! Sends a [certified snapshot](synod_node::CopyDigest), or the digest that confirms the copy from another node.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::SessionKeys;
use synod_lsm::read_sequence;
use synod_node::Export;
use synod_types::boundary::SealedFiles;
use synod_types::{Digest, LogIndex};
use tokio::sync::mpsc::Sender;
use zeroize::Zeroizing;

use crate::copy::{
    Asked, CERTIFIED, DIGEST, END, FRAME_BYTES, Frame, HISTORY, KEYS, STATE, begin_frame, send_frame, send_records,
};
use crate::provider::KeyProvider;
use crate::stored::Parts;

impl KeyProvider {
    /// Sends the snapshot of the entry `index` with its ledger and history; nothing if co-signers could not certify it.
    pub(super) fn send_certified(
        &self,
        asked: Asked,
        index: LogIndex,
        session: Vec<SessionKeys>,
        exporter: &[u8; 32],
        sender: &Sender<Frame>,
    ) -> io::Result<()> {
        let Some(mut export) = self.export(index, &session)? else { return Ok(()) };
        self.copy.ledger.check_complete()?;
        send(sender, CERTIFIED, &[])?;
        // The snapshot has the chain.
        send(sender, KEYS, &self.seal_keys(Digest::default(), &session, exporter))?;
        drop(session);
        send(sender, STATE, &export.state)?;
        while let Some(part) = export.next_part().map_err(io::Error::other)? {
            send(sender, STATE, &part)?;
        }
        let from = self.send_outline(asked, index, sender)?.next();
        send_records(self.network, (self.copy.ledger.records)(from), index, sender)?;

        let mut frame = begin_frame(HISTORY);
        read_sequence(self.history_files()?, &export.manifest, export.recent_history, |key, value| {
            frame.bytes(key);
            frame.bytes(value);
            if frame.size() >= FRAME_BYTES {
                send_frame(sender, std::mem::replace(&mut frame, begin_frame(HISTORY)).finish().into())?;
            }
            Ok(())
        })?;
        send_frame(sender, frame.finish().into())?;
        send(sender, END, &[])
    }

    /// Sends the digest of that copy; nothing if this node has no such snapshot.
    pub(super) fn send_digest(
        &self,
        index: LogIndex,
        session: Vec<SessionKeys>,
        sender: &Sender<Frame>,
    ) -> io::Result<()> {
        let Some(mut export) = self.export(index, &session)? else { return Ok(()) };
        drop(session);
        // The receiver gives up on silence, and this work ends when a frame finds no receiver.
        while export.next_part().map_err(io::Error::other)?.is_some() {
            send(sender, DIGEST, &[])?;
        }
        let mut silent_bytes = 0;
        read_sequence(self.history_files()?, &export.manifest, export.recent_history, |key, value| {
            export.digest.add_history(key, value);
            silent_bytes += key.len() + value.len();
            if silent_bytes >= FRAME_BYTES {
                silent_bytes = 0;
                send(sender, DIGEST, &[])?;
            }
            Ok(())
        })?;
        send(sender, DIGEST, &export.digest.finish().0)
    }

    fn export(&self, index: LogIndex, session: &[SessionKeys]) -> io::Result<Option<Export<Parts>>> {
        let snapshots = &self.copy.ledger.snapshots;
        if !snapshots.list()?.contains(&index) {
            return Ok(None);
        }
        let find = |check: Digest| self.keys_with(session, check);
        Export::open(snapshots.parts(index), self.network, &self.own, find).map_err(io::Error::other)
    }

    fn history_files(&self) -> io::Result<Arc<dyn SealedFiles>> {
        self.copy
            .history_files
            .as_ref()
            .map(|history| Arc::clone(&history.files))
            .ok_or_else(|| io::Error::other("this node takes no snapshots"))
    }
}

/// The content may be secret.
pub(super) fn send(sender: &Sender<Frame>, kind: u8, content: &[u8]) -> io::Result<()> {
    send_frame(sender, Bytes::from_owner(Zeroizing::new([&[kind], content].concat())))
}
