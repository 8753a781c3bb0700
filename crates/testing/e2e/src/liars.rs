//! Makes a node of a sandbox lie. The sandbox must come from [`Sandbox::with_lying`].

use std::fs;
use std::path::PathBuf;

use crate::{Sandbox, leader, status, wait_until, write_until};

/// The role in which a node can tell its lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LiarRole {
    /// It lies about blocks or requests.
    Leader,
    /// It lies about its votes or its speculations.
    Follower,
}

impl Sandbox {
    /// Makes a node begin to lie, for example with `equivocate`.
    ///
    /// # Panics
    /// If the program was built without the feature `adversary`.
    pub fn lie(&self, node: u64, lie: &str) {
        let file = self.order_lie(node, lie);
        wait_until("the node begins to lie", || (!file.exists()).then_some(()));
    }

    /// Makes a node in `role` lie, and calls `provoke` with its slot until any node has a proof. Returns the slot.
    ///
    /// On a busy machine, an election may give the liar another role before it has lied. This function then causes more elections.
    ///
    /// # Panics
    /// If the lie is never proven.
    pub fn catch_liar(&self, role: LiarRole, lie: &str, provoke: impl FnMut(u64)) -> u64 {
        let liar = match role {
            LiarRole::Leader => leader(self).id,
            LiarRole::Follower => self.any_follower(),
        };
        self.catch_node(liar, role, lie, provoke)
    }

    /// Like [`Self::catch_liar`], with a node that the caller has chosen.
    ///
    /// # Panics
    /// If no node has a proof in time.
    pub fn catch_node(&self, liar: u64, role: LiarRole, lie: &str, mut provoke: impl FnMut(u64)) -> u64 {
        self.lie(liar, lie);
        write_until("a node has a proof of the lie", || {
            provoke(liar);
            // A proof deposes a lying leader. So ask for the leader first: if no proof exists afterwards, the election had another cause.
            let leading = leader(self);
            if self.has_proof() {
                return Some(liar);
            }
            let current_role = if leading.id == liar { LiarRole::Leader } else { LiarRole::Follower };
            if current_role != role {
                // A node tells some lies only once, and the election may have dropped the block with the lie.
                self.order_lie(liar, lie);
                leading.pause_for_an_election();
            }
            None
        })
    }

    /// Writes the file that the node removes when it begins to lie.
    fn order_lie(&self, node: u64, lie: &str) -> PathBuf {
        let file = self.dir.join(node.to_string());
        fs::write(&file, lie).expect("a file can be written");
        file
    }

    fn any_follower(&self) -> u64 {
        let find = || status(self).into_iter().find(|node| node.role.as_deref() == Some("follower"));
        wait_until("a node follows", find).id
    }

    fn has_proof(&self) -> bool {
        let listed = self.synod(&["node", "proofs", "--json"]);
        listed.status == 0 && listed.json()["proofs"][0].is_object()
    }
}
