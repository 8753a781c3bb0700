//! Writes the format of links without [lanes](Lane), in which each message follows its size.

use bytes::BytesMut;
use synod_types::Time;

use super::{PING_INTERVAL, Sender};
use crate::frame::{FRAME_BYTES_MAX, Lane};

impl Sender {
    pub(super) fn transmit_plain(&mut self, now: Time, out: &mut BytesMut) {
        let queue = &mut self.queues[Lane::Bulk as usize];
        let before = out.len();
        while out.len() - before < FRAME_BYTES_MAX {
            if queue.rest.is_empty() {
                let Some((_, message)) = queue.pop() else { break };
                let size = u32::try_from(message.len()).expect("`push` has checked the size");
                out.extend_from_slice(&size.to_le_bytes());
                queue.rest = message;
            }
            queue.write(queue.rest.len().min(FRAME_BYTES_MAX), out);
        }
        if out.len() == before && now >= self.ping_at {
            out.extend_from_slice(&0u32.to_le_bytes());
        }
        if out.len() > before {
            self.ping_at = now.after(PING_INTERVAL);
        }
    }
}
