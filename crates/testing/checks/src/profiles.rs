//! Checks the build profiles in `Cargo.toml`.

use std::collections::BTreeMap;
use std::process::Command;

use crate::repository;

#[test]
fn the_shipped_program_is_fully_optimised() {
    let manifest = repository::read("Cargo.toml");
    let release = levels(&manifest, "[profile.release.package]");
    assert!(!release.is_empty(), "the search finds the packages");
    let lowered = release.into_iter().filter(|(_, level)| *level != "3");
    let undone: BTreeMap<_, _> = lowered.map(|(package, _)| (package, "3")).collect();
    assert_eq!(levels(&manifest, "[profile.archive.package]"), undone);
    assert!(!manifest.contains("[profile.release.package."), "list the package under [profile.release.package]");
}

/// Cargo compiles a library again, with all that depend on it, if a dependency of the tests gives it another feature. One
/// such feature of a small library can double the time of `./test.sh`.
#[test]
fn the_tests_share_the_libraries_of_the_program() {
    let program = features("--package synod --edges normal,no-proc-macro");
    let tests = features("--workspace --edges normal,dev,no-proc-macro");
    let differing = program.iter().filter(|(package, features)| tests[*package] != **features);
    let names: Vec<_> = differing.filter_map(|(package, _)| package.split(' ').next()).collect();
    assert_eq!(names, ["synod-enclave", "synod-jail", "synod-node", "synod-tee", "tokio"]);
}

/// The optimisation level of each package in a table of the manifest.
fn levels<'a>(manifest: &'a str, table: &str) -> BTreeMap<&'a str, &'a str> {
    let lines = manifest.lines().skip_while(|line| *line != table).skip(1);
    let settings =
        lines.take_while(|line| !line.starts_with('[')).filter(|line| !line.is_empty() && !line.starts_with('#'));
    settings.map(|line| line.split_once(".opt-level = ").unwrap_or_else(|| panic!("not a level: {line}"))).collect()
}

/// The enabled features of each package that `cargo tree` lists with these options.
fn features(options: &str) -> BTreeMap<String, String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--prefix", "none", "--format", "{p}|{f}|"]).args(options.split(' '));
    let output = cargo.current_dir(repository::root()).output().expect("cargo runs");
    assert!(output.status.success(), "cargo tree: {}", String::from_utf8_lossy(&output.stderr));
    let mut found = BTreeMap::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let [package, features, _] = line.split('|').collect::<Vec<_>>()[..] {
            found.insert(package.to_owned(), features.to_owned());
        }
    }
    found
}
