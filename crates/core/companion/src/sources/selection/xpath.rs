//! The part of XPath 1.0 in which each step takes linear time. Contracts choose the path, so a full engine could be kept busy.
//!
//! ```text
//! path      = step+ ("/@" name | "/text()")?
//! step      = ("/" | "//") (name | "*") predicate*
//! predicate = "[" (number | "last()" | "@"? name "=" quoted) "]"
//! ```

use super::xml::Document;

/// The text of the first element or attribute at `path`.
pub fn select(xml: &str, path: &str) -> Option<String> {
    let Path { steps, attribute } = Path::parse(path)?;
    let document = Document::parse(xml)?;
    let found = steps.iter().fold(vec![0], |context, step| step.apply(&document, &context));
    let value = match attribute {
        Some(name) => found.into_iter().find_map(|element| document.attribute(element, name))?,
        None => document.text(*found.first()?).to_owned(),
    };
    // A document in another encoding than UTF-8 yields only its values in ASCII.
    (!value.contains(char::REPLACEMENT_CHARACTER)).then_some(value)
}

struct Path<'p> {
    steps: Vec<Step<'p>>,
    attribute: Option<&'p str>,
}

struct Step<'p> {
    /// Whether it begins with `//`.
    is_at_any_depth: bool,
    name: &'p str,
    predicates: Vec<Predicate<'p>>,
}

enum Predicate<'p> {
    /// Counted from 1.
    Position(usize),
    Last,
    Attribute {
        name: &'p str,
        value: &'p str,
    },
    Child {
        name: &'p str,
        text: &'p str,
    },
}

impl<'p> Path<'p> {
    fn parse(mut rest: &'p str) -> Option<Self> {
        let mut steps = Vec::new();
        let mut parts = 0;
        while !["", "/text()"].contains(&rest) && !rest.starts_with("/@") {
            let step;
            (step, rest) = Step::parse(rest)?;
            parts += 1 + step.predicates.len();
            steps.push(step);
        }
        (parts <= XPATH_PARTS_MAX).then(|| Self { steps, attribute: rest.strip_prefix("/@").map(local_name) })
    }
}

impl<'p> Step<'p> {
    /// The first step of `path`, and the rest.
    fn parse(path: &'p str) -> Option<(Self, &'p str)> {
        let is_at_any_depth = path.starts_with("//");
        let path = path.strip_prefix(if is_at_any_depth { "//" } else { "/" })?;
        let (name, mut rest) = path.split_at(path.find(['/', '[']).unwrap_or(path.len()));
        let mut predicates = Vec::new();
        while let Some(inside) = rest.strip_prefix('[') {
            let (predicate, after) = Predicate::parse(inside)?;
            predicates.push(predicate);
            rest = after.trim_ascii_start().strip_prefix(']')?;
        }
        Some((Self { is_at_any_depth, name: local_name(name), predicates }, rest))
    }

    /// Both `context` and the result are in the order of the document.
    fn apply(&self, document: &Document<'_>, context: &[usize]) -> Vec<usize> {
        let mut found = Vec::new();
        let mut searched_until = 0;
        for &element in context {
            let end = if self.is_at_any_depth { document.subtree(element).end } else { element + 1 };
            for parent in element.max(searched_until)..end {
                let mut children = Vec::from_iter(document.children(parent, self.name));
                self.predicates.iter().for_each(|predicate| predicate.filter(document, &mut children));
                found.append(&mut children);
            }
            searched_until = searched_until.max(end);
        }
        found.sort_unstable();
        found
    }
}

impl<'p> Predicate<'p> {
    /// The predicate after an opening bracket, and the rest from its closing bracket on.
    fn parse(text: &'p str) -> Option<(Self, &'p str)> {
        let (left, rest) = text.split_at(text.find(['=', ']'])?);
        let left = left.trim_ascii();
        let Some(quoted) = rest.strip_prefix('=').map(str::trim_ascii_start) else {
            let predicate = if left == "last()" { Self::Last } else { Self::Position(left.parse().ok()?) };
            return Some((predicate, rest));
        };
        let quote = if quoted.starts_with('"') { '"' } else { '\'' };
        let (value, rest) = quoted.strip_prefix(quote)?.split_once(quote)?;
        let predicate = match left.strip_prefix('@') {
            Some(name) => Self::Attribute { name: local_name(name), value },
            None => Self::Child { name: local_name(left), text: value },
        };
        Some((predicate, rest))
    }

    fn filter(&self, document: &Document<'_>, siblings: &mut Vec<usize>) {
        let count = siblings.len();
        let mut position = 0;
        siblings.retain(|&element| {
            position += 1;
            match *self {
                Self::Position(wanted) => position == wanted,
                Self::Last => position == count,
                Self::Attribute { name, value } => document.attribute(element, name).is_some_and(|own| own == value),
                Self::Child { name, text } => {
                    document.children(element, name).any(|child| document.text(child) == text)
                }
            }
        });
    }
}

/// A name without its prefix. The name of an axis, such as `parent::a`, keeps a colon, and so matches nothing.
fn local_name(name: &str) -> &str {
    let is_prefix = |prefix: &str| prefix.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
    name.split_once(':').filter(|(prefix, _)| is_prefix(prefix)).map_or(name, |(_, local)| local)
}

/// The most steps and predicates of an XPath. Each may visit the whole document.
const XPATH_PARTS_MAX: usize = 16;
