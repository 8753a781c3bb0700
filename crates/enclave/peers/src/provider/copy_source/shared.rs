//! Sends a [shared snapshot](synod_node::SharedDigest), or its digest.

use std::io;

use synod_crypto::SessionKeys;
use synod_lsm::AgreedFile;
use synod_node::open_snapshot;
use synod_types::{Digest, LogIndex};
use tokio::sync::mpsc::Sender;

use super::certified::send;
use crate::copy::{Asked, CERTIFIED, DIGEST, END, FILE, Frame, KEYS, SHARED, STATE, send_records};
use crate::history::ListingSnapshot;
use crate::provider::KeyProvider;

impl KeyProvider {
    /// Sends `snapshot` with its open segment, and the ledger up to the `committed` block, which has this chain. Without such a block,
    /// the co-signers are to certify the snapshot, and the ledger ends there.
    pub(super) fn send_shared(
        &self,
        asked: Asked,
        snapshot: &ListingSnapshot,
        committed: Option<(LogIndex, Digest)>,
        session: Vec<SessionKeys>,
        exporter: &[u8; 32],
        sender: &Sender<Frame>,
    ) -> io::Result<()> {
        let (index, ledger) = (snapshot.facts.index, &self.copy.ledger);
        let (Some(history), Some(description)) = (&self.copy.history_files, snapshot.description()) else {
            return Ok(());
        };
        if !ledger.snapshots.list()?.contains(&index) || committed.is_none() && snapshot.facts.is_copy {
            return Ok(());
        }
        // Fails if this ledger has a gap.
        (ledger.records)(LogIndex(2)).next().transpose()?;
        if committed.is_none() {
            send(sender, CERTIFIED, &[])?;
        }
        let (last, chain) = committed.unwrap_or((index, Digest::default()));
        send(sender, KEYS, &self.seal_keys(chain, &session, exporter))?;
        send(sender, SHARED, description)?;
        let find = |check: Digest| self.keys_with(&session, check);
        for part in
            open_snapshot(ledger.snapshots.parts(index), self.network, &self.own, find).map_err(io::Error::other)?
        {
            send(sender, STATE, &part.map_err(io::Error::other)?)?;
        }
        // The rest may take minutes.
        drop(session);

        // Before the ledger, because merges soon replace the open segment.
        let is_small = snapshot.files.iter().map(AgreedFile::size).sum::<u64>() <= asked.whole_bytes();
        let present = history.files.list()?.danger_unchecked("a false list only prevents a copy");
        for file in
            snapshot.files.iter().filter(|file| (is_small || file.is_open()) && present.contains(&file.number()))
        {
            send(sender, FILE, &file.digest().0)?;
            history.send(file, sender)?;
        }
        let from = self.send_outline(asked, index, sender)?.next();
        send_records(self.network, (ledger.records)(from), last, sender)?;
        send(sender, END, &[])
    }

    /// Sends the digest of `snapshot`; nothing if it rests on the word of a leader, or was removed with a dead branch.
    pub(super) fn send_shared_digest(&self, snapshot: &ListingSnapshot, sender: &Sender<Frame>) -> io::Result<()> {
        let is_own = !snapshot.facts.is_copy && self.copy.ledger.snapshots.list()?.contains(&snapshot.facts.index);
        snapshot.facts.digest.filter(|_| is_own).map_or(Ok(()), |digest| send(sender, DIGEST, &digest.0))
    }
}
