//! All files of a store, and which of them belong to the state after a run.
//!
//! A node merges as soon as it can, but a merged file replaces its parts only at a fixed later run. So all nodes list the same files
//! after the same run, although their merges take different times.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use synod_kv::{DiskMaps, Runs, State};

use crate::file::{FILES_PER_LEVEL, SortedFile, Span, runs_at};
use crate::files::SortedFiles;
use crate::manifest::{LEVEL_MAX, Manifest};
use crate::segments::Segments;
use crate::snapshots::Rotation;

/// All files of a store. `merging` also has files that have not replaced their parts yet, and parts that a snapshot may still need.
#[derive(Clone)]
pub struct Inventory(pub Manifest);

/// The run from which on a file of this span replaces its parts. Until then, the history grows by a quarter of the file.
pub const fn first_use(span: Span) -> u64 {
    span.last_run + runs_at(span.level) / FILES_PER_LEVEL as u64
}

/// The span that results from the merge of `span` with its neighbours, without its last transaction.
pub fn merged_span(span: Span) -> Span {
    let level = span.level + 1;
    Span { level, last_run: span.last_run.next_multiple_of(runs_at(level)), ..Span::default() }
}

impl Inventory {
    /// The files for a state with these `runs`; `None` if some were not written yet.
    pub fn select(&self, runs: Runs) -> Option<Manifest> {
        let all = &self.0;
        let usable = || all.merging.iter().filter(|file| self.is_in_use(file.span, runs.complete));
        let mut merging: Vec<_> =
            usable().filter(|file| !usable().any(|other| other.span.replaces(file.span))).cloned().collect();
        merging.sort_by_key(|file| file.span.last_run);
        if all.runs.is_none() || merging.iter().map(|file| runs_at(file.span.level)).sum::<u64>() != runs.complete {
            return None;
        }
        let is_used = |file: &&Arc<SortedFile>| file.span.last_run == 0 || first_use(file.span) <= runs.complete;
        let segments = match all.segments.files().last() {
            Some(last) if !is_used(&last) => {
                Arc::new(Segments::new(all.segments.files().iter().filter(is_used).cloned().collect()))
            }
            _ => Arc::clone(&all.segments),
        };
        let is_merged =
            merging.iter().all(|file| !self.will_merge(file.span) || first_use(merged_span(file.span)) > runs.complete);
        let is_agreed = is_merged && all.own.is_empty();
        Some(Manifest { segments, merging, runs: Some(runs), is_agreed, ..all.clone() })
    }

    /// Whether a state with this many `complete` runs has a file of `span`, or one that replaces it. What remains of deleted runs counts at once.
    pub const fn is_in_use(&self, span: Span, complete: u64) -> bool {
        span.last_run <= self.0.deleted_runs || first_use(span) <= complete
    }

    /// Whether a file of `span` will be merged with its neighbours. That never happens once one of them is deleted.
    pub fn will_merge(&self, span: Span) -> bool {
        merged_span(span).preceding_run() >= self.0.deleted_runs
    }

    /// Whether `file` is an index or a part of the open segment.
    pub fn has(&self, file: &Arc<SortedFile>) -> bool {
        self.0.merging.iter().any(|other| Arc::ptr_eq(file, other))
    }

    /// Adds the file of the next run.
    pub fn add_run(&mut self, file: Arc<SortedFile>) {
        let complete = file.span.last_run;
        assert_eq!(self.0.runs.map(|runs| runs.complete + 1), Some(complete), "runs are written in order");
        self.0.runs = Some(Runs { complete, open_bytes: 0 });
        self.0.merging.push(file);
    }

    /// These files without the runs after `run`, none of which has been merged.
    pub fn upto_run(&self, run: u64) -> Self {
        let mut earlier = self.clone();
        earlier.0.merging.retain(|file| file.span.last_run <= run);
        earlier.0.runs = Some(Runs { complete: run, open_bytes: 0 });
        earlier
    }

    /// The files after the last written run.
    pub fn current(&self) -> Manifest {
        self.0.runs.map_or_else(|| self.0.clone(), |runs| self.select(runs).expect("all these runs were written"))
    }

    /// The oldest files of `level` that can be merged, oldest first.
    pub fn due_merge(&self, level: u8) -> Option<Vec<Arc<SortedFile>>> {
        let merging = &self.0.merging;
        let is_due = |file: &&Arc<SortedFile>| {
            let may_merge = file.span.level == level && level < LEVEL_MAX && self.will_merge(file.span);
            may_merge && !merging.iter().any(|other| other.span.replaces(file.span))
        };
        let mut files: Vec<_> = merging.iter().filter(is_due).cloned().collect();
        files.sort_by_key(|file| file.span.last_run);
        files.truncate(FILES_PER_LEVEL);
        (files.len() == FILES_PER_LEVEL).then_some(files)
    }

    /// The greatest key of each map in all files before `first`, with which the open segment begins.
    pub fn keys_before(&self, first: Span) -> impl Iterator<Item = &[u8]> {
        let indexes = self.0.merging.iter().filter(move |file| file.span.last_run <= first.preceding_run());
        let closed = self.0.segments.files().iter().chain(&self.0.own).chain(indexes);
        closed.flat_map(|file| &file.tree.ranges).map(|range| &range.last[..])
    }

