//! The reasons for refusing a node.

use crate::claims::{CodeId, FirmwareId, TcbStatus};
use crate::platform::Platform;
use crate::release::Publisher;
use crate::tee::Tee;

/// A violated rule. The message says what was found, and what is required.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// The host may debug the node.
    #[error("debugging is on, so the host can read the node's memory; it must be off")]
    Debug,
    /// The host may migrate the node.
    #[error("migration is on, so the host can move the node's memory to another machine; it must be off")]
    Migratable,
    /// The report comes from a lower privilege level, which the code of a higher one controls.
    #[error("the report was requested at privilege level {found}; the level must be 0")]
    PrivilegeLevel {
        /// The level (VMPL).
        found: u32,
    },
    /// Nodes may not run on this platform.
    #[error("the platform is {found}; the members allow {}", list(allowed))]
    Platform {
        /// The platform.
        found: Platform,
        /// The platforms that the members allow.
        allowed: Vec<Platform>,
    },
    /// A component is too old.
    #[error(
        "the component {component} has {}; the members require version {required} or newer",
        found.map_or_else(|| "no version".to_owned(), |found| format!("version {found}"))
    )]
    Tcb {
        /// The component.
        component: String,
        /// Its version; `None` if the platform has no such component.
        found: Option<u32>,
        /// The lowest accepted version.
        required: u32,
    },
    /// Intel's verdict is not accepted.
    #[error(
        "Intel's verdict on the platform's firmware is {found}; the members require UpToDate or a listed exception"
    )]
    TcbStatus {
        /// The verdict.
        found: TcbStatus,
    },
    /// An open advisory affects the platform.
    #[error("the advisory {found} affects the platform; the members require a platform without it")]
    Advisory {
        /// The advisory.
        found: String,
    },
    /// The members denied the build.
    #[error("the members denied the code {code}; the node must run other code")]
    CodeDenied {
        /// The build.
        code: CodeId,
    },
    /// No vote and no release covers the build.
    #[error("the code {code} is unknown; it needs the members' approval or a signed release")]
    CodeUnknown {
        /// The build.
        code: CodeId,
    },
    /// The release is for other builds.
    #[error("the signed release does not name the code {code}; the node must present the release of its own code")]
    NotInRelease {
        /// The build.
        code: CodeId,
    },
    /// The members do not accept the publisher.
    #[error("the release is from {} for {}; the members must accept this publisher first", found.issuer, found.feed)]
    Publisher {
        /// The publisher.
        found: Publisher,
    },
    /// The release is too old.
    #[error("the release has security version {found}; the members require {required} or newer")]
    ReleaseSvn {
        /// The version.
        found: u64,
        /// The lowest accepted version.
        required: u64,
    },
    /// Like [`Self::Platform`], if the found platform or an allowed one [needs a rule](Tee::needs_rule).
    #[error("the platform is {found}; the members must allow it by name: propose set_tee_rule with platform = \"{}\"", found.name())]
    PlatformNotNamed {
        /// The platform.
        found: Tee,
    },
    /// No vote covers the firmware.
    #[error(
        "the firmware {firmware} is not approved; if it is genuine, propose approve_firmware with platform = \"{}\" and this id",
        platform.name()
    )]
    FirmwareUnknown {
        /// The platform.
        platform: Tee,
        /// The firmware.
        firmware: FirmwareId,
    },
    /// The platform proves nothing without approved firmware, and the claims name none.
    #[error("the firmware is unknown; the node needs new evidence")]
    NoFirmware,
    /// AMD may have revoked the key that certified the chip.
    #[error("an unknown signing key (ASK) certified the chip; the node must present AMD's current certificates")]
    AskUnknown,
    /// The members list the platform's chips, and not this one.
    #[error("the chip {chip} is not listed; if you know where it is, propose set_chips with it and the listed ones")]
    ChipNotListed {
        /// The chip's ID.
        chip: synod_types::Digest,
    },
    /// The members list the platform's chips, and have admitted the node before protocol 6.
    #[error("the chip is unknown; the node needs new evidence")]
    NoChip,
}

fn list(platforms: &[Platform]) -> String {
    match platforms {
        [] => "none".to_owned(),
        _ => platforms.iter().map(Platform::to_string).collect::<Vec<_>>().join(", "),
    }
}
