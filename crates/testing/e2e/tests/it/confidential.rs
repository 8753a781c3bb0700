//! Contracts, Ethereum tools and a DApp on a confidential network. The assertions are in the JavaScript tests that
//! these functions run.

use std::path::Path;

use synod_e2e::{Sandbox, shell};

#[test]
fn the_contracts_package_enforces_its_rules() {
    let tests = node_tests("contracts/test");
    sandbox().shell(&tests).succeeded();
}

#[test]
fn unmodified_tools_show_each_reader_its_part() {
    let tests = node_tests("tests/tools/confidential");
    let python = quoted(synod_tools::python());
    sandbox().shell(&format!("PYTHON={python} {tests}")).succeeded();
}

#[test]
fn the_hardhat_plugin_logs_accounts_in() {
    let tests = node_tests("tests/tools/hardhat");
    let hardhat = quoted(&synod_tools::hardhat());
    sandbox().shell(&format!("HARDHAT={hardhat} {tests}")).succeeded();
}

/// The demo starts its own sandboxes.
#[test]
fn the_supply_chain_shows_each_reader_its_part() {
    // Fails with a hint if Chromium is not installed.
    synod_tools::command("chromium");
    let tests = node_tests("examples/supply-chain/test");
    shell(&tests, synod_tools::npm(), &[]).succeeded();
}

fn sandbox() -> Sandbox {
    Sandbox::with_arguments(&["--participants", "3"])
}

/// Installs the npm packages, and returns the shell command that runs the tests in `directory` of the repository.
pub fn node_tests(directory: &str) -> String {
    let script = synod_tools::source("node-test.sh");
    format!("bash {} {} {directory}", quoted(&script), quoted(synod_tools::npm()))
}

pub fn quoted(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}
