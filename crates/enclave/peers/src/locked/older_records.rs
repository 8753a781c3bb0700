//! Fetches the records that a [copy](crate::copy) has left out.

use std::io;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use synod_ledger::{SealedBlock, Verifier};
use synod_types::boundary::{Append, EntryKind, LogRecord};
use synod_types::{Decode, LogIndex};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::copy::{
    Asked, BUSY, FRAME_BYTES_MAX, FRAME_TIME_MAX, RECORDS, RecordFrames, SILENCE_MAX, genesis_file, invalid,
    is_too_slow,
};
use crate::frame::read_frame_into;
use crate::idle::IdleTimeout;
use crate::locked::LockedNode;
use crate::provisioning::ProvisionError;
use crate::stored::Stored;

/// The verified records from the start of a gap on, which must lead to a block that the node has.
pub struct OlderRecords {
    /// After the block at that start.
    first: Verifier,
    verifier: Verifier,
    end: LogRecord,
    /// The frames that were refused. A valid one does not reset this count, because it may continue a false branch.
    pub refused: u64,
}

impl OlderRecords {
    /// Continues after the valid ones of the `stored` records, which follow `genesis` and the node's own `outline` up to the gap. `end` is
    /// the first block after the gap. If the gap follows the deleted part of the ledger, that ends at `deleted_end`.
    ///
    /// # Errors
    /// If `genesis` is no genesis block, or the outline does not follow it.
    pub fn new(
        genesis: &LogRecord,
        outline: &[LogRecord],
        deleted_end: Option<LogIndex>,
        stored: Stored<LogRecord>,
        end: LogRecord,
    ) -> Result<Self, ProvisionError> {
        let (network, file) = genesis_file(genesis)?;
        let (mut first, mut frames) = (Verifier::new(), RecordFrames::new(network));
        first.file(NAME, file, |_| ()).map_err(invalid)?;
        outline.iter().try_for_each(|record| first.skip_to(record).map(drop)).map_err(invalid)?;
        deleted_end.into_iter().for_each(|end| first.skip_deleted(end));
        let mut older = Self { verifier: first.clone(), first, end, refused: 0 };
        let stored = stored.map_while(|record| Some(record.ok()?.danger_unchecked("verified below")));
        let _ = stored
            .filter_map(|record| frames.push(&record))
            .try_for_each(|frame| older.verify(frame.slice(1..)).map(drop));
        Ok(older)
    }

    /// The first record that is still missing.
    pub fn next_index(&self) -> LogIndex {
        self.verifier.next_index()
    }

    /// How many records are still missing.
    pub fn missing(&self) -> u64 {
        self.end.index.0.saturating_sub(self.verifier.next_index().0)
    }

    /// Whether the fetch is at the start of the gap.
    pub fn is_at_start(&self) -> bool {
        self.verifier.next_index() == self.first.next_index()
    }

    /// Verifies the next records, and returns those in the gap.
    fn verify(&mut self, file: Bytes) -> Result<Vec<LogRecord>, ProvisionError> {
        let (before, mut records) = (self.verifier.clone(), Vec::new());
        let verified = self.verifier.file(NAME, file, |entry| records.push(entry.record.clone())).map_err(invalid);
        let checked = verified.and_then(|()| match records.last() {
            _ if self.verifier.is_torn() => Err(invalid("a frame ends within a record")),
            Some(last) if last.index >= self.end.index && !is_same_block(last, &self.end) => {
                Err(invalid("the older records do not lead to the ledger of this node"))
            }
            Some(last) if last.kind == EntryKind::Block => Ok(()),
            _ => Err(invalid("no signature covers the last records")),
        });
        if let Err(error) = checked {
            self.refused += 1;
            self.verifier = if begins_again(self.refused) { self.first.clone() } else { before };
            return Err(error);
        }
        records.retain(|record| record.index < self.end.index);
        Ok(records)
    }

    fn is_complete(&self) -> bool {
        self.verifier.next_index() > self.end.index
    }
}

