//! The scripts of `tests/guides`, which run the commands of the manual that need more than a new sandbox.

use std::path::{Path, PathBuf};

use synod_e2e::{free_ports, shell};

/// The most hosts in one script. Each has two ports.
const HOSTS_MAX: usize = 4;

#[test]
fn each_block_of_commands_is_accounted_for() {
    shell("./blocks.py check", &scripts(), &[]).succeeded();
}

#[test]
fn founders_exchange_invitations() {
    follow("founding.sh", None);
}

#[test]
fn operators_add_renew_and_remove_nodes() {
    follow("operations.sh", None);
}

#[test]
fn members_back_up_audit_and_recover() {
    follow("recovery.sh", None);
}

#[test]
fn certificates_are_issued_and_revoked() {
    follow("certificates.sh", None);
}

#[test]
fn the_first_block_format_migrates() {
    follow("migration.sh", None);
}

#[test]
fn developers_pay_in_private_as_the_readme_shows() {
    follow("readme.sh", Some(synod_tools::npm()));
}

#[test]
fn developers_use_ethereum_tools() {
    follow("ethereum.sh", Some(synod_tools::npm()));
}

#[test]
fn developers_keep_data_private() {
    follow("privacy.sh", Some(synod_tools::npm()));
}

fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/guides")
}

/// `npm` is the folder with the Ethereum tools, if the script needs them.
fn follow(script: &str, npm: Option<&Path>) {
    let folder = tempfile::tempdir().unwrap();
    let script = scripts().join(script);
    let ports: Vec<String> = (0..HOSTS_MAX).flat_map(|_| free_ports()).map(|port| port.to_string()).collect();
    let ports = ports.join(" ");
    let mut environment = vec![("SCRIPT", script.as_os_str()), ("SYNOD_PORTS", ports.as_ref())];
    environment.extend(npm.map(|npm| ("SYNOD_NPM", npm.as_os_str())));
    // This ends the nodes of a script that hangs, and keeps its output.
    shell(r#"exec timeout --kill-after 30 900 "$SCRIPT" >&2"#, folder.path(), &environment).succeeded();
}
