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
    found.extend(repository::files_below("docs", ".md"));
    found.extend(repository::files_below("benches", ".md"));
    found.extend(repository::files_below("contracts", ".md"));
    found.extend(repository::files_below("examples", ".md"));
    found.sort();
    found
}

#[test]
fn every_link_between_documents_resolves() {
    let mut broken = Vec::new();
    for document in documents() {
        let text = fs::read_to_string(&document).expect("a document is readable");
        for target in link_targets(&text) {
            if target.contains("://") || target.starts_with('#') || target.starts_with("mailto:") {
                continue;
            }
            let file = target.split('#').next().unwrap_or_default();
            if !document.parent().unwrap_or(Path::new(".")).join(file).exists() {
                broken.push(format!("{}: {target}", repository::relative(&document)));
            }
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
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
    let paths = repository::files_below("crates/enclave/enclave/src", ".rs");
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
    let page = repository::read("docs/src/internals/invariants.md");
    let sources: Vec<_> = ["crates", "examples", "fuzz"]
        .iter()
        .flat_map(|folder| repository::files_below(folder, ".rs"))
        .map(|path| fs::read_to_string(path).expect("a source file is readable"))
        .collect();
    let exists = |name: &str| {
        let function = format!("fn {name}(");
        repository::root().join(name).exists() || sources.iter().any(|text| text.contains(&function))
    };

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
    assert!(missing.is_empty(), "invariants.md names tests or checks that do not exist: {missing:#?}");
}

#[test]
fn format_md_names_existing_tests() {
    let sources: String = repository::files_below("crates", ".rs").iter().map(repository::read).collect();
    let page = repository::read("FORMAT.md");
    let is_test = |name: &&str| name.matches('_').count() > 1 && name.chars().all(|c| !c.is_uppercase());
    let names = page.split('`').skip(1).step_by(2).filter(is_test);
    let missing: Vec<_> = names.filter(|name| !sources.contains(&format!("fn {name}("))).collect();
    assert!(missing.is_empty(), "FORMAT.md names tests that do not exist: {missing:#?}");
}

#[test]
fn the_readme_starts_with_a_command() {
    let readme = repository::read("README.md");
    let first_block = readme.lines().position(|line| line.starts_with("```")).expect("the README has a code block");
    assert!(first_block < 20, "the first code block opens at line {}", first_block + 1);
}

/// The targets of Markdown links, code blocks left out.
fn link_targets(text: &str) -> impl Iterator<Item = &str> {
    let prose = text.split("```").step_by(2);
    prose.flat_map(|part| part.split("](").skip(1)).filter_map(|rest| rest.split(')').next())
}
