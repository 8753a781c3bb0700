//! Fetches records again that this node's disk has damaged. The request is that for [older records](super::older_records).

use std::io;
use std::ops::Range;

use bytes::BytesMut;
use synod_ledger::{Excerpt, KnownKeys, Signers};
use synod_types::LogIndex;
use synod_types::boundary::LogRecord;
use synod_types::chunk::Scan;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::copy::{Asked, BUSY, FRAME_BYTES_MAX, RECORDS, SILENCE_MAX, invalid};
use crate::frame::read_frame_into;
use crate::idle::IdleTimeout;
use crate::locked::LockedNode;
use crate::provisioning::ProvisionError;
use crate::stored::StoredLedger;

impl LockedNode {
    /// What to ask for in place of the `lost` records, which lie between the intact blocks `block_before` and `anchor`. `file` is the
    /// first record of their file.
    ///
    /// The excerpt begins at the last block for which this node's own `ledger` shows the keys in force. That is earlier than
    /// `block_before` if other records are unreadable too.
    ///
    /// # Errors
    /// If only the files before `file` show these keys, are unreadable, and are too long to fetch them instead.
    pub fn excerpt_for(
        &self,
        ledger: &StoredLedger,
        file: LogIndex,
        block_before: LogIndex,
        lost: Range<LogIndex>,
        anchor: LogRecord,
    ) -> io::Result<Excerpt> {
        let (mut keys, outline) = match self.keys_from_snapshots(ledger, block_before, lost.start) {
            Some(keys) => (keys, Ok(())),
            None => {
                let mut keys = KnownKeys::new(self.network);
                let outline = learn_from_outline(&mut keys, ledger, file);
                (keys, outline)
            }
        };
        learn(&mut keys, ledger, lost.start);
        let start = keys.last_block().max(LogIndex(1));
        if lost.start.0.saturating_sub(start.0) > SUBSTITUTE_ENTRIES_MAX {
            outline?;
        }
        Ok(Excerpt::new(keys, start, lost, anchor))
    }

    /// The keys after a block before `first_lost`, if a snapshot shows them.
    fn keys_from_snapshots(
        &self,
        ledger: &StoredLedger,
        block_before: LogIndex,
        first_lost: LogIndex,
    ) -> Option<KnownKeys> {
        for index in ledger.snapshots.list().unwrap_or_default() {
            let Some(state) = ledger.snapshots.public_part(index, self.network, &self.own) else { continue };
            if state.index < first_lost {
                return Some(KnownKeys::after(self.network, state.index, Signers::clone(&state.signers)));
            }
            // A later snapshot suffices if no key was ever replaced, because the chain covers the slot of each block's signer.
            if block_before < first_lost
                && let Some(keys) = state.key_history.sole_keys()
            {
                return Some(KnownKeys::after(self.network, block_before, Signers::new(keys)));
            }
        }
        None
    }

    /// Asks another node for `excerpt`, and returns its wanted records. The other node is not trusted.
    ///
    /// # Errors
    /// If the connection fails, or that node sends other records or too few.
    pub async fn fetch_excerpt<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: S,
        mut excerpt: Excerpt,
    ) -> Result<Vec<LogRecord>, ProvisionError> {
        let (from, to) = excerpt.missing();
        let (mut tls, _) = self.request_copy(io, Asked::Records { from, to }).await?;
        let mut tls = IdleTimeout::new(&mut tls, SILENCE_MAX);
        let mut buffer = BytesMut::new();
        // Each frame must advance the excerpt, so the loop ends at the anchor.
        loop {
            let frame = read_frame_into(&mut tls, FRAME_BYTES_MAX, &mut buffer).await?;
            match frame.first() {
                Some(&RECORDS) => {}
                Some(&BUSY) => return Err(ProvisionError::Busy),
                _ => return Err(invalid("the other node does not have these records")),
            }
            let before = excerpt.missing();
            for placed in Scan::new(frame.slice(1..)).map_err(invalid)? {
                let record = placed.map_err(invalid)?.record;
                if let Some(records) = excerpt.push(record).map_err(invalid)? {
                    return Ok(records);
                }
            }
            if excerpt.missing() == before {
                return Err(invalid("a frame has no records"));
            }
        }
    }
}

/// Advances `keys` over the stored records before `end`, up to the first one that is unreadable or invalid.
fn learn(keys: &mut KnownKeys, ledger: &StoredLedger, end: LogIndex) {
    let from = keys.last_block().next();
    for (_, record) in (from.0..end.0).zip((ledger.records)(from)) {
        let Ok(record) = record else { break };
        if record.check(|record| keys.learn(&record)).is_err() {
            break;
        }
    }
}

/// Learns the keys after a block before `file`. The outline leaves out the application blocks, which are most of a ledger.
fn learn_from_outline(keys: &mut KnownKeys, ledger: &StoredLedger, file: LogIndex) -> io::Result<()> {
    learn(keys, ledger, file.min(LogIndex(2)));
    let Some(read_outline) = &ledger.outline else { return Ok(()) };
    let Some(outline) = read_outline(LogIndex(file.0.saturating_sub(1)), 0)? else { return Ok(()) };
    for part in outline {
        for record in part? {
            if record.check(|record| keys.learn(&record)).is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The most entries that a repair fetches in place of unreadable earlier files. A peer sends so many small blocks within a minute.
const SUBSTITUTE_ENTRIES_MAX: u64 = 100_000;
