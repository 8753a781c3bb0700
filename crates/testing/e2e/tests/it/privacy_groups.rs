//! Privacy groups, with the clients that were written for Besu and GoQuorum.

use synod_e2e::Sandbox;

use crate::confidential::quoted;

#[test]
fn unmodified_clients_pass_their_own_tests() {
    let tools = quoted(synod_tools::quorum());
    let sandbox = Sandbox::with_arguments(&["--participants", "3", "--policy", "transparent"]);
    sandbox.shell(&format!("cd {tools} && node --test-reporter spec clients.test.mjs")).succeeded();
}
