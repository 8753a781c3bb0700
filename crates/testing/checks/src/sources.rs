//! Checks the sources of the core for forbidden names, and all sources for their words.

use std::fs;

use crate::tokens::{self, Token, starts_with};
use crate::{imports, repository};

/// Directories with deterministic code: events and time in, actions out.
const DETERMINISTIC: &[&str] = &["crates/base", "crates/core", "crates/adapters"];

/// Names of clocks, sockets, files, threads and entropy sources, each with the alternative.
const FORBIDDEN: &[(&str, &str)] = &[
    ("std::net", "sockets belong to the host"),
    ("std::fs", "files belong to the host"),
    ("std::thread", "threads belong to the enclave's shell"),
    ("std::process", "processes belong to the binary"),
    ("std::env", "settings come in as values"),
    ("SystemTime", "time comes in with the event"),
    ("UNIX_EPOCH.elapsed", "time comes in with the event"),
    ("Instant::now", "time comes in with the event"),
    ("Timestamp::now", "time comes in with the event"),
    ("thread_rng", "randomness comes in as a seed"),
    ("rand::random", "randomness comes in as a seed"),
    ("RandomState", "iteration order must not depend on the process"),
];

/// Markers of unfinished work.
const PROMISES: &[&str] = &["todo!(", "unimplemented!(", "FIXME", "not yet implemented"];

/// The most files with methods of `Node`. Each method can change the whole node, so a reviewer has to read them all.
const NODE_FILES_MAX: usize = 10;

#[test]
fn the_core_names_no_clock_socket_file_or_thread() {
    let mut found = Vec::new();
    for folder in DETERMINISTIC {
        for (place, line) in code_lines(folder).into_iter().filter(|(place, _)| place.contains("/src/")) {
            let line = with_whole_paths(&line);
            for (word, instead) in FORBIDDEN {
                if line.contains(word) {
                    found.push(format!("{place}: {word}: {instead}"));
                }
            }
            if line.contains("random_bytes") && !place.starts_with("crates/base/crypto/") {
                found.push(format!("{place}: random_bytes: randomness comes in as a seed"));
            }
        }
    }
    assert!(found.is_empty(), "the core is deterministic:\n{}", found.join("\n"));
}

