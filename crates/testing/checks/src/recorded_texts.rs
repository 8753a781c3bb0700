//! Checks that no edit rewords a text that nodes compare: revert data, stored reasons, and replies with a status below 400.
//!
//! Validators and auditors execute old blocks again, so such a text is a part of the ledger's format.

use crate::repository;

const LIST: &str = "crates/testing/checks/recorded_texts.txt";

#[test]
fn texts_that_nodes_compare_keep_their_words() {
    let list = repository::read(LIST);
    let mut missing = Vec::new();
    for block in list.split("\n\n").skip(1) {
        let (path, literals) = block.split_once('\n').expect("a block has a file and its texts");
        let source = repository::read(path);
        let gone = literals.lines().filter(|literal| !source.contains(literal));
        missing.extend(gone.map(|literal| format!("{path}: {literal}")));
    }
    assert!(
        missing.is_empty(),
        "{}\nhint: keep the words. If a text has only moved, or no released ledger can contain it, correct {LIST}",
        missing.join("\n")
    );
}
