//! The entries that a lying leader offers. An entry identifies its history, so the entries of all logs form a tree.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;

use crate::legacy::set::Set;

/// A node, from 1.
pub type NodeId = u8;

/// An entry, by its place in a [`Tree`].
pub type EntryId = u8;

/// The root of each tree, which all nodes have committed.
pub const GENESIS: EntryId = 0;

/// The node that lies in each check.
pub const LIAR: NodeId = 1;

/// What an entry does. Siblings of one kind are still different entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A valid entry that keeps the voters.
    Write,
    /// The most harmful wrong execution: it makes [`LIAR`] the only voter.
    Forged,
    Add(NodeId),
    Remove(NodeId),
}

#[derive(Clone)]
pub struct Entry {
    pub kind: Kind,
    pub parent: EntryId,
    /// This entry and its ancestors.
    pub history: Set,
    /// The changes of voters strictly before this entry.
    pub earlier_changes: Set,
    pub has_valid_history: bool,
    pub voters_before: Set,
    pub voters_after: Set,
}

#[derive(Clone)]
pub struct Tree(Vec<Entry>);

impl Tree {
    /// The tree with these histories, which share only genesis. Entries are numbered in this order, from 1.
    pub fn of_branches(branches: &[&[Kind]]) -> Self {
        branches.iter().fold(Self::genesis(), |tree, branch| tree.with_branch(GENESIS, branch))
    }

    /// Each tree of `count` entries after genesis, in one numbering. Each smaller tree is part of one of them.
    pub fn all(count: usize, kinds: &[Kind]) -> Vec<Self> {
        let mut trees = vec![Self::genesis()];
        for _ in 0..count {
            let mut larger = BTreeMap::new();
            for tree in &trees {
                let children = tree.ids().flat_map(|parent| kinds.iter().map(move |&kind| (parent, kind)));
                let grown = children.filter_map(|(parent, kind)| tree.with_child(parent, kind));
                larger.extend(grown.map(|tree| (tree.shape(GENESIS), tree)));
            }
            trees = larger.into_values().collect();
        }
        trees
    }

    /// Adds a chain of entries after `parent`.
    pub fn with_branch(mut self, mut parent: EntryId, branch: &[Kind]) -> Self {
        for &kind in branch {
            self = self.with_child(parent, kind).expect("each change in the branch applies to its voters");
            parent = self.next_id() - 1;
        }
        self
    }

    pub fn ids(&self) -> impl Iterator<Item = EntryId> + use<> {
        GENESIS..self.next_id()
    }

    /// Whether `entry` is `ancestor`, or follows it.
    pub fn extends(&self, entry: EntryId, ancestor: EntryId) -> bool {
        self[entry].history.contains(ancestor)
    }

    /// Whether no log can contain both entries.
    pub fn conflict(&self, one: EntryId, other: EntryId) -> bool {
        !self.extends(one, other) && !self.extends(other, one)
    }

    /// Whether some entry adds or removes `node`.
    pub fn names(&self, node: NodeId) -> bool {
        self.0.iter().any(|entry| entry.kind == Kind::Add(node) || entry.kind == Kind::Remove(node))
    }

    fn genesis() -> Self {
        let voters = Set::from_iter(1..=4);
        Self(vec![Entry {
            kind: Kind::Write,
            parent: GENESIS,
            history: Set::from_iter([GENESIS]),
            earlier_changes: Set::default(),
            has_valid_history: true,
            voters_before: voters,
            voters_after: voters,
        }])
    }

    /// Returns `None` for a change that adds a voter again, or removes a node that is no voter.
    fn with_child(&self, parent: EntryId, kind: Kind) -> Option<Self> {
        let previous = &self[parent];
        let voters_before = previous.voters_after;
        let voters_after = match kind {
            Kind::Write => voters_before,
            Kind::Forged => Set::from_iter([LIAR]),
            Kind::Add(node) if !voters_before.contains(node) => voters_before.with(node),
            Kind::Remove(node) if voters_before.contains(node) => voters_before.without(node),
            Kind::Add(_) | Kind::Remove(_) => return None,
        };
        let changes = previous.earlier_changes;
        let mut tree = self.clone();
        tree.0.push(Entry {
            kind,
            parent,
            history: previous.history.with(self.next_id()),
            earlier_changes: if previous.voters_before == voters_before { changes } else { changes.with(parent) },
            has_valid_history: previous.has_valid_history && kind != Kind::Forged,
            voters_before,
            voters_after,
        });
        Some(tree)
    }

    fn next_id(&self) -> EntryId {
        self.0.len().try_into().expect("a tree has at most 8 entries")
    }

    /// A text that is equal for subtrees that differ only in their numbering.
    fn shape(&self, root: EntryId) -> String {
        let children = self.ids().skip(1).filter(|&entry| self[entry].parent == root);
        let mut shapes: Vec<_> = children.map(|child| self.shape(child)).collect();
        shapes.sort();
        format!("{:?}[{}]", self[root].kind, shapes.concat())
    }
}

impl Index<EntryId> for Tree {
    type Output = Entry;

    fn index(&self, entry: EntryId) -> &Entry {
        &self.0[usize::from(entry)]
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |id| format!("{id} is {:?} after {}", self[id].kind, self[id].parent);
        formatter.write_str(&Vec::from_iter(self.ids().skip(1).map(describe)).join(", "))
    }
}
