//! The settings of the adapter.

use serde::Deserialize;
use synod_governance::protocol::{FIRST, Feature};

/// The settings.
pub struct Settings {
    /// The content that each author may have at a time.
    pub quota_mib: u32,
    /// Whether the [IDs](crate::ids) of lost payloads stay unused. `None` leaves that as it is.
    pub unique_ids: Option<bool>,
}

impl Settings {
    /// Reads settings. Ledgers contain the reasons of refusals, so an error is that of the first release.
    pub fn parse(text: &[u8]) -> Result<Self, serde_json::Error> {
        if let Ok(LaterSettings { quota_mib, unique_ids }) = serde_json::from_slice(text) {
            return Ok(Self { quota_mib, unique_ids: Some(unique_ids) });
        }
        let first::Settings { quota_mib } = serde_json::from_slice(text)?;
        Ok(Self { quota_mib, unique_ids: None })
    }
}

/// The lowest protocol whose nodes all know these settings.
pub fn protocol_needed(text: &[u8]) -> u32 {
    match Settings::parse(text) {
        Ok(Settings { unique_ids: Some(_), .. }) => Feature::UniquePayloadIds.protocol(),
        Ok(_) | Err(_) => FIRST,
    }
}

/// New settings with the defaults of a network with this protocol number. `None` if they lack none, or are invalid.
pub fn with_defaults(text: &[u8], protocol: u32) -> Option<String> {
    match Settings::parse(text) {
        Ok(Settings { quota_mib, unique_ids: None }) if Feature::UniquePayloadIds.is_in(protocol) => {
            Some(format!(r#"{{"quota_mib": {quota_mib}, "unique_ids": true}}"#))
        }
        Ok(_) | Err(_) => None,
    }
}

/// The form from protocol 6 on.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LaterSettings {
    quota_mib: u32,
    unique_ids: bool,
}

/// The form of the first release. Errors contain the name of the type.
mod first {
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Settings {
        pub quota_mib: u32,
    }
}
