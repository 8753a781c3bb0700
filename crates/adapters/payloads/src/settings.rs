//! The settings of the adapter.

use serde::Deserialize;
use synod_governance::protocol::{FIRST, Feature};
use synod_kv::{Lookup, Map, Tx};

/// Present while new payloads may have an expiry. So settings without that key write the same as in earlier releases.
static EXPIRY: Map<(), bool> = Map::from_static("payloads.allows_expiry");

/// The settings.
pub struct Settings {
    /// The content that each author may have at a time.
    pub quota_mib: u32,
    /// Whether the [IDs](crate::ids) of lost payloads stay unused. `None` leaves that as it is.
    pub unique_ids: Option<bool>,
    /// Whether new payloads may have an [expiry](crate::expiry). `None` means that they may not.
    pub expiry: Option<bool>,
    /// Whether they name [`REVISION`].
    pub has_revision: bool,
}

/// The revision in which a holder removes only [its own copy](crate::copies). Settings without the key have the first one.
const REVISION: u32 = 2;

impl Settings {
    /// Reads settings. Ledgers contain the reasons of refusals, so an error is that of the first release.
    pub fn parse(text: &[u8]) -> Result<Self, serde_json::Error> {
        if let Ok(RevisedSettings { quota_mib, unique_ids, expiry, revision: REVISION }) = serde_json::from_slice(text)
        {
            return Ok(Self { quota_mib, unique_ids, expiry, has_revision: true });
        }
        if let Ok(SettingsWithExpiry { quota_mib, unique_ids, expiry }) = serde_json::from_slice(text) {
            return Ok(Self { quota_mib, unique_ids, expiry: Some(expiry), has_revision: false });
        }
        if let Ok(LaterSettings { quota_mib, unique_ids }) = serde_json::from_slice(text) {
            return Ok(Self { quota_mib, unique_ids: Some(unique_ids), expiry: None, has_revision: false });
        }
        let first::Settings { quota_mib } = serde_json::from_slice(text)?;
        Ok(Self { quota_mib, unique_ids: None, expiry: None, has_revision: false })
    }
}

/// Allows or forbids an expiry for new payloads. Those that have one expire in any case.
pub fn set_expiry(tx: &mut Tx<'_>, is_allowed: bool) {
    if is_allowed {
        EXPIRY.put(tx, &(), &true);
    } else if allows_expiry(tx) {
        EXPIRY.remove(tx, &());
    }
}

/// Whether new payloads may have an expiry.
pub fn allows_expiry(view: &impl Lookup) -> bool {
    EXPIRY.has(view, &())
}

/// The lowest protocol whose nodes all know these settings.
pub fn protocol_needed(text: &[u8]) -> u32 {
    match Settings::parse(text) {
        Ok(Settings { has_revision: true, .. }) => Feature::OwnCopies.protocol(),
        Ok(Settings { expiry: Some(_), .. }) => Feature::Deletions.protocol(),
        Ok(Settings { unique_ids: Some(_), .. }) => Feature::UniquePayloadIds.protocol(),
        Ok(_) | Err(_) => FIRST,
    }
}

/// New settings with the defaults of a network with this protocol number. `None` if they lack none, or are invalid.
pub fn with_defaults(text: &[u8], protocol: u32) -> Option<String> {
    let Settings { quota_mib, unique_ids, expiry, has_revision } = Settings::parse(text).ok()?;
    let needs_revision = has_revision || Feature::OwnCopies.is_in(protocol);
    let lacks_key = unique_ids.is_none() || expiry.is_none() || needs_revision != has_revision;
    if Feature::Deletions.is_in(protocol) && lacks_key {
        let unique_ids = unique_ids.unwrap_or(true);
        let expiry = expiry.unwrap_or(true);
        let revision = if needs_revision { format!(r#", "revision": {REVISION}"#) } else { String::new() };
        return Some(format!(
            r#"{{"quota_mib": {quota_mib}, "unique_ids": {unique_ids}, "expiry": {expiry}{revision}}}"#
        ));
    }
    if Feature::UniquePayloadIds.is_in(protocol) && unique_ids.is_none() && expiry.is_none() && !has_revision {
        return Some(format!(r#"{{"quota_mib": {quota_mib}, "unique_ids": true}}"#));
    }
    None
}

/// The form from protocol 8 on.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RevisedSettings {
    quota_mib: u32,
    unique_ids: Option<bool>,
    expiry: Option<bool>,
    revision: u32,
}

/// The form from protocol 7 on.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsWithExpiry {
    quota_mib: u32,
    unique_ids: Option<bool>,
    expiry: bool,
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
