//! Checks that decisions about nodes take effect exactly at their transactions.

use std::collections::BTreeSet;

use synod_ledger::{BlockKind, GovernancePublic, SealedBlock, check_genesis};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{Configuration, ConfigurationChange, Decode, NodeId};

use super::{Checked, Violation, violated};

/// Checks the committed entries: at each transaction, all participants and signers are listed. Returns the final node
/// list and configuration. `voters` are those of the genesis block.
///
/// # Errors
/// The first transaction with an unlisted participant or signer.
pub fn check(committed: &[LogRecord], voters: &[NodeId]) -> Checked<(BTreeSet<NodeId>, Configuration)> {
    let (mut listed, mut configuration) = (BTreeSet::new(), Configuration::default());
    for record in committed {
        let seen = |what: String| format!("entry {}: {what}", record.index);
        let unreadable = |error| Violation { claim: "committed entries can be read", seen: seen(format!("{error}")) };
        match record.kind {
            EntryKind::Engine => continue,
            EntryKind::Configuration => {
                let change = ConfigurationChange::from_bytes(&record.payload).map_err(unreadable)?;
                let Some(next) = configuration.after(change) else {
                    return violated("the configuration changes one node at a time", seen(change.to_string()));
                };
                configuration = next;
                continue;
            }
            EntryKind::Block => {}
        }
        let block = SealedBlock::from_shared(&record.payload).map_err(unreadable)?;
        match block.header.kind {
            BlockKind::Genesis => {
                let (public, _) = check_genesis(&block)
                    .map_err(|error| Violation { claim: "the ledger begins with genesis", seen: error.to_string() })?;
                listed = public.keys.nodes.into_keys().collect();
                configuration = Configuration::of(voters.iter().copied());
            }
            BlockKind::ViewStart | BlockKind::Recovery | BlockKind::Certificate => {}
            BlockKind::Application | BlockKind::Governance | BlockKind::EpochStart => {
                let mut members = configuration.members().chain([block.header.signer]);
                if let Some(node) = members.find(|node| !listed.contains(node)) {
                    let what = seen(format!("node {node} takes part at seqno {}", block.header.first_seqno));
                    return violated("a removal takes effect exactly at its transaction", what);
                }
            }
        }
        if block.header.kind.is_governance() {
            let public = GovernancePublic::from_bytes(&block.public).map_err(unreadable)?;
            listed = public.nodes.map_or(listed, |nodes| nodes.into_keys().collect());
        }
    }
    Ok((listed, configuration))
}
