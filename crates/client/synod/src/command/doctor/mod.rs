//! `synod doctor`: looks for the usual reasons why a node does not start, or does not take part. Changes nothing.

mod machine;
mod network;

use std::process::ExitCode;

use serde::Serialize;
use serde_json::json;
use synod_client::NETWORK_FILE;
use synod_daemon::node_dir::{NO_NETWORK, NODE_CONFIG, NodeDir};

use crate::cli::DoctorArgs;
use crate::command::onboarding::{NODE, OWN_APPLICATION};
use crate::failure::{Failure, Hint};
use crate::output;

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
    let inner = args.dir.join(NODE);
    let dir = NodeDir::new(if inner.join(NODE_CONFIG).exists() { inner } else { args.dir.clone() });
    // An organisation without a node has its application in its own directory.
    if args.dir.join(OWN_APPLICATION).exists() && !dir.join(NODE_CONFIG).exists() {
        let file = args.network.unwrap_or_else(|| args.dir.join(NETWORK_FILE));
        return report(&network::running_nodes(None, Some(&file), args.identity.as_deref(), false).await, false, json);
    }
    let config = dir.config().hint("set --dir to the directory of a node, or correct its node.toml")?;
    let is_running = super::node::is_running(&dir);
    let beside = std::path::absolute(&*dir).hint("set --dir")?.with_file_name(NETWORK_FILE);
    let network_file = args.network.or(beside.exists().then_some(beside));

    let mut findings = vec![match config.network {
        NO_NETWORK => Finding::new(
            "settings",
            Outcome::Failed,
            "node.toml names no network",
            "run synod network accept with your invitation",
        ),
        network => Finding::ok("settings", format!("of the network {network}")),
    }];
    findings.push(machine::key(&dir));
    findings.extend(machine::certificates(&dir));
    findings.push(machine::disk(&config));
    findings.extend(network::ports(&config, is_running).await);
    findings.extend(network::peers(&dir, &config).await);
    findings.extend(
        network::running_nodes(Some((&dir, &config)), network_file.as_deref(), args.identity.as_deref(), is_running)
            .await,
    );
    report(&findings, is_running, json)
}

fn report(findings: &[Finding], is_running: bool, json: bool) -> Result<ExitCode, Failure> {
    let is_ok = findings.iter().all(|finding| finding.result != Outcome::Failed);
    output::json_or_text(json, &json!({"ok": is_ok, "running": is_running, "findings": findings}), || {
        findings.iter().map(Finding::text).collect()
    })?;
    Ok(if is_ok { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
