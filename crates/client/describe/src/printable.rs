//! Makes a proposer's text safe to show in one line.

/// Two lines of a usual terminal.
pub(crate) const CHARS_MAX: usize = 200;

/// The start of a line. The proposer controls the text, so invisible characters and those that change the text
/// direction are escaped.
pub(crate) fn printable(line: &str) -> String {
    let escaped = line.chars().flat_map(|char| {
        let as_it_is = matches!(char, '"' | '\'' | '\\').then_some(char);
        let escaped = as_it_is.is_none().then(|| char.escape_debug());
        as_it_is.into_iter().chain(escaped.into_iter().flatten())
    });
    let mut text: String = escaped.take(CHARS_MAX).collect();
    if text.chars().count() == CHARS_MAX {
        text += "...";
    }
    text
}
