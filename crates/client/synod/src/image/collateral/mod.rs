//! `synod image collateral`: Intel's signed statements about a machine's firmware, without which its quotes prove nothing.

mod service;
#[cfg(test)]
mod tests;

use std::time::SystemTime;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use synod_attest::{Claims, CloudReport, CollateralQuery, Evidence, Platform, Roots, TcbStatus};
use synod_crypto::Certificate;
use synod_describe::events;
use synod_types::Time;

use super::doctor::boot_report;
use crate::cli::ImageCollateralArgs;
use crate::failure::{Failure, Hint};
use crate::output;
use crate::overwrite::replace_older;

/// Fetches and verifies the collateral of a VM, and writes it to a file.
///
/// # Errors
/// If the VM has no quote of TDX, or the service has no valid collateral for it. The file then stays as it is.
pub async fn collateral(args: &ImageCollateralArgs, json: bool) -> Result<(), Failure> {
    let report = boot_report(args.vm.as_deref(), args.dir.as_deref(), args.file.as_deref()).await?;
    let cause = report.error.map(|error| format!(": {error:?}")).unwrap_or_default();
    let quote = report
        .td_quote
        .ok_or(format!("the VM has no quote of Intel TDX{cause}"))
        .hint("other platforms need no collateral")?;
    let claims = renew(args, quote, synod_client::now(), &Roots::production(Vec::new())).await?;
    let Claims { family, valid_until, tcb_status, advisories, .. } = claims;
    let status = tcb_status.expect("Intel's collateral has a verdict");
    let document = json!({
        "file": args.out.display().to_string(), "family": family, "valid_until": valid_until.seconds(),
        "tcb_status": status, "advisories": advisories,
    });
    output::json_or_text(json, &document, || {
        let advisories = if advisories.is_empty() { "none".into() } else { advisories.join(" ") };
        format!(
            "family      {family}\nexpires     {}\nverdict     {status}\nadvisories  {advisories}\n",
            events::time(valid_until)
        )
    })?;
    if status != TcbStatus::UpToDate {
        eprintln!("warning: members must list {status} in tcb_statuses before the node's earlier collateral expires");
    }
    eprintln!("wrote {}\nhint: pass it to the VM with synod image settings or synod image disk", args.out.display());
    Ok(())
}

/// Replaces the file with collateral that endorses `quote`. Returns what both prove.
async fn renew(args: &ImageCollateralArgs, quote: Vec<u8>, now: Time, roots: &Roots) -> Result<Claims, Failure> {
    let query = CollateralQuery::of_quote(&quote)
        .hint("register the machine with Intel, so that its quotes have a certificate")?;
    let issuers = tpm_issuers(args)?;
    let spinner = output::spinner("fetching the collateral");
    let fetched = service::fetch(args.service.as_deref(), &query).await;
    spinner.finish_and_clear();
    let mut collateral = fetched.map_err(|error| {
        let hint = service::hint(args.service.as_deref(), &error);
        Failure::new(error, hint)
    })?;
    if let Some(issuers) = issuers {
        collateral[CloudReport::TPM_ISSUERS_FIELD] = issuers.into();
    }
    if args.discard_earlier {
        collateral[synod_daemon::platform::DISCARDS_EARLIER] = true.into();
    }
    let content = format!("{collateral}\n").into_bytes();
    let evidence =
        Evidence { platform: Platform::Tdx, report: quote, endorsements: vec![content.clone()], release: None };
    let verified =
        evidence.authenticate(now, roots).hint("check this machine's clock, and refresh the cache if you use one")?;
    replace_older(&args.out, &content, "endorsements", is_endorsement)?;
    Ok(verified.stated)
}

/// The issuers that the user names, or else those of the earlier collateral.
fn tpm_issuers(args: &ImageCollateralArgs) -> Result<Option<String>, Failure> {
    if let Some(file) = &args.tpm_issuers {
        return Ok(Some(synod_files::chain(file)?.iter().map(Certificate::to_pem).collect()));
    }
    let earlier: Value = synod_files::json(&args.out, synod_files::SMALL_FILE_BYTES_MAX).unwrap_or_default();
    Ok(earlier[CloudReport::TPM_ISSUERS_FIELD].as_str().map(str::to_owned))
}

/// Whether a file has collateral, or the certificates of a software platform, which `synod node init` writes.
fn is_endorsement(content: &[u8]) -> bool {
    let text = synod_types::text::decode(content).unwrap_or_default();
    expiry(&text).is_some()
        || Certificate::from_pem(&text).is_ok_and(|first| first.common_name().is_some_and(|name| name == "platform"))
}

/// A warning, if `endorsements` are collateral that has expired or soon will.
pub fn expiry_warning(endorsements: &str, now: SystemTime) -> Option<String> {
    let now = Timestamp::try_from(now).ok()?;
    let expiry = expiry(endorsements).filter(|expiry| expiry.duration_since(now) < EXPIRY_NOTICE)?;
    let verb = if expiry <= now { "expired" } else { "expires" };
    Some(format!("Intel's collateral in platform.crt {verb} at {expiry:.0}; renew it with synod image collateral"))
}

/// When the first of Intel's two statements expires.
fn expiry(collateral: &str) -> Option<Timestamp> {
    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
    let collateral = parse(collateral);
    let of = |name| parse(collateral[name].as_str()?)["nextUpdate"].as_str()?.parse::<Timestamp>().ok();
    ["tcb_info", "qe_identity"].into_iter().filter_map(of).min()
}

/// Time enough for a vote, if new collateral has a lower verdict.
const EXPIRY_NOTICE: SignedDuration = SignedDuration::from_hours(7 * 24);
