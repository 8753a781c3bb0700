//! The files with history of a shared snapshot, and a sender that lies about them.

use std::sync::Arc;

use synod_kv::agreed_part;
use synod_lsm::{AgreedFile, Manifest};
use synod_types::NodeId;
use synod_types::boundary::SealedFiles;

use super::PowerLoss;
use crate::world::World;

impl World {
    /// Copies the files in the `manifest` of `sender`, and returns that of `node`; `None` if the sender no longer has them all.
    pub(super) fn copy_agreed_files(
        &mut self,
        node: NodeId,
        sender: NodeId,
        manifest: &[u8],
    ) -> Result<Option<Vec<u8>>, PowerLoss> {
        let [source, target] = [sender, node].map(|id| self.machines[&id].disk.history.clone() as Arc<dyn SealedFiles>);
        let description = agreed_part(manifest).expect("the snapshot is shared");
        let own = Manifest::for_copy(description, &*target, self.node_seeds.bytes()).expect("this version wrote it");
        let sent = Manifest::decode(manifest).expect("this version wrote it");
        let mut previous = Vec::new();
        for (sent, wanted) in sent.agreed_files().zip(own.agreed_files()) {
            let mut leaves = Vec::new();
            let keep = |leaf: &synod_kv::Table| {
                leaves.push(leaf.as_bytes().to_vec());
                Ok(())
            };
            if sent.read(Arc::clone(&source), keep).is_err() {
                return Ok(None);
            }
            self.offer_forged_file(&wanted, &target, &leaves, &previous);
            assert!(is_accepted(&wanted, &target, &leaves), "a node accepts the true file");
            self.copy_step(node)?;
            previous = leaves;
        }
        Ok(Some(own.encode()))
    }

    /// Sometimes sends the `leaves` of `file` with a changed byte, without the last one, or those of an `other` file.
    fn offer_forged_file(
        &mut self,
        file: &AgreedFile,
        disk: &Arc<dyn SealedFiles>,
        leaves: &[Vec<u8>],
        other: &[Vec<u8>],
    ) {
        // Other runs draw nothing.
        if self.swarm.forged_copies_ppm == 0 || other == leaves {
            return;
        }
        let mut forged = leaves.to_vec();
        match self.chance.below(3) {
            0 => {
                // The second half of a leaf has the last value, or offsets.
                let at = self.chance.between(forged[0].len() as u64 / 2, forged[0].len() as u64 - 1) as usize;
                forged[0][at] ^= 1;
            }
            1 => drop(forged.pop()),
            _ => forged = other.to_vec(),
        }
        assert!(!is_accepted(file, disk, &forged), "a node refuses a forged file with history");
        let present = disk.list().expect("this disk can be read").danger_unchecked("the simulator's own list");
        assert!(!present.contains(&file.number()), "a refused file is not on disk");
        self.probes.forged_files_refused += 1;
    }
}

fn is_accepted(file: &AgreedFile, disk: &Arc<dyn SealedFiles>, leaves: &[Vec<u8>]) -> bool {
    let mut copy = file.replace(Arc::clone(disk));
    leaves.iter().try_for_each(|leaf| copy.add(leaf)).and_then(|()| copy.finish()).is_ok()
}
