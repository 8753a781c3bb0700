//! The outline before a horizon, which is all that nodes keep of the blocks that they delete.
//!
//! The nodes that agree to a horizon each compute the digest of that outline. A node later checks its own outline against the digest, before it
//! deletes the blocks. If it lacks them or its outline is damaged, it takes the outline from any peer, which may lie.

use std::io;
use std::time::Instant;

use bytes::BytesMut;
use synod_governance::entries::Horizon;
use synod_ledger::Verifier;
use synod_types::boundary::LogRecord;
use synod_types::chunk::{append_record, read_record};
use synod_types::{Decode, Decoder, Digest, LogIndex};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc::Sender;
use tokio::time::timeout;

use crate::copy::{
    Asked, BUSY, FRAME_BYTES, FRAME_BYTES_MAX, FRAME_TIME_MAX, Frame, HORIZON, OUTLINE, SILENCE_MAX, begin_frame,
    invalid, is_too_slow, send_frame,
};
use crate::frame::{read_frame, read_frame_into};
use crate::idle::IdleTimeout;
use crate::locked::LockedNode;
use crate::provisioning::ProvisionError;
use crate::stored::{StoredLedger, is_in_outline};

/// The verified blocks of an outline, after the genesis block.
struct VerifiedOutline {
    verifier: Verifier,
    blocks: Vec<LogRecord>,
    bytes: u64,
}

impl VerifiedOutline {
    fn begin(network: Digest, ledger: &StoredLedger) -> Result<Self, ProvisionError> {
        let genesis = (ledger.records)(LogIndex(1)).next().ok_or_else(|| invalid("the ledger is empty"))??;
        let mut verifier = Verifier::new();
        let (_, tip) = verifier.skip_to(&genesis.danger_unchecked(VERIFIED)).map_err(invalid)?;
        if tip.network != network {
            return Err(invalid("the ledger belongs to another network"));
        }
        Ok(Self { verifier, blocks: Vec::new(), bytes: 0 })
    }

    fn add(&mut self, block: LogRecord) -> Result<(), ProvisionError> {
        self.verifier.skip_to(&block).map_err(invalid)?;
        self.bytes += block.payload.len() as u64;
        // Otherwise, each block would keep its whole file or frame in memory.
        self.blocks.push(LogRecord { payload: block.payload.to_vec().into(), ..block });
        Ok(())
    }
}

impl StoredLedger {
    /// The horizon at the block `index` of the ledger of `network`, and the verified outline before it.
    ///
    /// # Errors
    /// If no block has that index, or the outline is unreadable or invalid.
    pub fn horizon_at(&self, network: Digest, index: LogIndex) -> Result<(Horizon, Vec<LogRecord>), ProvisionError> {
        let mut outline = VerifiedOutline::begin(network, self)?;
        for record in self.outline_and_rest(index) {
            let record = record?.danger_unchecked(VERIFIED);
            if record.index < index {
                if is_in_outline(&record) {
                    outline.add(record)?;
                }
                continue;
            }
            let digest = outline.verifier.outline_digest();
            let (block, _) = outline.verifier.skip_to(&record).map_err(invalid)?;
            let horizon = Horizon {
                index: block.header.index.0,
                seqno: block.header.first_seqno.0,
                time: block.header.time.0,
                outline: digest,
                outline_bytes: outline.bytes,
            };
            return Ok((horizon, outline.blocks));
        }
        Err(invalid("the ledger ends before the horizon"))
    }

    /// Sends the blocks of the outline between the genesis block and the block `before`.
    pub(crate) fn send_outline_before(&self, before: LogIndex, sender: &Sender<Frame>) -> io::Result<()> {
        let mut frame = begin_frame(OUTLINE);
        let mut sent_at = Instant::now();
        for record in self.outline_and_rest(before) {
            let record = record?.danger_unchecked("the receiver verifies the outline");
            if record.index >= before {
                break;
            }
            if is_in_outline(&record) {
                let mut bytes = Vec::new();
                append_record(&record, &mut bytes);
                frame.bytes(&bytes);
            }
            // The receiver gives up on silence.
            if frame.size() >= FRAME_BYTES || sent_at.elapsed() >= SILENCE_MAX / 4 {
                send_frame(sender, std::mem::replace(&mut frame, begin_frame(OUTLINE)).finish().into())?;
                sent_at = Instant::now();
            }
        }
        send_frame(sender, frame.finish().into())
    }
}

impl LockedNode {
    /// Asks a running node for the horizon in force, and also returns the digest of its key. It may lie. The caller limits the time.
    ///
    /// # Errors
    /// If the connection fails, or the other node sends something else.
    pub async fn request_horizon<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: S,
    ) -> Result<(Digest, Option<Horizon>), ProvisionError> {
        let (mut tls, peer) = self.request_copy(io, Asked::Horizon).await?;
        match read_frame(&mut tls, 2 + size_of::<Horizon>()).await?.split_first() {
            Some((&HORIZON, horizon)) => Ok((peer.key, Option::from_bytes(horizon)?)),
            _ => Err(invalid("the other node sends no horizon")),
        }
    }

    /// Asks a running node for the outline before `horizon`, which follows the genesis block in `ledger`.
    ///
    /// # Errors
    /// If the node sends another outline or is too slow, or the connection fails.
    pub async fn fetch_outline<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: S,
        ledger: &StoredLedger,
        horizon: &Horizon,
    ) -> Result<Vec<LogRecord>, ProvisionError> {
        let mut outline = VerifiedOutline::begin(self.network, ledger)?;
        let (mut tls, _) = self.request_copy(io, Asked::Outline { before: LogIndex(horizon.index) }).await?;
        let mut tls = IdleTimeout::new(&mut tls, SILENCE_MAX);
        let mut buffer = BytesMut::new();
        let begun = Instant::now();
        while outline.bytes < horizon.outline_bytes {
            if is_too_slow(outline.bytes, begun) {
                return Err(invalid("the other node sends the outline too slowly"));
            }
            let frame = timeout(FRAME_TIME_MAX, read_frame_into(&mut tls, FRAME_BYTES_MAX, &mut buffer));
            let frame = frame.await.map_err(io::Error::from)??;
            let mut input = match frame.split_first() {
                Some((&OUTLINE, blocks)) => Decoder::new(blocks),
                Some((&BUSY, _)) => return Err(ProvisionError::Busy),
                _ => return Err(invalid("the other node does not have the outline before the horizon")),
            };
            while !input.rest().is_empty() {
                let block = read_record(&frame.slice_ref(input.bytes(FRAME_BYTES_MAX)?)).map_err(invalid)?;
                // The digest does not cover other blocks.
                if !is_in_outline(&block) {
                    return Err(invalid("the other node sends a block that belongs to no outline"));
                }
                outline.add(block)?;
            }
        }
        if outline.verifier.outline_digest() != horizon.outline {
            return Err(invalid("the other node sends another outline than the nodes have agreed on"));
        }
        Ok(outline.blocks)
    }
}

const VERIFIED: &str = "the verifier checks each block that is used";
