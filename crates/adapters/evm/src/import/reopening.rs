//! Imports that grow: the importer moves most blocks while the old chain runs, and the rest after its stop.
//!
//! Members vote on the hash of the last block. Further blocks therefore cannot change the meaning of an open proposal:
//! if members accept it, the adapter refuses its settings.

use synod_kv::{Lookup, Tx};
use synod_types::ActorId;

use super::continuation::VERIFIED;
use super::historic::check_importer;
use crate::chain::{Chain, Runtime};
use crate::error::{HttpError, StateError};
use crate::formats::block::Block;
use crate::formats::fork::Forks;
use crate::formats::instance::{Instance, Kind};
use crate::state::store::OPEN;

impl Chain {
    /// Returns the instance as one that takes further blocks. These follow `forks`, because the old chain may have
    /// scheduled a fork since the import began.
    pub(crate) fn reopen(
        &self,
        tx: &mut Tx<'_>,
        runtime: Runtime<'_>,
        actor: ActorId,
        forks: Forks,
    ) -> Result<Instance, HttpError> {
        let mut instance = self.instance.clone();
        if let Kind::Historic { complete, .. } = &mut instance.kind {
            *complete = false;
        }
        check_importer(&instance, actor)?;
        instance.forks = match self.last_begun(tx, runtime)? {
            None => forks,
            Some((number, timestamp)) => instance.forks.rescheduled(&forks, number, timestamp).ok_or_else(|| {
                let message = format!("these forks do not continue those under which block {number} was imported");
                HttpError::new(409, "BlockDiffers", message, "check the forks, or import under another name")
            })?,
        };
        tx.remove(&self.maps.meta, VERIFIED);
        Ok(instance)
    }

    /// The number and the timestamp of the open block, or else of the head.
    fn last_begun(&self, tx: &Tx<'_>, runtime: Runtime<'_>) -> Result<Option<(u64, u64)>, StateError> {
        if let Some(record) = tx.get(&self.maps.meta, OPEN) {
            let header = Block::decode(record.as_slice())?.header;
            return Ok(Some((header.number, header.timestamp)));
        }
        let store = self.store(tx, runtime);
        let Some(number) = store.head()? else { return Ok(None) };
        let head = store.ancestor(number)?.ok_or(StateError::Damaged("head"))?;
        Ok(Some((number, head.timestamp)))
    }
}
