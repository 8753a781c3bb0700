//! Splits Rust source into words and punctuation, without comments, literals and items for tests.

/// A word, `::`, or another single character.
#[derive(Clone, Copy)]
pub struct Token<'a> {
    pub text: &'a str,
    pub line: usize,
}

/// The tokens of `source`, without what follows `#[cfg(test)]`.
pub fn of_production_code(source: &str) -> Vec<Token<'_>> {
    let all = split(source);
    let mut rest = &all[..];
    let mut kept = Vec::new();
    while let [first, others @ ..] = rest {
        if starts_with(rest, &["#", "[", "cfg", "(", "test", ")", "]"]) {
            rest = &rest[item_length(rest)..];
        } else {
            kept.push(*first);
            rest = others;
        }
    }
    kept
}

/// Whether the first tokens have these texts.
pub fn starts_with(tokens: &[Token<'_>], texts: &[&str]) -> bool {
    tokens.iter().take(texts.len()).map(|token| &token.text).eq(texts)
}

/// The number of tokens in the first item, statement, field or arm.
pub fn item_length(tokens: &[Token<'_>]) -> usize {
    let mut depth = 0;
    // The head of an item may contain commas, as in `Result<T, E>`.
    let mut ends_at_comma = true;
    for (index, token) in tokens.iter().enumerate() {
        match (token.text, depth) {
            ("fn" | "impl" | "struct" | "enum" | "trait" | "type" | "const" | "static" | "let", 0) => {
                ends_at_comma = false;
            }
            (",", 0) if ends_at_comma => return index + 1,
            (";", 0) | ("}", 1) => return index + 1,
            (")" | "]" | "}", 0) => return index,
            (")" | "]" | "}", _) => depth -= 1,
            ("(" | "[" | "{", _) => depth += 1,
            _ => {}
        }
    }
    tokens.len()
}

/// Whether a character can be part of a name, a keyword or a number.
pub fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn split(mut source: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut line = 1;
    while let Some(first) = source.chars().next() {
        let skipped = comment_length(source).or_else(|| literal_length(source));
        let length = match skipped {
            Some(length) => length,
            None if is_in_word(first) => source.find(|next| !is_in_word(next)).unwrap_or(source.len()),
            None if source.starts_with("::") => 2,
            None => first.len_utf8(),
        };
        let (text, rest) = source.split_at(length);
        if skipped.is_none() && !first.is_whitespace() {
            tokens.push(Token { text, line });
        }
        line += text.matches('\n').count();
        source = rest;
    }
    tokens
}

fn comment_length(source: &str) -> Option<usize> {
    match source.get(..2)? {
        "//" => Some(source.find('\n').unwrap_or(source.len())),
        "/*" => Some(source.find("*/")? + 2),
        _ => None,
    }
}

/// The length of the string or character at the start of `source`.
fn literal_length(source: &str) -> Option<usize> {
    if let Some(raw) = source.strip_prefix('r').or_else(|| source.strip_prefix("br")) {
        let (hashes, quoted) = raw.split_at(raw.find(|next| next != '#')?);
        let (_, rest) = quoted.strip_prefix('"')?.split_once(&format!("\"{hashes}"))?;
        return Some(source.len() - rest.len());
    }
    let mut characters = source.char_indices();
    let (_, quote) = characters.next()?;
    // A lifetime starts with a quote too.
    let is_character = quote == '\'' && (source.starts_with("'\\") || source.chars().nth(2) == Some('\''));
    if quote != '"' && !is_character {
        return None;
    }
    loop {
        let (index, character) = characters.next()?;
        if character == quote {
            return Some(index + 1);
        } else if character == '\\' {
            characters.next();
        }
    }
}

#[test]
fn comments_literals_and_tests_are_left_out() {
    for (source, expected) in [
        ("a::b // c\n/* d */ e", "a :: b e"),
        (r##"a "b\"" r#"c"\"# '"' '\'' &'d r#e"##, "a & ' d r # e"),
        ("#[cfg(test)] #[path = \"a\"] mod a; b", "b"),
        ("#[cfg(test)] fn a() -> Result<B, C> { {} } d", "d"),
        ("A { #[cfg(test)] b: B, c, #[cfg(test)] d } e", "A { c , } e"),
    ] {
        let texts: Vec<_> = of_production_code(source).iter().map(|token| token.text).collect();
        assert_eq!(texts.join(" "), expected);
    }
}
