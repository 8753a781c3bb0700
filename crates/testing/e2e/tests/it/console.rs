//! The web console in headless Chromium. The assertions are in `tests/tools/console`.

use synod_e2e::shell;

use crate::confidential::node_tests;

#[test]
fn the_console_works_in_a_browser() {
    // Fails with a hint if Chromium is not installed.
    synod_tools::command("chromium");
    let tests = node_tests("tests/tools/console");
    shell(&tests, synod_tools::npm(), &[]).succeeded();
}
