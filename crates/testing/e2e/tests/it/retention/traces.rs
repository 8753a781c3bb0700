//! What a reader with all keys finds of a secret in the files and objects of a node.

use std::fs;
use std::path::Path;

use memchr::memmem;
use synod_crypto::{NetworkKeys, NodeKey};
use synod_daemon::ledger_files;
use synod_e2e::{ObjectStorage, Sandbox};
use synod_enclave::StoredSnapshots;
use synod_host::{SealedKind, files_in};
use synod_ledger::SealedBlock;
use synod_lsm::Manifest;
use synod_node::{open_manifest, open_snapshot};
use synod_types::{Decode, Digest, Seqno};

use crate::wall::keys::restored_keys;

/// How much ciphertext identifies a file or a block.
const SAMPLE_BYTES: usize = 32;

/// A piece of ciphertext from a place that has a secret. It shows that place under any name, and in any container.
#[derive(Debug)]
pub struct Trace {
    pub place: String,
    sample: Vec<u8>,
}

/// Has the keys of a network that is still in its first epoch.
pub struct Reader {
    network: Digest,
    keys: NetworkKeys,
    node_key: NodeKey,
}

impl Reader {
    pub fn of(sandbox: &Sandbox) -> Self {
        let (keys, mut node_keys) = restored_keys(sandbox);
        let genesis = ledger_files::first_record(&sandbox.nodes[0].dir.join("ledger")).unwrap();
        Self {
            network: SealedBlock::from_bytes(&genesis.payload).unwrap().header.network,
            keys: NetworkKeys { service: keys.service.clone(), session: keys.session[0].clone() },
            node_key: node_keys.remove(0),
        }
    }

    /// Decrypts all snapshots of the stopped node in `dir`, and the files with history on its disk that they list. Returns those that have `secret`.
    pub fn search(&self, dir: &Path, secret: &[u8]) -> Vec<Trace> {
        let local_history = files_in(&dir.join("ledger"), SealedKind::History);
        let snapshots = StoredSnapshots::new(files_in(&dir.join("ledger"), SealedKind::Snapshot));
        let has_secret = |bytes: &[u8]| memmem::find(bytes, secret).is_some();
        let find_keys = |_| Some(self.keys.clone());
        let mut traces = Vec::new();
        for index in snapshots.list().unwrap() {
            let mut sealed: Vec<_> = snapshots.parts(index).map(Result::unwrap).collect();
            let mut parts = open_snapshot(snapshots.parts(index), self.network, &self.node_key, find_keys).unwrap();
            if parts.any(|part| has_secret(&part.unwrap())) {
                let state = sealed.swap_remove(1).danger_unchecked("a sample");
                traces.push(Trace { place: format!("snapshot {index}"), sample: state[..SAMPLE_BYTES].to_vec() });
            }

            let last_number = snapshots.parts(index).count() - 1;
            let ends = [0, last_number].map(|number| snapshots.parts(index).nth(number).unwrap().unwrap());
            let manifest = open_manifest(ends, last_number as u32, self.network, &self.node_key, find_keys).unwrap();
            // A bucket has the same ciphertext as the disk had, so earlier traces show those files there.
            let files = Manifest::decode(&manifest).unwrap();
            for file in files.agreed_files().filter(|file| local_history.size(file.number()).is_ok()) {
                let mut is_found = false;
                let search_page = |page: &synod_kv::Table| {
                    is_found |= (0..page.count()).any(|row| has_secret(&page.key(row)) || has_secret(page.value(row)));
                    Ok(())
                };
                file.read(local_history.clone(), search_page).unwrap();
                if is_found {
                    let sample =
                        local_history.read(file.number(), 0, SAMPLE_BYTES).unwrap().danger_unchecked("a sample");
                    traces.push(Trace { place: format!("history {}", file.number()), sample: sample.to_vec() });
                }
            }
        }
        traces
    }
}

impl Trace {
    /// The encrypted part of the block with the transaction `seqno`. It is the same on all nodes.
    pub fn of_block(dir: &Path, seqno: Seqno) -> Self {
        let mut records = ledger_files::records(dir).unwrap().map(Result::unwrap);
        let record = records.find(|record| seqno.0 < record.first_seqno.0 + u64::from(record.count)).unwrap();
        let sample = SealedBlock::from_bytes(&record.payload).unwrap().application[..SAMPLE_BYTES].to_vec();
        Self { place: format!("block {}", record.index), sample }
    }
}

/// Says which of the `traces` are in which file below `dir`.
pub fn in_files(dir: &Path, traces: &[Trace]) -> Vec<String> {
    let search = |entry: fs::DirEntry| match entry.file_type().unwrap() {
        kind if kind.is_dir() => in_files(&entry.path(), traces),
        kind if kind.is_file() => {
            found_in(&entry.path().display().to_string(), &fs::read(entry.path()).unwrap(), traces)
        }
        _ => Vec::new(),
    };
    fs::read_dir(dir).unwrap().map(Result::unwrap).flat_map(search).collect()
}

/// Says which of the `traces` are in which object of `storage`.
pub fn in_objects(storage: &ObjectStorage, traces: &[Trace]) -> Vec<String> {
    let objects = storage.objects("");
    let listed = objects.list("").unwrap().into_iter().filter(|(_, size)| *size > 0);
    listed.flat_map(|(name, size)| found_in(&name, &objects.get(&name, 0..size).unwrap(), traces)).collect()
}

fn found_in(name: &str, bytes: &[u8], traces: &[Trace]) -> Vec<String> {
    let found = traces.iter().filter(|trace| memmem::find(bytes, &trace.sample).is_some());
    found.map(|trace| format!("{name} has {}", trace.place)).collect()
}
