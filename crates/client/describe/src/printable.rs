//! Makes another party's text safe to show in one line.

/// Two lines of a usual terminal.
pub(crate) const CHARS_MAX: usize = 200;

/// `text` in one line. Another party controls it, so invisible characters and those that change the text direction are escaped.
///
/// ```
/// assert_eq!(synod_describe::escape_invisible("it's \u{1b}[2K"), r"it's \u{1b}[2K");
/// ```
pub fn escape_invisible(text: &str) -> String {
    escaped(text).collect()
}

/// The start of a line, [escaped](escape_invisible).
pub(crate) fn printable(line: &str) -> String {
    let mut text: String = escaped(line).take(CHARS_MAX).collect();
    if text.chars().count() == CHARS_MAX {
        text += "...";
    }
    text
}

fn escaped(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(|char| {
        let as_it_is = matches!(char, '"' | '\'' | '\\').then_some(char);
        let escaped = as_it_is.is_none().then(|| char.escape_debug());
        as_it_is.into_iter().chain(escaped.into_iter().flatten())
    })
}
