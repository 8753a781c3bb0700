//! Generates the sizes in ARCHITECTURE.md.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::dependencies::Workspace;
use crate::sources::without_tests;
use crate::{libraries, repository};

/// Each row of the table, with the crates at its top.
const ROWS: &[(&str, &[&str])] = &[
    ("what runs beside the keys: `daemon` and the crates below it", &["synod-daemon"]),
    ("the same, with the adapters that have companions", &["synod-daemon", "synod-bitcoin", "synod-payloads"]),
    ("the measured program, which that process also maps", &["synod"]),
];

#[test]
fn the_architecture_has_the_current_sizes() {
    let workspace = Workspace::load();
    let mut table = String::from("| code | our lines | libraries |\n|---|---|---|\n");
    for (what, tops) in ROWS {
        let mut crates = BTreeSet::from_iter(tops.iter().map(ToString::to_string));
        crates.extend(tops.iter().flat_map(|top| workspace.all_below(top)));
        let folders = crates.iter().filter_map(|name| workspace.folder_of.get(name));
        let lines: usize = folders.map(|folder| product_lines(folder)).sum();
        // Rounded to 5,000 lines, so that few changes outdate the table.
        let thousands = (lines + 2_500) / 5_000 * 5;
        let libraries = BTreeSet::from_iter(tops.iter().flat_map(|top| libraries::below(top))).len();
        writeln!(table, "| {what} | {thousands},000 | {libraries} |").expect("strings grow");
    }
    repository::check_generated("ARCHITECTURE.md", ["<!-- generated: begin -->\n", "<!-- generated: end -->"], &table);
}

/// All lines in a crate's `src` folder, except test modules.
fn product_lines(folder: &str) -> usize {
    let files = repository::files_below(&format!("{folder}/src"), ".rs");
    let names = files.iter().map(|file| repository::relative(file));
    let product = names.filter(|name| !name.contains("/tests/") && !name.ends_with("tests.rs"));
    product.map(|name| without_tests(&repository::read(name)).len()).sum()
}