    pub fn add_segment(&mut self, segment: SortedFile) {
        if segment.number().is_some() {
            let files = self.0.segments.files().iter().cloned().chain([Arc::new(segment)]);
            self.0.segments = Arc::new(Segments::new(files.collect()));
        }
    }

    /// Removes the files that no state with at least `complete` runs has.
    fn take_replaced(&mut self, complete: u64) -> Vec<Arc<SortedFile>> {
        let used: Vec<_> =
            self.0.merging.iter().map(|file| file.span).filter(|span| first_use(*span) <= complete).collect();
        self.0.merging.extract_if(.., |file| used.iter().any(|span| span.replaces(file.span))).collect()
    }
}

/// The latest files, for other threads.
#[derive(Clone)]
pub struct Latest(Arc<Mutex<Published>>);

struct Published {
    current: Arc<SortedFiles>,
    inventory: Inventory,
    /// The run after which a deletion is due, and has not happened yet.
    due_deletion: Option<u64>,
    /// The complete runs of the states that wait for their files.
    pending: Vec<Weak<u64>>,
    /// The files from before each deletion that such a state precedes, oldest first.
    before_deletions: Vec<Inventory>,
    /// The files of the completed snapshots that the store has not noted yet, oldest first.
    completed: Vec<(Arc<dyn DiskMaps>, Rotation)>,
}

impl Latest {
    pub(crate) fn new(current: SortedFiles) -> Self {
        let inventory = Inventory(current.listed.clone());
        let current = Arc::new(current);
        Self(Arc::new(Mutex::new(Published {
            current,
            inventory,
            due_deletion: None,
            pending: Vec::new(),
            before_deletions: Vec::new(),
            completed: Vec::new(),
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Published> {
        // A panic cannot leave the fields inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The latest files.
    pub fn get(&self) -> Arc<SortedFiles> {
        Arc::clone(&self.lock().current)
    }

    /// Keeps the files for a snapshot of the committed `state`. Call it before the store gets a later state.
    pub fn keep_for(&self, state: State) -> PendingState {
        let runs = Arc::new(state.complete_runs().unwrap_or(0));
        self.lock().pending.push(Arc::downgrade(&runs));
        PendingState { latest: self.clone(), state, _runs: runs }
    }

    /// Tells the store of a completed snapshot with these `files`, even during a long merge. Otherwise it learns of it in
    /// [`follow_snapshots`](crate::Store::follow_snapshots).
    pub fn note_completed(&self, files: Arc<dyn DiskMaps>, rotation: Rotation) {
        self.lock().completed.push((files, rotation));
    }

    pub(crate) fn take_completed(&self) -> Vec<(Arc<dyn DiskMaps>, Rotation)> {
        std::mem::take(&mut self.lock().completed)
    }

    /// Keeps `inventory` for the pending states that precede a deletion.
    pub(crate) fn keep_before_deletion(&self, inventory: Inventory) {
        self.lock().before_deletions.push(inventory);
    }

    /// Publishes `inventory`, after it has taken out the files that are no longer needed. Returns these. `due_deletion` is the
    /// run after which it still awaits a deletion.
    pub(crate) fn publish(&self, inventory: &mut Inventory, due_deletion: Option<u64>) -> Vec<Arc<SortedFile>> {
        // Outside the lock, for which each block waits.
        let listed = inventory.current();
        let mut published = self.lock();
        published.pending.retain(|runs| runs.strong_count() > 0);
        let pending = published.pending.iter().filter_map(Weak::upgrade).map(|runs| *runs);
        let oldest_needed = pending.chain(due_deletion.map(|run| run - 1)).fold(listed.complete_runs(), u64::min);
        published.due_deletion = due_deletion;
        published.before_deletions.retain(|earlier| earlier.0.complete_runs() >= oldest_needed);
        let replaced = inventory.take_replaced(oldest_needed);
        published.current = Arc::new(SortedFiles { pages: Arc::clone(&published.current.pages), listed });
        published.inventory = inventory.clone();
        replaced
    }
}

/// A state that waits for its files, so that a snapshot can list them.
pub struct PendingState {
    latest: Latest,
    state: State,
    _runs: Arc<u64>,
}

impl PendingState {
    /// Whether it would be useless to wait for further writes and merges. A conversion does not count, because it may take hours.
    pub fn is_final(&self) -> bool {
        self.state.runs().is_none()
            || self.files().is_some_and(|files| files.listed.is_agreed || !files.listed.own.is_empty())
    }

    /// The state with the files that the store has now; `None` while one of its complete runs is only in memory, or awaits a deletion.
    pub fn settle(&self) -> Option<State> {
        if self.state.runs().is_none() {
            return Some(self.state.clone());
        }
        Some(self.state.clone().settled_on(Arc::new(self.files()?)))
    }

    fn files(&self) -> Option<SortedFiles> {
        let runs = self.state.runs()?;
        let published = self.latest.lock();
        if published.due_deletion.is_some_and(|run| run <= runs.complete) {
            return None;
        }
        let earlier = published.before_deletions.iter().find(|earlier| earlier.0.complete_runs() >= runs.complete);
        let inventory = earlier.unwrap_or(&published.inventory).clone();
        let pages = Arc::clone(&published.current.pages);
        drop(published);
        Some(SortedFiles { pages, listed: inventory.select(runs)? })
    }
}
