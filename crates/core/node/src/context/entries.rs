//! The entries of the log that are still in memory, in the chain or in the engine.

use synod_ledger::{BlockHeader, chain_next, configuration_entry_digest, engine_entry_digest};
use synod_misbehaviour::EntryRef;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ConfigurationChange, Decode, Decoder, LogIndex};

use crate::context::{Context, Engine};

impl Context {
    /// The entry of this log at `index`, if it is still in memory.
    pub fn entry_at(&self, index: LogIndex) -> Option<EntryRef> {
        if let Some(position) = self.log.chain.at(index) {
            return Some(EntryRef::of_tip(&position.tip));
        }
        let LogRecord { kind, view, payload, .. } = self.record_at(index)?;
        let digest = match kind {
            EntryKind::Block => {
                return Some(EntryRef::of_block(&BlockHeader::decode(&mut Decoder::new(&payload)).ok()?));
            }
            EntryKind::Engine => engine_entry_digest(index, view),
            EntryKind::Configuration => {
                configuration_entry_digest(index, view, ConfigurationChange::from_bytes(&payload).ok()?)
            }
        };
        // The next block names the chain and the root before it.
        let next = self.record_at(index.next()).filter(|next| next.kind == EntryKind::Block);
        match next.and_then(|next| BlockHeader::decode(&mut Decoder::new(&next.payload)).ok()) {
            Some(next) => {
                let seqno = synod_types::Seqno(next.first_seqno.0 - 1);
                Some(EntryRef { view, index, seqno, root: next.parent_root, chain: next.chain })
            }
            None => {
                let before = self.record_at(LogIndex(index.0 - 1)).filter(|before| before.kind == EntryKind::Block)?;
                let before = self.entry_at(before.index)?;
                Some(EntryRef { view, index, chain: chain_next(before.chain, digest), ..before })
            }
        }
    }

    /// The record at `index`, if the engine has it in memory.
    pub fn record_at(&self, index: LogIndex) -> Option<LogRecord> {
        let Engine::Running(consensus) = &self.engine else { return None };
        consensus.record(index)
    }
}
