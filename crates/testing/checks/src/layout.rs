//! Checks that `crates` holds Rust, and no scripts.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::repository;

const SCRIPT_ENDINGS: &[&str] = &["bash", "cjs", "js", "mjs", "py", "sh", "ts"];

/// The program embeds the files of this folder, and serves them to browsers.
const ASSETS: &str = "crates/client/console/assets/";

#[test]
fn no_script_lies_among_the_crates() {
    let scripts = repository::files_below("crates", "").into_iter().filter(|path| is_script(path));
    let mut found: Vec<_> = scripts.map(|path| repository::relative(&path)).collect();
    found.retain(|name| !name.starts_with(ASSETS));
    assert!(found.is_empty(), "move these scripts to tests/: {found:#?}");
}

#[test]
fn scripts_are_known_by_their_ending_or_first_line() {
    for (name, expected) in [(".ci/links.py", true), (".ci/run", true), ("Cargo.toml", false), ("LICENSE", false)] {
        assert_eq!(is_script(&repository::root().join(name)), expected, "{name}");
    }
}

fn is_script(path: &Path) -> bool {
    if path.extension().is_some_and(|ending| SCRIPT_ENDINGS.iter().any(|known| ending == *known)) {
        return true;
    }
    let mut start = Vec::new();
    let file = File::open(path).expect("a file of the repository can be opened");
    file.take(3).read_to_end(&mut start).expect("a file of the repository is readable");
    // An attribute of Rust begins with `#![`.
    start == b"#!/"
}
