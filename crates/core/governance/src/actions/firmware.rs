//! Approves a platform's firmware, and withdraws the approval.

use synod_attest::FirmwareId;
use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::{FirmwareEntry, Measurement, Tee};
use crate::format::macros::record;
use crate::limits::FIRMWARE_ENTRIES_MAX;
use crate::tables::{FIRMWARE, Read};

/// Allows nodes to run on this firmware, if their platform is allowed.
pub type ApproveFirmware = FirmwareEntry;

record! {
    /// Withdraws the approval of firmware. Nodes that run on it leave the node list.
    pub struct RemoveFirmware {
        /// The platform.
        pub platform: Tee,
        /// The firmware's id.
        pub id: Measurement,
    }
}

impl ActionHandler for ApproveFirmware {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if FirmwareId::parts(self.platform).is_empty() {
            reasons.push(Reason::PlatformWithoutFirmware { platform: self.platform });
        }
        if self.id.len() != size_of::<FirmwareId>() {
            reasons.push(Reason::FirmwareIdSize { size: self.id.len() });
        }
        match FIRMWARE.get(context.tables.0, &firmware_key(self.platform, &self.id))? {
            Some(known) if known == *self => reasons.push(Reason::NothingChanges),
            None if context.tables.firmware()?.len() >= FIRMWARE_ENTRIES_MAX => {
                reasons.push(Reason::TooManyEntries { what: "firmware IDs" });
            }
            _ => {}
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        FIRMWARE.put(tx, &firmware_key(self.platform, &self.id), self);
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        format!("approve firmware {} on {}", self.id.to_hex(), self.platform)
    }
}

impl ActionHandler for RemoveFirmware {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if !FIRMWARE.has(context.tables.0, &firmware_key(self.platform, &self.id)) {
            reasons.push(Reason::NoSuchEntry { what: "firmware" });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        FIRMWARE.remove(tx, &firmware_key(self.platform, &self.id));
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        format!("remove firmware {} on {}", self.id.to_hex(), self.platform)
    }
}

pub(crate) fn firmware_key(platform: Tee, id: &Measurement) -> (u8, Vec<u8>) {
    (platform as u8, id.to_vec())
}