/// Turns `use std::{fmt, fs};` into `std::fmt std::fs`, so that a group hides no name. Other lines stay as they are.
fn with_whole_paths(line: &str) -> String {
    let Some((_, group)) = line.split_once("use std::{") else {
        return line.to_owned();
    };
    let is_flat = group.ends_with("};") && !group.contains('{');
    assert!(is_flat, "import from std in a flat group on one line, so that this check sees all names: {line}");
    let names = group.trim_end_matches("};").split(", ");
    names.map(|name| format!("std::{name}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_group_of_imports_hides_no_name() {
    assert_eq!(with_whole_paths("use std::{fmt, fs};"), "std::fmt std::fs");
}

/// Otherwise, an operator could simulate a processor, and read all data.
#[test]
fn only_tests_replace_the_roots_of_vendors() {
    let lines = code_lines("crates").into_iter();
    let sets_roots = |(place, line): &(String, String)| {
        line.contains("danger_for_tests")
            && !["crates/testing/", "crates/core/attest/src/roots.rs"].iter().any(|own| place.starts_with(own))
    };
    let found: Vec<_> = lines.filter(sets_roots).map(|(place, _)| place).collect();
    assert!(found.is_empty(), "use VendorRoots::PRODUCTION:\n{}", found.join("\n"));
}

#[test]
fn no_source_leaves_a_promise_behind() {
    let mut found = Vec::new();
    for (place, line) in code_lines("crates").into_iter().chain(code_lines("examples")) {
        for word in PROMISES {
            if line.contains(word) && !place.starts_with("crates/testing/checks/") {
                found.push(format!("{place}: {word}"));
            }
        }
    }
    assert!(found.is_empty(), "unfinished code:\n{}", found.join("\n"));
}

/// The tests link the libraries of the release, which are built without debug assertions.
#[test]
fn no_guard_depends_on_debug_assertions() {
    let lines = code_lines("crates").into_iter().chain(code_lines("examples"));
    let is_inactive = |(place, line): &(String, String)| {
        line.contains("debug_assert") && !place.starts_with("crates/testing/checks/")
    };
    let found: Vec<_> = lines.filter(is_inactive).map(|(place, _)| place).collect();
    assert!(found.is_empty(), "no test would run these guards; use assert!:\n{}", found.join("\n"));
}

#[test]
fn few_files_have_methods_of_the_node() {
    let mut found = Vec::new();
    visit_production_code("crates/core/node/src", |file, tokens| {
        let blocks = tokens.split(|token| token.text == "impl").skip(1);
        let mut types = blocks.map(|mut block| {
            while block.get(1).is_some_and(|token| token.text == "::") {
                block = &block[2..];
            }
            block
        });
        if types.any(|name| starts_with(name, &["Node", "{"])) {
            found.push(file.to_owned());
        }
    });
    assert!(!found.is_empty(), "the search finds `impl Node`");
    assert!(found.len() <= NODE_FILES_MAX, "give the new methods to a part of the node; `impl Node` is in {found:#?}");
}

/// A sandbox publishes the keys of its accounts, and opens its gateway to everyone.
#[test]
fn no_module_of_the_program_uses_the_sandbox() {
    let imports = imports::of_crate("crates/client/synod");
    assert!(imports.contains_key("sandbox"), "the search finds the sandbox");
    let found: Vec<_> = imports.values().filter_map(|used| used.get("sandbox")).collect();
    assert!(found.is_empty(), "move what these lines need out of the sandbox: {found:#?}");
}

/// Calls `visit` with the path and the tokens of each file below `folder`; tests left out.
pub fn visit_production_code(folder: &str, mut visit: impl FnMut(&str, &[Token<'_>])) {
    let files = repository::files_below(folder, ".rs").into_iter().map(|path| repository::relative(&path));
    for file in files.filter(|file| !file.contains("/tests/") && !file.ends_with("tests.rs")) {
        visit(&file, &tokens::of_production_code(&repository::read(&file)));
    }
}

/// Lines of code below `folder`, each with its place; comments and items for tests left out.
fn code_lines(folder: &str) -> Vec<(String, String)> {
    let mut lines = Vec::new();
    for path in repository::files_below(folder, ".rs") {
        let name = repository::relative(&path);
        if name.contains("/tests/") || name.ends_with("/tests.rs") {
            continue;
        }
        let text = fs::read_to_string(&path).expect("a source file is readable");
        let code = without_tests(&text).into_iter();
        for (number, line) in code.filter(|(_, line)| !line.trim_start().starts_with("//")) {
            lines.push((format!("{name}:{number}"), line.to_owned()));
        }
    }
    lines
}

/// The numbered lines of a formatted source file, without the items after `#[cfg(test)]`.
pub fn without_tests(text: &str) -> Vec<(usize, &str)> {
    let mut lines = (1..).zip(text.lines());
    let mut code = Vec::new();
    while let Some((number, line)) = lines.next() {
        if line.trim() != "#[cfg(test)]" {
            code.push((number, line));
            continue;
        }
        // An item ends on the first line with its indentation that ends like this; attributes end with `]`.
        let indentation = &line[..line.len() - line.trim_start().len()];
        let is_end = |line: &str| {
            let own = line.strip_prefix(indentation).filter(|own| !own.starts_with([' ', '/']));
            own.is_some_and(|own| own.ends_with(['}', ';', ',']))
        };
        lines.find(|(_, line)| is_end(line));
    }
    code
}

#[test]
fn only_items_for_tests_are_left_out() {
    let text = "\
before
#[cfg(test)]
use crate::testing;
between
impl Code {
    #[cfg(test)]
    /// Only for tests;
    #[must_use]
    fn tested(
        &self,
    ) -> bool {
        true
    }
    inside
}
#[cfg(test)]
mod tests {
    fn test() {}
}
after";
    let code: Vec<_> = without_tests(text).into_iter().map(|(_, line)| line.trim()).collect();
    assert_eq!(code, ["before", "between", "impl Code {", "inside", "}", "after"]);
}

/// Words for which the field has a term: "unlisted peer" for a stranger, "authenticates as" for "speaks for".
const PRIVATE_WORDS: &[&str] = &[
    "whoever",
    "nobody",
    "somebody",
    "everybody",
    "stranger",
    "heed",
    "anew",
    "speaks for",
    "speak for",
    "tells of",
    "tell of",
];

#[test]
fn sources_and_documents_use_standard_terms() {
    let mut found = Vec::new();
    for ending in [".rs", ".md", ".sh", ".toml"] {
        for path in repository::files_below("", ending) {
            let name = repository::relative(&path);
            if name.starts_with("crates/testing/checks/") {
                continue;
            }
            let text = repository::read(&path).to_lowercase();
            for (number, line) in (1..).zip(text.lines()) {
                let used = PRIVATE_WORDS.iter().filter(|word| contains_word(line, word));
                found.extend(used.map(|word| format!("{name}:{number}: {word}")));
            }
        }
    }
    assert!(found.is_empty(), "use the term of the RFC or paper instead:\n{}", found.join("\n"));
}

/// Whether `word` stands in `line` as a word, or as one in the plural.
fn contains_word(line: &str, word: &str) -> bool {
    let is_letter = |character: Option<char>| character.is_some_and(char::is_alphabetic);
    line.match_indices(word).any(|(at, _)| {
        let after = line[at + word.len()..].strip_prefix('s').unwrap_or(&line[at + word.len()..]);
        !is_letter(line[..at].chars().next_back()) && !is_letter(after.chars().next())
    })
}
