//! Fetches records again that this node's disk has damaged. The request is that for [older records](super::older_records).

use bytes::BytesMut;
use synod_ledger::{Excerpt, KnownKeys};
use synod_types::LogIndex;
use synod_types::boundary::LogRecord;
use synod_types::chunk::Scan;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::copy::{Asked, BUSY, FRAME_BYTES_MAX, RECORDS, SILENCE_MAX, invalid};
use crate::frame::read_frame_into;
use crate::idle::IdleTimeout;
use crate::locked::{LockedNode, public_part};
use crate::provisioning::ProvisionError;
use crate::stored::StoredLedger;

impl LockedNode {
    /// The network's keys as this node's own `ledger` shows them: up to its newest snapshot, and from there up to the first damage.
    /// So they cover the blocks before the first damaged record of the ledger.
    pub fn known_keys(&self, ledger: &StoredLedger) -> KnownKeys {
        // Without a snapshot, the ledger shows the same keys.
        let snapshots = ledger.snapshots.list().unwrap_or_default();
        let public = |index| public_part(&ledger.snapshots, index, self.network, &self.own);
        let snapshot = snapshots.into_iter().find_map(public);
        let from = snapshot.as_ref().map_or(LogIndex(1), |state| state.index.next());
        let mut keys = KnownKeys::new(self.network, snapshot.map(|state| state.key_history));
        for record in (ledger.records)(from) {
            let Ok(record) = record else { break };
            if record.check(|record| keys.learn(&record)).is_err() {
                break;
            }
        }
        keys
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
