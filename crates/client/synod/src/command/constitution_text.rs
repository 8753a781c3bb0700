//! Parses the constitution that a node has sent.

use synod_governance::Constitution;
use synod_governance::document::Document;

use crate::failure::Failure;

/// Parses a constitution in TOML.
///
/// # Errors
/// With the first problem in the text, and with `hint`.
pub fn parse_constitution(toml: &str, hint: &str) -> Result<Constitution, Failure> {
    match Document::parse(toml) {
        Ok(document) => Ok(document.constitution().clone()),
        Err(problems) => {
            let first = problems.first().map(ToString::to_string).unwrap_or_default();
            Err(Failure::new(format!("the constitution cannot be read: {first}"), hint))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_line_and_the_cause() {
        let Err(failure) = parse_constitution("\nsurprise = 1\n", "upgrade") else { panic!("it is no constitution") };
        let message = failure.to_string();
        assert!(message.contains("the constitution cannot be read: line "), "{message}");
        assert!(message.contains("surprise"), "{message}");
        assert_eq!(failure.hint(), "upgrade");
    }
}
