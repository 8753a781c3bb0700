//! Logs, and the trees of entries that the liar offers.

use std::collections::BTreeMap;
use std::fmt;

/// An entry together with all entries before it, as a chain digest identifies them.
///
/// Each entry takes a byte, the first entry the lowest. Three bits hold its view, and five its content. `1a.2b` is a log
/// whose first entry has view 1 and content `a`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct History(u64);

pub const GENESIS: History = History(0);

/// The content of the entry that changes the voters. It is printed as `H`.
pub const HANDOVER: u8 = 6;

/// The content of the entry with which an honest leader opens its view. Smaller numbers are the liar's blocks.
pub const OPENING: u8 = 7;

/// `RECORD + index` is the content of the block that records the certificate of the entry `index`.
pub const RECORD: u8 = 8;

impl History {
    /// A log of the liar's blocks with these views.
    pub fn of(views: &[u8]) -> Self {
        views.iter().fold(GENESIS, |log, &view| log.push(view, 0).expect("the log is short"))
    }

    pub fn len(self) -> usize {
        (64 - self.0.leading_zeros() as usize).div_ceil(8)
    }

    /// `None` if the log has eight entries already.
    pub fn push(self, view: u8, content: u8) -> Option<Self> {
        assert!((1..8).contains(&view), "a view has three bits");
        (self.len() < 8).then(|| Self(self.0 | u64::from(content << 3 | view) << (8 * self.len())))
    }

    pub fn prefix(self, len: usize) -> Self {
        if len >= 8 { self } else { Self(self.0 & ((1 << (8 * len)) - 1)) }
    }

    /// The view and the content of each entry.
    fn entries(self) -> impl Iterator<Item = (u8, u8)> {
        self.0.to_le_bytes().into_iter().take(self.len()).map(|byte| (byte & 7, byte >> 3))
    }

    pub fn contains(self, other: Self) -> bool {
        self.prefix(other.len()) == other
    }

    pub fn conflicts_with(self, other: Self) -> bool {
        !self.contains(other) && !other.contains(self)
    }

    /// The entry that changes the voters.
    pub fn handover(self) -> Option<Self> {
        self.entries().position(|(_, content)| content == HANDOVER).map(|place| self.prefix(place + 1))
    }

    /// Whether a handover lies strictly between `base` and this entry.
    pub fn skips_handover(self, base: Self) -> bool {
        self.handover().is_some_and(|handover| handover != self && !base.contains(handover))
    }

    pub fn last_view(self) -> u8 {
        self.entries().last().map_or(0, |(view, _)| view)
    }

    /// The key of Raft's election restriction.
    pub fn rank(self) -> (u8, usize) {
        (self.last_view(), self.len())
    }

    /// The view of the first entries in which two logs differ, if these are twins.
    pub fn twin_view(self, other: Self) -> Option<u8> {
        let (own, theirs) = self.entries().zip(other.entries()).find(|(own, theirs)| own != theirs)?;
        (own.0 == theirs.0).then_some(own.0)
    }

    /// The index of the last entry whose certificate this log records.
    pub fn recorded(self) -> usize {
        self.entries().map(|(_, content)| usize::from(content.saturating_sub(RECORD))).max().unwrap_or(0)
    }

    pub fn backlog(self) -> usize {
        self.len() - self.recorded()
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letter = |content| if content == HANDOVER { 'H' } else { char::from(b'a' + content) };
        let names = Vec::from_iter(self.entries().map(|(view, content)| format!("{view}{}", letter(content))));
        f.write_str(&if names.is_empty() { "genesis".to_string() } else { names.join(".") })
    }
}

/// Every tree with so many entries after the genesis, in which views do not decrease along a branch. With
/// `has_handovers`, some branch has a handover, and none has two.
pub fn all_trees(entries: usize, views: u8, has_handovers: bool) -> Vec<Vec<History>> {
    let mut trees = vec![vec![GENESIS]];
    for _ in 0..entries {
        let mut larger = BTreeMap::new();
        for tree in &trees {
            for &parent in tree {
                for view in parent.last_view().max(1)..=views {
                    let child = |content| parent.push(view, content).filter(|child| !tree.contains(child));
                    let handover = child(HANDOVER).filter(|_| has_handovers && parent.handover().is_none());
                    for child in (0..HANDOVER).find_map(child).into_iter().chain(handover) {
                        let grown = [tree.as_slice(), &[child]].concat();
                        larger.entry(shape(&grown, GENESIS)).or_insert(grown);
                    }
                }
            }
        }
        trees = larger.into_values().collect();
    }
    trees.retain(|tree| tree.iter().any(|entry| entry.handover().is_some()) == has_handovers);
    trees
}

/// A text that is equal for subtrees that differ only in the contents of their ordinary entries.
fn shape(tree: &[History], root: History) -> String {
    let children = tree.iter().filter(|entry| entry.len() == root.len() + 1 && entry.contains(root));
    let mut shapes = Vec::from_iter(children.map(|child| shape(tree, *child)));
    shapes.sort_unstable();
    format!("{} {}({})", root.last_view(), root.handover().is_some(), shapes.concat())
}
