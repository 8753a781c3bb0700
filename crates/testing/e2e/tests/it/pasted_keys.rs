//! A private key in place of an actor or an account. The client packages have tests of their own for it.

use synod_e2e::Sandbox;

use crate::confidential::quoted;

/// The script records what the command sends to the node.
#[test]
fn no_command_or_gateway_sends_or_prints_a_key() {
    let script = synod_tools::source("pasted_keys.py");
    let sandbox = Sandbox::with_arguments(&["--nodes", "1", "--participants", "2"]);
    sandbox.shell(&format!("python3 -B {}", quoted(&script))).succeeded();
}
