//! Converts the history from before the first run, whose files differ between nodes, to segments.
//!
//! All its entries form one ascending sequence, which is the same on all nodes. Each segment has the next part of that sequence. The old
//! files serve reads until the last segment is complete. Snapshots list the complete segments, so a restart continues after them.

use std::io;
use std::sync::Arc;

use synod_kv::{Merged, State};

use crate::file::{SEGMENT_LEVEL, Span};
use crate::manifest::LEVEL_MAX;
use crate::store::Store;

impl Store {
    /// Whether files from before the first run remain to be converted.
    pub fn is_converting(&self) -> bool {
        self.inventory.0.runs.is_some() && !self.inventory.0.own.is_empty()
    }

    /// Converts one more segment, if there is one. Meanwhile, it [flushes](Self::flush).
    ///
    /// # Errors
    /// If the host cannot write or read. The segment is then begun again at the next call.
    pub fn convert(&mut self, state: &dyn Fn() -> State) -> io::Result<()> {
        if !self.is_converting() {
            return Ok(());
        }
        self.convert_segment(state)?;
        // A deletion may have waited.
        self.flush_below(LEVEL_MAX, state)
    }

    pub(crate) fn convert_segment(&mut self, state: &dyn Fn() -> State) -> io::Result<()> {
        let all = self.inventory.0.clone();
        let last_converted = all.segments.files().iter().rfind(|segment| segment.span.last_run == 0);
        let last_key = last_converted.and_then(|segment| segment.tree.ranges.last());
        let from = last_key.map(|range| [&range.last[..], &[0]].concat()).unwrap_or_default();

        let remaining = all.own.iter().flat_map(|file| &file.tree.ranges).filter(|range| range.last >= from);
        let mut writer = self.begin(SEGMENT_LEVEL, remaining);
        let pages = Arc::clone(&self.pages);
        let mut entries = Merged::new(all.own.iter().map(|file| file.entries(&pages, &from))).peekable();
        while writer.size() < all.converted_bytes
            && let Some(entry) = entries.next()
        {
            let (key, value) = entry.map_err(io::Error::other)?;
            if writer.add(&key, &value)? {
                self.is_within_conversion = true;
                let flushed = self.flush_below(LEVEL_MAX, state);
                self.is_within_conversion = false;
                flushed?;
            }
        }
        self.inventory.add_segment(writer.finish(Span { level: SEGMENT_LEVEL, upto: all.base, last_run: 0 })?);
        if entries.peek().is_none() {
            let converted = std::mem::take(&mut self.inventory.0.own);
            self.retire(converted);
        }
        self.publish();
        Ok(())
    }
}
