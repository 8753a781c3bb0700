//! Deletes the files from before a [horizon](synod_kv::State::horizon).
//!
//! ```text
//!             deleted runs ▼          horizon ▼
//! segments    ─ gone ─ gone ─ gone ─── gone ─── kept ─── kept
//! index       ─ remains ──┴──────────── kept ────────┴── kept ── open segment
//! ```
//! A file goes once all its entries precede the horizon. So the index, whose files are large, keeps some older entries until a later
//! deletion: [`Manifest::oldest_remaining`] says since when.
//!
//! The entries of maps that calls read must stay for ever, such as the states that Corda has consumed. They move to *remains*, which are
//! files with only these entries. Without such maps, the remains are empty, and nothing is read or written.
//!
//! The block that moves the horizon ends a run. The result depends only on the files that all nodes list after that run, and not on how far
//! the merges of a node have come.
//!
//! The entries that stay may be in an archive that is offline. The store then goes on to write runs up to the next deletion, which is usually a week away. It merges
//! nothing, and offers no files for a snapshot, because a start from there would miss the deletion.

use std::io;
use std::sync::Arc;

use synod_kv::{Memtable, Merged, map_name};
use synod_types::Seqno;
use synod_types::limits::KEY_BYTES_MAX;

use crate::file::{KeyRange, SEGMENT_LEVEL, SortedFile, Span, runs_at};
use crate::inventory::{Inventory, first_use, merged_span};
use crate::manifest::{LEVEL_MAX, Manifest};
use crate::segments::Segments;
use crate::store::{Committed, DueDeletion, Store};

impl Store {
    /// Writes `memtable`, which is the run `run`. The deletion of the files before `horizon` is then [due](Self::delete).
    pub(crate) fn write_before_deletion(
        &mut self,
        memtable: &Memtable,
        run: u64,
        horizon: Seqno,
        state: Committed<'_>,
    ) -> io::Result<()> {
        assert!(self.due_deletion.is_none(), "deletions happen in order");
        // Which maps go to a segment depends on the older files. Other nodes have decided that before this deletion.
        while self.is_converting() {
            self.convert_segment(state)?;
        }
        while let Some(files) = (0..SEGMENT_LEVEL).find_map(|level| self.inventory.due_merge(level)) {
            self.merge(&files, state)?;
        }
        let file = self.write_file(memtable, run)?;
        self.inventory.add_run(file);
        self.due_deletion = Some(DueDeletion { run, horizon });
        Ok(())
    }

    /// Whether a deletion is due, and has not succeeded yet.
    pub const fn awaits_deletion(&self) -> bool {
        self.due_deletion.is_some()
    }

    /// Carries out the deletion that is due. After an error, it stays due.
    pub(crate) fn delete(&mut self, DueDeletion { run, horizon }: DueDeletion) -> io::Result<()> {
        let mut written = Vec::new();
        let mut after = self.inventory.upto_run(run);
        if let Err(error) = self.delete_from(&mut after, horizon, &mut written) {
            self.retire(written);
            return Err(error);
        }
        let later_runs = self.inventory.0.merging.iter().filter(|file| file.span.last_run > run);
        later_runs.for_each(|file| after.add_run(Arc::clone(file)));

        let before = std::mem::replace(&mut self.inventory, after);
        let is_gone = |file: &&Arc<SortedFile>| !self.inventory.0.all().any(|other| Arc::ptr_eq(file, other));
        let gone: Vec<_> = before.0.all().filter(is_gone).cloned().collect();
        self.retire(gone);
        self.latest.keep_before_deletion(before.upto_run(run - 1));
        self.due_deletion = None;
        self.publish();
        Ok(())
    }

    /// Replaces the files of `inventory` that precede `horizon` by their remains. Adds each new file to `written`.
    fn delete_from(
        &mut self,
        inventory: &mut Inventory,
        horizon: Seqno,
        written: &mut Vec<Arc<SortedFile>>,
    ) -> io::Result<()> {
        let current = inventory.current();
        drop_early_segments(inventory, &current);

        let mut segments = Vec::new();
        for segment in current.segments.files() {
            if segment.span.upto >= horizon {
                segments.push(Arc::clone(segment));
                continue;
            }
            let remains = self.remains_of(std::slice::from_ref(segment), segment.span, written)?;
            if remains.number().is_some() {
                segments.push(remains);
            }
        }
        inventory.0.segments = Arc::new(Segments::new(segments));

        let deleted_runs = last_deletable_run(inventory, &current, horizon);
        inventory.0.merging.retain(|file| file.span.preceding_run() >= deleted_runs);
        inventory.0.deleted_runs = deleted_runs;
        for span in spans_upto(deleted_runs) {
            let mut parts = current.merging.clone();
            parts.retain(|part| span.preceding_run() < part.span.last_run && part.span.last_run <= span.last_run);
            let upto = parts.last().expect("the files of a state span all its runs").span.upto;
            inventory.0.merging.push(self.remains_of(&parts, Span { upto, ..span }, written)?);
        }
        Ok(())
    }

