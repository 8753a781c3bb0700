//! `synod doctor`: looks for the usual reasons why a node does not start, or does not take part.
//!
//! It tries the steps of a start with the node's own code. Apart from a trial file in each directory, which it removes, it changes nothing.

mod clocks;
mod deadline;
mod health;
mod machine;
mod network;
mod permissions;
mod standing;
mod storage;
mod trial;

use std::process::ExitCode;

use serde::Serialize;
use serde_json::json;
use synod_client::{NETWORK_FILE, NodeEntry};
use synod_daemon::node_dir::{DISK, NO_NETWORK, NODE_CONFIG, NodeDir};
use synod_daemon::platform;
use synod_daemon::rehearsal::host_failure;
use synod_host::NodeConfig;

use crate::cli::DoctorArgs;
use crate::command::onboarding::OWN_APPLICATION;
use crate::failure::Failure;
use crate::output;

pub use self::trial::run_if_trial;

/// The result of one check. Programs rely on the field names.
#[derive(Serialize)]
struct Finding {
    check: &'static str,
    result: Outcome,
    message: String,
    hint: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Ok,
    Skipped,
    Warning,
    Failed,
}

impl Finding {
    fn ok(check: &'static str, message: impl Into<String>) -> Self {
        Self { check, result: Outcome::Ok, message: message.into(), hint: None }
    }

    fn new(check: &'static str, result: Outcome, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { check, result, message: message.into(), hint: Some(hint.into()) }
    }

    fn failed(check: &'static str, failure: &synod_daemon::failure::Failure) -> Self {
        Self::new(check, Outcome::Failed, failure.message(), failure.hint())
    }

    fn text(&self) -> String {
        let result = match self.result {
            Outcome::Ok => "ok",
            Outcome::Skipped => "skipped",
            Outcome::Warning => "warning",
            Outcome::Failed => "FAILED",
        };
        let hint = self.hint.as_ref().map(|hint| format!("{:23}hint: {hint}\n", "")).unwrap_or_default();
        format!("{result:<8} {:<13} {}\n{hint}", self.check, self.message)
    }
}

/// Runs all checks. Exit status 1 if one fails.
///
/// # Errors
/// If the directory has no usable `node.toml`.
pub async fn doctor(args: DoctorArgs, json: bool) -> Result<ExitCode, Failure> {
    let named = args.dir.clone();
    let found = deadline::run(&args.dir, move |_| {
        let dir = NodeDir::find(&named);
        // An organisation without a node has its application in its own directory.
        let has_node = dir.join(NODE_CONFIG).exists() || !named.join(OWN_APPLICATION).exists();
        has_node.then(|| (dir.config(), dir))
    });
    let Some((config, dir)) = found? else {
        let file = args.network.unwrap_or_else(|| args.dir.join(NETWORK_FILE));
        return report(&network::running_nodes(None, Some(&file), args.identity.as_deref(), false).await, false, json);
    };
    let config = config.map_err(|error| host_failure(&error))?;
    let beside = platform::key_file(&dir)?.with_file_name(NETWORK_FILE);
    let network_file = args.network.or(beside.exists().then_some(beside));
    let (network_file, identity) = (network_file.as_deref(), args.identity.as_deref());

    let mut findings = settings(&config);
    // This also raises the limit on open files for the other checks.
    let limits = machine::limits(&config);
    let (key, keys) = machine::key(&dir);
    findings.push(key);
    findings.extend(machine::certificates(&dir));
    let is_running = if dir.join(DISK).exists() {
        findings.push(Finding::new(
            "disk",
            Outcome::Skipped,
            "the node keeps its ledger in its VM",
            "see synod image doctor",
        ));
        NodeEntry::pid_in(&dir).is_some()
    } else {
        findings.push(storage::node_directory(&dir));
        let (of_ledger, is_running) = storage::ledger(&dir, &config);
        findings.extend(of_ledger);
        findings.extend(limits);
        findings.push(machine::worker(&dir, &config));
        is_running
    };
    findings.extend(network::ports(&config, is_running).await);
    findings.extend(network::peers(&dir, &config).await);
    let standing = standing::ask((&dir, &config, keys), network_file, identity).await;
    findings.extend(standing.findings);
    // A node that waits for a vote serves no status.
    let takes_part = is_running && !standing.awaits_vote;
    findings.extend(network::running_nodes(Some((&dir, &config)), network_file, identity, takes_part).await);
    // The running node's own failures weigh more than a probe that has succeeded.
    if findings.iter().any(|finding| finding.check == "archive" && finding.result == Outcome::Failed) {
        findings.retain(|finding| finding.check != "archive" || finding.result != Outcome::Ok);
    }
    report(&findings, is_running, json)
}

fn settings(config: &NodeConfig) -> Vec<Finding> {
    let mut findings = vec![match config.network {
        NO_NETWORK => Finding::new(
            "settings",
            Outcome::Failed,
            "node.toml names no network",
            "run synod network accept with your invitation",
        ),
        network => Finding::ok("settings", format!("of the network {network}")),
    }];
    let warnings = synod_host::rehearsal::warnings(config).into_iter();
    findings.extend(warnings.map(|warning| Finding::new("settings", Outcome::Warning, warning, "correct node.toml")));
    findings
}

fn report(findings: &[Finding], is_running: bool, json: bool) -> Result<ExitCode, Failure> {
    let is_ok = findings.iter().all(|finding| finding.result != Outcome::Failed);
    output::json_or_text(json, &json!({"ok": is_ok, "running": is_running, "findings": findings}), || {
        findings.iter().map(Finding::text).collect()
    })?;
    Ok(if is_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
