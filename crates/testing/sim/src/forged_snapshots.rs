//! A host that falsifies the snapshots of a node's earlier key, with the help of a former node that knows the network's keys.
//!
//! The attempt is a start beside the real one, so it changes nothing in the run.

use std::convert::Infallible;
use std::io;

use bytes::Bytes;
use synod_crypto::{LedgerKeys, NodeKey};
use synod_node::{Config, ReceivedState, SnapshotCopy, Start, open_snapshot};
use synod_types::{Digest, LogIndex, Untrusted};

use crate::check::secrecy::MARKER;
use crate::check::{Checked, violated};
use crate::copy::keys_with;
use crate::machine::Machine;

/// What the host offers in place of the newest snapshot.
#[derive(Clone, Copy, Debug)]
enum Forgery {
    /// That snapshot with other names and messages.
    Changed,
    /// It without its last parts, sealed as if it were complete.
    Truncated,
    /// The state of an earlier snapshot under its first part.
    Old,
}

impl Machine {
    /// Checks that the node starts from no forgery of its newest snapshot, although it has a voucher for the true one. `config` is
    /// that of its next start. Returns whether there was such a snapshot.
    pub(crate) fn refuses_forged_snapshot(&self, network: Digest, config: Config) -> Checked<bool> {
        let forgery = [Forgery::Changed, Forgery::Truncated, Forgery::Old][usize::from(config.seed[0]) % 3];
        let Some((index, parts)) = self.forge(forgery, network, &config.keys) else { return Ok(false) };
        let mut records = self.disk.readable().cloned().map(Untrusted::new);
        let genesis = records.next().expect("a disk holds the genesis block");
        let Ok(mut start) = Start::new(config, genesis) else { return Ok(false) };
        start.accept_snapshots(self.vouchers.clone());
        let parts = parts.into_iter().map(|part| io::Result::Ok(Untrusted::new(part)));
        let is_accepted = start.restore(parts, |_| io::Result::Ok(None)).is_ok()
            && records.all(|record| start.push(record).is_ok())
            && start.check_snapshot_confirmed().is_ok();
        if is_accepted {
            let seen = format!("node {} accepts entry {index}: {forgery:?}", self.id);
            return violated("a node refuses a forged snapshot of its earlier key", seen);
        }
        Ok(true)
    }

    /// The entry and the sealed parts; `None` if the result would be the true snapshot.
    fn forge(&self, forgery: Forgery, network: Digest, keys: &LedgerKeys) -> Option<(LogIndex, Vec<Bytes>)> {
        let forger = NodeKey::from_seed(&[b'f'; 32]);
        let open = |index: &LogIndex| {
            let sealed = self.disk.snapshot(*index)?.iter().map(|part| io::Result::Ok(Untrusted::new(part.clone())));
            let opened = open_snapshot(sealed, network, &forger, |check| keys_with(keys, check)).ok()?;
            opened.map(|part| Some(part.ok()?.to_vec())).collect::<Option<Vec<_>>>()
        };
        let mut indexes = self.vouchers.keys().rev();
        let index = indexes.next()?;
        let honest = open(index)?;
        let mut parts = honest.clone();
        match forgery {
            Forgery::Changed => {
                for part in &mut parts[2..] {
                    for offset in Vec::from_iter(memchr::memmem::find_iter(part, MARKER)) {
                        part[offset].make_ascii_lowercase();
                    }
                }
            }
            Forgery::Truncated => drop(parts.pop()),
            Forgery::Old => drop(parts.splice(1.., open(indexes.next()?)?.into_iter().skip(1))),
        }
        // The parts with requests may differ without changing the state.
        if parts.last() == honest.last() {
            return None;
        }

        let mut state = ReceivedState::new(&parts[0]).ok()?;
        state.share();
        state.expect_certification();
        let keys = keys_with(keys, state.session_keys(&keys.session)?.check_value())?;
        let mut sealed = Vec::new();
        let write = |part| {
            sealed.push(part);
            Ok::<_, Infallible>(())
        };
        let Ok(mut copy) = SnapshotCopy::begin(&state, &keys, &forger, [0; 32], write);
        let Ok(()) = parts.into_iter().skip(1).try_for_each(|part| copy.write(part));
        let Ok(()) = copy.finish(self.manifests.get(index)?);
        Some((*index, sealed))
    }
}
