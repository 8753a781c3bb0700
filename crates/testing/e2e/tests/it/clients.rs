//! The packages in `clients/`, and the OpenAPI document that they follow. `tools/clients/run.sh` has the steps.

use std::path::Path;

use synod_e2e::Sandbox;

use crate::confidential::quoted;

#[test]
fn python_package_writes_votes_and_verifies() {
    check(&synod_tools::clients(), "python");
}

/// Also runs a client that is generated from the document, and checks that the package's types are current.
#[test]
fn typescript_package_writes_votes_and_verifies() {
    check(&synod_tools::clients(), "typescript");
}

#[test]
fn the_feed_survives_kills_and_reports_a_recovery() {
    // All members follow the events of the participant's contracts.
    check_in(&Sandbox::with_arguments(&["--policy", "transparent"]), &synod_tools::clients(), "feed");
}

#[test]
fn schemathesis_has_only_explained_findings() {
    check(&synod_tools::sawtooth(), "schemathesis --seed 1 --max-examples 5");
}

fn check(tools: &Path, arguments: &str) {
    check_in(&Sandbox::start(), tools, arguments);
}

fn check_in(sandbox: &Sandbox, tools: &Path, arguments: &str) {
    let script = synod_tools::source("clients/run.sh");
    let cast = quoted(&synod_tools::npm().join("node_modules/.bin"));
    let line = format!("PATH=$PATH:{cast} bash {} {} {arguments} 2>&1", quoted(&script), quoted(tools));
    eprintln!("{}", sandbox.shell(&line).succeeded().stdout);
}