    /// A file of this `span` with those entries of `parts` that must stay. Adds it to `written` if it is new.
    fn remains_of(
        &mut self,
        parts: &[Arc<SortedFile>],
        span: Span,
        written: &mut Vec<Arc<SortedFile>>,
    ) -> io::Result<Arc<SortedFile>> {
        if let [only] = parts
            && only.tree.ranges.iter().all(|range| self.must_keep(range))
        {
            return Ok(Arc::clone(only));
        }
        let mut kept: Vec<(&SortedFile, &KeyRange)> = Vec::new();
        for part in parts {
            kept.extend(part.tree.ranges.iter().filter(|range| self.must_keep(range)).map(|range| (&**part, range)));
        }
        let mut writer = self.begin(span.level, kept.iter().map(|(_, range)| *range));
        let entries = kept.iter().map(|(part, range)| {
            let entries = part.entries(&self.pages, &range.first);
            entries.take_while(|entry| !entry.as_ref().is_ok_and(|(key, _)| *key > range.last))
        });
        for entry in Merged::new(entries) {
            let (key, value) = entry.map_err(io::Error::other)?;
            writer.add(&key, &value)?;
        }
        let remains = Arc::new(writer.finish(span)?);
        written.push(Arc::clone(&remains));
        Ok(remains)
    }

    /// Whether calls read any entry of the map of `range`. The range itself must not count, because it depends on the merges so far.
    fn must_keep(&self, range: &KeyRange) -> bool {
        let map = String::from_utf8_lossy(map_name(&range.last));
        let all_keys = &[][..]..=&[u8::MAX; KEY_BYTES_MAX][..];
        self.readers.as_ref().is_none_or(|are_read| are_read(&map, all_keys))
    }
}

/// Drops the index of each segment that is not among the `current` files yet, and the merges of such an index. A slower node writes them only
/// after the deletion, and may then put other maps into the segment.
fn drop_early_segments(inventory: &mut Inventory, current: &Manifest) {
    let is_early = |span: &Span| span.level == SEGMENT_LEVEL && !inventory.is_in_use(*span, current.complete_runs());
    let early: Vec<Span> = inventory.0.merging.iter().map(|file| file.span).filter(is_early).collect();
    inventory.0.merging.retain(|file| !early.iter().any(|span| file.span == *span || file.span.replaces(*span)));
}

/// The last run before `horizon` with which a file ends on every node.
fn last_deletable_run(inventory: &Inventory, current: &Manifest, horizon: Seqno) -> u64 {
    // This node may lag behind with a merge that has taken effect on others.
    let is_within_merged_file = |part: Span| {
        let may_merge = |span: &Span| span.level < LEVEL_MAX && inventory.will_merge(*span);
        let merges = std::iter::successors(Some(part), |span| may_merge(span).then(|| merged_span(*span)));
        merges.into_iter().any(|span| span.last_run > part.last_run && first_use(span) <= current.complete_runs())
    };
    let old = current.merging.iter().map(|file| file.span).filter(|span| span.upto < horizon);
    let ends = old.filter(|span| !is_within_merged_file(*span)).map(|span| span.last_run);
    ends.fold(current.deleted_runs, u64::max)
}

/// The fewest spans that cover the runs up to `last_run`, oldest first and without their last transactions.
fn spans_upto(last_run: u64) -> Vec<Span> {
    let mut spans = Vec::new();
    let mut covered = 0;
    for level in (0..=LEVEL_MAX).rev() {
        while last_run - covered >= runs_at(level) {
            covered += runs_at(level);
            spans.push(Span { level, last_run: covered, ..Span::default() });
        }
    }
    spans
}

impl Manifest {
    /// The oldest transaction whose entries may have survived the deletion before `horizon`, apart from those that calls read.
    pub fn oldest_remaining(&self, horizon: Seqno) -> Seqno {
        let segments = self.segments.files();
        let has_converted_entries = segments.iter().any(|segment| segment.span.last_run == 0);
        if has_converted_entries && self.base >= horizon {
            return Seqno(1);
        }
        let mut first = self.base.next();
        for file in &self.merging {
            let runs = file.span.preceding_run() + 1..=file.span.last_run;
            let has_segment = segments.iter().any(|segment| runs.contains(&segment.span.last_run));
            if file.span.last_run > self.deleted_runs && (file.number().is_some() || has_segment) {
                break;
            }
            first = file.span.upto.next();
        }
        first.min(horizon)
    }
}
