//! What must hold after each operation.

use synod_types::NodeId;

use super::Explorer;
use crate::backend::{Backend, Request};
use crate::consortium::Actor;
use crate::operation::Kind;
use crate::record::{Place, Record};
use crate::violation::{Checked, violated};

impl<B: Backend> Explorer<'_, B> {
    /// Checks the network and a sample of the records, or all records after an operation that concerns all readers.
    pub(super) async fn check_after(&self, kind: Kind) -> Checked {
        self.check_commits().await?;
        for node in self.consortium().listed() {
            let serves_adapters = async || Ok(self.await_node(node).await?.serves_adapters);
            self.expect("each node serves the adapters as members have set them", node, serves_adapters).await?;
            self.await_older_records(node).await?;
        }
        self.check_deletions().await?;
        self.check_shares().await?;
        self.check_former_keys().await?;
        let concerns_all = matches!(kind, Kind::ReplaceActorKey | Kind::Recover);
        self.check_records(if concerns_all { usize::MAX } else { SAMPLE }).await
    }

    /// Checks the readers and the receipts of all records.
    ///
    /// # Errors
    /// The first violation.
    pub async fn check_all_records(&self) -> Checked {
        self.check_records(usize::MAX).await
    }

    /// Writes to each adapter. All nodes run, so a payload must reach its holders.
    async fn check_commits(&self) -> Checked {
        for adapter in self.application.adapters() {
            let record = self.application.write(adapter).await?;
            if let Place::Payload { id, is_stored: false } = record.place {
                let author = self.consortium().actor(record.author).expect("it has just written");
                let is_stored = async || self.application.upload(author, &record, id).await;
                self.expect("running holders store a payload", &record, is_stored).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn await_older_records(&self, node: NodeId) -> Checked {
        let is_complete = async || Ok(self.await_node(node).await?.has_older_records);
        self.expect("a new node fetches the older records", node, is_complete).await
    }

    pub(super) async fn check_shares(&self) -> Checked {
        let holders = self.consortium().owners();
        self.backend.verify_shares(&holders, self.lose_share_key(&holders)).await
    }

    async fn check_former_keys(&self) -> Checked {
        for key in self.former_keys() {
            let response = self.backend.send(key, &Request::get("log", "1")).await?;
            if response.status != 403 {
                return violated("a replaced or removed key has no rights", format!("{response:?} for {key:?}"));
            }
        }
        Ok(())
    }

    /// Looks for the files of all payloads, and checks up to `count` each of the records and the lost records.
    async fn check_records(&self, count: usize) -> Checked {
        let consortium = self.consortium();
        let records = self.knowledge.records();
        for record in &records {
            if record.stored_payload().is_some() && self.copies(record).is_empty() {
                return violated("a payload keeps a copy", format!("no listed node has {record:?}"));
            }
        }
        for record in self.dice.sample(records, count) {
            for &reader in &consortium.actors {
                self.check_reader(reader, &record).await?;
            }
            // Only its author gets the receipt of a private record.
            if let Some(author) = consortium.actor(record.author) {
                self.backend.verify_receipt(author, &record).await?;
            }
        }
        let lost = self.knowledge.facts().lost.clone();
        for record in self.dice.sample(lost, count) {
            self.check_lost(&record).await?;
        }
        Ok(())
    }

    /// Checks that an actor finds a record, and gets the content of a payload, exactly if it may read it.
    async fn check_reader(&self, reader: Actor, record: &Record) -> Checked {
        let is_found = self.application.finds(reader, record).await?;
        if !is_found && self.has_expired(record).await? {
            return Ok(());
        }
        check_access(reader, record, is_found)?;
        let Some(id) = record.stored_payload() else { return Ok(()) };
        let node = self.dice.pick(&self.copies(record));
        let content = self.backend.download(reader, node, id).await?;
        if content.as_ref().is_some_and(|content| content != record.content.as_bytes()) {
            return violated("no ID names two things", format!("node {node} has another content for {record:?}"));
        }
        check_access(reader, record, content.is_some())
    }

    /// Checks that the IDs of a record that a recovery has lost name nothing else.
    async fn check_lost(&self, record: &Record) -> Checked {
        if self.backend.is_committed(record.txid).await? {
            return violated("no ID names two things", format!("another transaction has the ID of {record:?}"));
        }
        let consortium = self.consortium();
        // The recovery may have lost the adapter too.
        if !consortium.has_adapter(record.adapter()) {
            return Ok(());
        }
        for reader in consortium.actors {
            if self.application.finds(reader, record).await? {
                return violated("a recovery keeps nothing from after its backup", format!("{record:?}"));
            }
        }
        Ok(())
    }

    /// The listed nodes of its holders that have the file, if this is a stored payload.
    pub(super) fn copies(&self, record: &Record) -> Vec<NodeId> {
        let Some(id) = record.stored_payload() else { return Vec::new() };
        let consortium = self.consortium();
        let nodes = record.readers.iter().flat_map(|holder| consortium.nodes_of(*holder));
        nodes.filter(|node| self.backend.payloads(*node).contains(&id)).collect()
    }
}

fn check_access(reader: Actor, record: &Record, is_found: bool) -> Checked {
    let may_read = reader.id == record.author || record.readers.contains(&reader.id);
    match (may_read, is_found) {
        (true, false) => violated("an actor reads all that it could read before", format!("{reader:?}, {record:?}")),
        (false, true) => violated("an actor reads nothing more than before", format!("{reader:?}, {record:?}")),
        _ => Ok(()),
    }
}

/// How many records are read after most operations.
const SAMPLE: usize = 4;
