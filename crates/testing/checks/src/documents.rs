//! Checks the links and references in the documents.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::repository;

/// Every document of the repository and of the book.
fn documents() -> Vec<PathBuf> {
    let top = fs::read_dir(repository::root()).expect("the top folder is readable");
    let mut found: Vec<_> = top.map(|entry| entry.expect("an entry is readable").path()).collect();
    found.retain(|path| path.extension().is_some_and(|ending| ending == "md"));
    for folder in [".ci", "benches", "clients", "contracts", "crates", "deploy", "docs", "examples", "fuzz", "tests"] {
        found.extend(repository::files_below(folder, ".md"));
    }
    found.sort();
    found
}

#[test]
fn every_link_between_documents_resolves() {
    let mut broken = Vec::new();
    for document in documents() {
        let text = text_of(&document);
        for target in link_targets(&text).filter(|target| !target.contains("://") && !target.starts_with("mailto:")) {
            if let Err(reason) = check_link(&document, target) {
                broken.push(format!("{}: {target}: {reason}", repository::relative(&document)));
            }
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
}

#[test]
fn links_need_a_file_and_a_heading_in_the_book() {
    let page = repository::root().join("docs/src/reference/files.md");
    for target in ["#nodetoml", "../concepts/disclosure.md#a-monitor", "../images/console-now.png"] {
        assert_eq!(check_link(&page, target), Ok(()), "{target}");
    }
    for target in ["#node-toml", "http.md#nodetoml", "missing.md", "../../../README.md"] {
        assert!(check_link(&page, target).is_err(), "{target}");
    }
}

/// The book cannot link to other files of the repository, so it names them in backquotes.
#[test]
fn the_book_names_existing_files() {
    let folders = ["benches/", "contracts/", "crates/", "deploy/", "examples/", "tests/"];
    let is_path = |code: &&str| !code.contains(char::is_whitespace) && folders.iter().any(|top| code.starts_with(top));
    let mut missing = Vec::new();
    for page in repository::files_below("docs/src", ".md") {
        let text = repository::read(&page);
        let paths = prose(&text).flat_map(|part| part.split('`').skip(1).step_by(2)).filter(is_path);
        missing.extend(paths.filter(|path| !repository::root().join(path).exists()).map(str::to_owned));
    }
    assert!(missing.is_empty(), "the book names files that do not exist: {missing:#?}");
}

#[test]
fn the_constitution_reference_lists_every_action() {
    let page = repository::read("docs/src/reference/constitution.md");
    let source = repository::read("crates/core/governance/src/actions/mod.rs");
    let (_, registry) = source.split_once("\nregistry! {\n").expect("a macro lists the actions");
    let rows = registry.lines().take_while(|line| *line != "}");
    let mut actions: Vec<_> = rows.filter_map(|row| row.split('"').nth(1)).collect();
    assert!(actions.len() > 30, "the search finds the actions: {actions:?}");
    actions.retain(|action| !page.contains(&format!("`{action}`")));
    assert!(actions.is_empty(), "constitution.md lacks {actions:?}");
}

#[test]
fn every_page_of_the_book_is_in_its_summary() {
    let summary = repository::read("docs/src/SUMMARY.md");
    let listed: BTreeSet<_> = link_targets(&summary).map(str::to_owned).collect();
    let source = repository::root().join("docs/src");
    for page in repository::files_below("docs/src", ".md") {
        let name = page.strip_prefix(&source).expect("the page is below docs/src").display().to_string();
        assert!(name == "SUMMARY.md" || listed.contains(&name), "docs/src/SUMMARY.md does not list {name}");
    }
}

#[test]
fn the_http_reference_lists_every_error_code() {
    let page = repository::read("docs/src/reference/http.md");
    let mut codes = BTreeSet::new();
    let paths = repository::files_below("crates/enclave", ".rs");
    for path in paths.iter().filter(|path| !repository::relative(path).contains("tests")) {
        let source = fs::read_to_string(path).expect("a source file is readable");
        let code = source.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
        // A code follows its status, as in `404, "NoSuchPath"`.
        let words: Vec<_> =
            code.split(|c: char| c.is_whitespace() || "(),".contains(c)).filter(|word| !word.is_empty()).collect();
        let failures = words.windows(2).filter(|pair| matches!(pair[0].parse::<u16>(), Ok(400..600)));
        codes.extend(failures.filter_map(|pair| pair[1].strip_prefix('"')?.strip_suffix('"').map(str::to_owned)));
    }
    assert!(codes.len() > 30, "the search finds the codes: {codes:?}");
    codes.retain(|code| !page.contains(&format!("`{code}`")));
    assert!(codes.is_empty(), "http.md lacks {codes:?}");
}

/// The page of invariants closes each one with `Tested by:` and names in backquotes.
#[test]
fn every_invariant_names_an_existing_test() {
    let pages = ["crates/testing/INVARIANTS.md", "docs/src/concepts/threat-model.md"];
    let page = pages.map(repository::read).join("\n\n");
    let sources: Vec<_> = ["crates", "examples", "fuzz"]
        .iter()
        .flat_map(|folder| repository::files_below(folder, ".rs"))
        .map(|path| fs::read_to_string(path).expect("a source file is readable"))
        .collect();
    let functions: BTreeSet<_> = sources.iter().flat_map(|text| function_names(text)).collect();
    let exists = |name: &str| functions.contains(name) || repository::root().join(name).exists();

    let mut invariants = 0;
    let mut missing = Vec::new();
    for paragraph in page.split("\n\n").flat_map(|part| part.split("\n- ")) {
        let Some((_, tests)) = paragraph.split_once("Tested by:") else { continue };
        invariants += 1;
        let names: Vec<_> = tests.split('`').skip(1).step_by(2).collect();
        assert!(!names.is_empty(), "this invariant names no test or check:\n{paragraph}");
        missing.extend(names.into_iter().filter(|name| !exists(name)).map(str::to_owned));
    }
    assert!(invariants >= 10, "the page lists the invariants, each with its tests");
    assert!(missing.is_empty(), "{pages:?} name tests or checks that do not exist: {missing:#?}");
}

#[test]
fn format_md_names_existing_tests() {
    let sources: String = repository::files_below("crates", ".rs").iter().map(repository::read).collect();
    let page = repository::read("docs/src/internals/formats.md");
    let is_test = |name: &&str| name.matches('_').count() > 1 && name.chars().all(|c| !c.is_uppercase());
    let names = page.split('`').skip(1).step_by(2).filter(is_test);
    let missing: Vec<_> = names.filter(|name| !sources.contains(&format!("fn {name}("))).collect();
    assert!(missing.is_empty(), "formats.md names tests that do not exist: {missing:#?}");
}

#[test]
fn the_readme_starts_with_a_command() {
    let readme = repository::read("README.md");
    let first_block = readme.lines().position(|line| line.starts_with("```")).expect("the README has a code block");
    assert!(first_block < 20, "the first code block opens at line {}", first_block + 1);
}

/// The names of the functions in a source file.
fn function_names(source: &str) -> impl Iterator<Item = &str> {
    source.split("fn ").skip(1).filter_map(|rest| rest.split_once('(')).map(|(name, _)| name)
}

/// Checks that a relative link leads to a file and to one of its headings, and that it does not leave the book.
fn check_link(document: &Path, target: &str) -> Result<(), &'static str> {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = if file.is_empty() { document.to_path_buf() } else { beside(document, file) };
    let Ok(path) = path.canonicalize() else { return Err("there is no such file") };
    let book = repository::root().join("docs/src");
    if document.starts_with(&book) && !path.starts_with(&book) {
        return Err("the link leaves the book");
    }
    if !anchor.is_empty() && !anchors(&text_of(&path)).contains(anchor) {
        return Err("there is no such heading");
    }
    Ok(())
}

/// The text of a document, with mdbook's lines `{{#include FILE}}` and `{{#include FILE:PART}}` expanded.
fn text_of(document: &Path) -> String {
    let mut text = String::new();
    for line in repository::read(document).lines() {
        match line.strip_prefix("{{#include ").and_then(|rest| rest.strip_suffix("}}")) {
            Some(argument) => text.push_str(&included(document, argument)),
            None => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

fn included(document: &Path, argument: &str) -> String {
    let Some((file, part)) = argument.split_once(':') else { return repository::read(beside(document, argument)) };
    let text = repository::read(beside(document, file));
    let (_, rest) = text.split_once(&format!("ANCHOR: {part}")).expect("the included part begins");
    let (within, _) = rest.split_once(&format!("ANCHOR_END: {part}")).expect("the included part ends");
    within.to_owned()
}

fn beside(document: &Path, file: &str) -> PathBuf {
    document.parent().expect("a document is in a folder").join(file)
}

/// The anchors of all headings, as mdbook and GitHub derive them.
fn anchors(text: &str) -> BTreeSet<String> {
    let headings = prose(text).flat_map(str::lines).filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
    };
    headings.map(anchor).collect()
}

/// The targets of Markdown links.
fn link_targets(text: &str) -> impl Iterator<Item = &str> {
    prose(text).flat_map(|part| part.split("](").skip(1)).filter_map(|rest| rest.split(')').next())
}

/// The parts of a text outside its code fences.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2)
}
