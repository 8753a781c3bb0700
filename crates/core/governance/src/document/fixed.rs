//! Settings with only one value. Documents of earlier versions may state them.

use serde::Deserialize;

/// How many nodes commit a block, and elect a leader.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Quorums {
    Majority,
}

/// When a node acknowledges a block.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Durability {
    Synced,
}

#[cfg(test)]
mod tests {
    use crate::document::Document;

    #[test]
    fn documents_may_state_the_only_value() {
        let parse = |settings: &str| {
            let document = Document::parse(&format!("[network]\nname = \"n\"\n[settings]\n{settings}"));
            document.ok().map(|document| document.constitution().clone())
        };
        assert!(parse("").is_some());
        assert_eq!(parse("quorums = \"majority\"\ndurability = \"synced\""), parse(""));
        assert_eq!(parse("durability = \"replicated\""), None);
        assert_eq!(parse("quorums = { sizes = { commit = 1, election = 3 } }"), None);
    }
}