impl LockedNode {
    /// Asks a running node for the rest of `older`. Each call of `append` gets verified records, and how many are missing after them.
    ///
    /// # Errors
    /// Unless all have arrived. `older` can continue with another node, unless `append` has failed.
    pub async fn fetch_older<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: S,
        older: &mut OlderRecords,
        mut append: impl FnMut(Append, u64) -> io::Result<()>,
    ) -> Result<(), ProvisionError> {
        let asked = Asked::Records { from: older.verifier.next_index(), to: older.end.index };
        let (mut tls, _) = self.request_copy(io, asked).await?;
        let (mut tls, mut buffer) = (IdleTimeout::new(&mut tls, SILENCE_MAX), BytesMut::new());
        let (begun, mut bytes) = (Instant::now(), 0);
        while !older.is_complete() {
            if is_too_slow(bytes, begun) {
                return Err(invalid("the other node sends the older records too slowly"));
            }
            let frame = timeout(FRAME_TIME_MAX, read_frame_into(&mut tls, FRAME_BYTES_MAX, &mut buffer));
            let frame = frame.await.map_err(io::Error::from)??;
            bytes += frame.len() as u64;
            let from = older.verifier.next_index();
            let records = match frame.first() {
                Some(&RECORDS) => older.verify(frame.slice(1..))?,
                Some(&BUSY) => return Err(ProvisionError::Busy),
                _ => return Err(invalid("the other node does not have all older records")),
            };
            append(Append { truncate_from: Some(from), records, ..Append::default() }, older.missing())?;
        }
        Ok(())
    }
}

/// The chain does not cover signatures, so the sender of a copy may have signed its first block again.
fn is_same_block(first: &LogRecord, second: &LogRecord) -> bool {
    let header = |record: &LogRecord| SealedBlock::from_shared(&record.payload).map(|block| block.header);
    matches!((header(first), header(second)), (Ok(first), Ok(second)) if first == second)
}

/// What errors call a frame.
const NAME: &str = "older records";

/// Whether the fetch begins again after this many `refused` frames. The earlier ones may be the wrong ones: a liar may send a false branch,
/// and a disk may hold blocks that were signed, but never committed. It happens ever more rarely, so that invalid frames cannot
/// prevent all progress.
const fn begins_again(refused: u64) -> bool {
    refused >= 8 && refused.is_power_of_two()
}

#[cfg(test)]
mod tests {
    use synod_crypto::{NodeKey, ServiceKey, SessionKeys};
    use synod_ledger::{AdminRecord, Content, GenesisParts, Moment, Sealed, Sealer, Tip, seal_genesis};
    use synod_types::{Epoch, NodeId, Time, View};

    use super::*;

    fn block() -> SealedBlock {
        founding().0.block
    }

    fn founding() -> (Sealed, Sealer) {
        let (service, node) = (ServiceKey::generate(), NodeKey::from_seed(&[1; 32]));
        let content = Content { setup: Some(Default::default()), ..Content::default() };
        let parts = GenesisParts { content: &content, admin: &AdminRecord::default(), admin_is_public: false };
        let nodes = [(NodeId(1), node.verifying_key().clone())].into();
        let session = SessionKeys::generate(Epoch(1));
        let genesis = seal_genesis(&service, nodes, &session, [0; 32], Time(0), parts, |_| Default::default()).unwrap();
        (genesis, Sealer::new(NodeId(1), node, service, session))
    }

    #[test]
    fn no_frame_of_a_liar_keeps_out_those_of_honest_nodes() {
        let (genesis, sealer) = founding();
        // A frame with the election of a leader, and its first block.
        let view_after = |tip: &Tip, salt| {
            let view = View(tip.open_view.0 + 1);
            let elected = tip.after_engine_entry(tip.index.next(), view).unwrap();
            let sealed = sealer.view_start(&elected, Moment { view, time: Time(1), committed: tip.seqno }, [salt; 32]);
            let record = sealed.block.to_record();
            let mut frames = RecordFrames::new(tip.network);
            frames.push(&LogRecord { index: elected.index, kind: EntryKind::Engine, payload: Bytes::new(), ..record });
            frames.push(&record);
            (frames.finish().unwrap().slice(1..), sealed)
        };
        let (first, begun) = view_after(&genesis.tip, 1);
        let (second, end) = view_after(&begun.tip, 2);
        let stored = Box::new(std::iter::empty());
        let mut older =
            OlderRecords::new(&genesis.block.to_record(), &[], None, stored, end.block.to_record()).unwrap();

        assert!(older.verify([&first[..], b"SYNR"].concat().into()).is_err(), "a torn tail");
        older.verify(view_after(&genesis.tip, 9).0).expect("a false branch is valid at first");
        while !older.is_at_start() {
            assert!(older.verify(second.clone()).is_err() && older.refused <= 8);
        }
        older.verify(first).unwrap();
        older.verify(second).unwrap();
        assert!(older.is_complete());
    }

    #[test]
    fn the_same_block_may_have_other_signatures() {
        let mut signed_again = block();
        let original = signed_again.to_record();
        signed_again.node_signature.0[0] ^= 1;
        signed_again.service_signature.0[0] ^= 1;
        assert!(is_same_block(&original, &signed_again.to_record()));
        assert!(!is_same_block(&original, &block().to_record()));

        let malformed = LogRecord { payload: Bytes::new(), ..original.clone() };
        assert!(!is_same_block(&original, &malformed));
        assert!(!is_same_block(&malformed, &malformed));
    }
}
