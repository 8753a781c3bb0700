//! The tables that nodes need to check each other before they can decrypt the ledger.

use synod_kv::{State, Tx, WriteSet};

use crate::entries::{Address, FirmwareEntry, NodeEntry};
use crate::format::bounded::Name;
use crate::protocol::Feature;
use crate::tables::{CHIPS, CODE, FIRMWARE, NODES, PROTOCOL, RELEASES, Read, TEES, Tables};

impl Tables<'_> {
    /// The node list and the rules for what nodes run, as writes to empty tables. They are public, so names and addresses of
    /// nodes are left out.
    pub fn public_rules(&self) -> Read<WriteSet> {
        let empty = State::default();
        let mut tx = Tx::new(&empty);
        let name = Name::new("node").expect("a valid name");
        let address = Address::new("node:1").expect("a valid address");
        for (slot, node) in self.nodes()? {
            NODES.put(&mut tx, &slot, &NodeEntry { name: name.clone(), address: address.clone(), ..node });
        }
        for (measurement, entry) in self.code()? {
            CODE.put(&mut tx, &measurement, &entry);
        }
        for entry in RELEASES.range(self.0, ..) {
            let (key, rule) = entry?;
            RELEASES.put(&mut tx, &key, &rule);
        }
        for entry in TEES.range(self.0, ..) {
            let (platform, rule) = entry?;
            TEES.put(&mut tx, &platform, &rule);
        }
        for entry in FIRMWARE.range(self.0, ..) {
            let (key, firmware) = entry?;
            FIRMWARE.put(&mut tx, &key, &FirmwareEntry { name: None, ..firmware });
        }
        for list in self.chips()? {
            CHIPS.put(&mut tx, &(list.platform as u8), &list);
        }
        // Members appraise the node of a recovery under this protocol. Raising it alone must not change the record, because
        // all releases compute the result of that action. So the record shows protocol 8 only from its next change on.
        let mut recorded = self.nodes()?.into_values().filter_map(|node| node.claims);
        if self.has(Feature::SignedDecisions)? {
            PROTOCOL.put(&mut tx, &(), &Feature::SignedDecisions.protocol());
        } else if self.has_hybrid_keys()? {
            PROTOCOL.put(&mut tx, &(), &Feature::HybridKeys.protocol());
        } else if !self.chips()?.is_empty() || recorded.any(|claims| claims.chip_id().is_some()) {
            PROTOCOL.put(&mut tx, &(), &Feature::MachineClaims.protocol());
        } else if self.has(Feature::CloudPlatforms)? && self.uses_clouds()? {
            PROTOCOL.put(&mut tx, &(), &Feature::CloudPlatforms.protocol());
        }
        Ok(tx.into_write_set())
    }

    fn uses_clouds(&self) -> Read<bool> {
        Ok(!self.firmware()?.is_empty()
            || !self.operator_keys()?.is_empty()
            || self.tees()?.keys().any(|platform| platform.needs_rule())
            || self.nodes()?.into_values().filter_map(|node| node.claims).any(|claims| claims.needs_clouds()))
    }
}
