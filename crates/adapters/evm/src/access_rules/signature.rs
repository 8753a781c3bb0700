//! Signatures of functions and events as Solidity writes them, such as `Transfer(address indexed from, address indexed to, uint256)`.
//!
//! Source: the Solidity ABI specification, "Function Selector", "Types" and "Events". Nodes must agree on this grammar in every release,
//! so it is not left to a library.

use std::fmt;

use alloy_primitives::{B256, keccak256};

/// A parsed signature.
#[derive(Debug)]
pub(crate) struct Signature {
    name: String,
    pub(crate) parameters: Vec<Parameter>,
}

/// A parameter at the top level of a signature.
#[derive(Clone, Debug)]
pub(crate) struct Parameter {
    /// The canonical form of its type.
    pub(crate) kind: String,
    /// The number of words that it takes in the head of the encoding.
    pub(crate) head_words: u32,
    pub(crate) is_indexed: bool,
    pub(crate) name: Option<String>,
}

/// Why a text is not a signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SignatureError {
    #[error("a signature has at most {SIGNATURE_BYTES_MAX} characters")]
    TooLong,
    #[error("expected {0}; write a signature such as balanceOf(address owner)")]
    Expected(&'static str),
    #[error(
        "{0:?} is not a type of the ABI; write address for a contract, uint8 for an enum, and a tuple for a struct"
    )]
    TypeUnknown(String),
    #[error("a type is nested too deeply, or is too large")]
    TooLarge,
    #[error("two parameters are named {0}")]
    NameRepeated(String),
}

impl Signature {
    /// Reads a signature. Names of parameters and the words `indexed`, `memory`, `calldata` and `payable` are optional.
    pub(crate) fn parse(text: &str) -> Result<Self, SignatureError> {
        if text.len() > SIGNATURE_BYTES_MAX {
            return Err(SignatureError::TooLong);
        }
        let mut parser = Parser { rest: text };
        let name = parser.word().filter(|word| is_name(word)).ok_or(SignatureError::Expected("a name"))?;
        if !parser.accept('(') {
            return Err(SignatureError::Expected("an opening parenthesis after the name"));
        }
        let parameters: Vec<_> = parser.list(0)?.into_iter().map(|(parameter, _is_dynamic)| parameter).collect();
        if !parser.rest.trim_ascii().is_empty() {
            return Err(SignatureError::Expected("nothing after the closing parenthesis"));
        }
        let names: Vec<_> = parameters.iter().filter_map(|parameter| parameter.name.as_ref()).collect();
        if let Some((_, repeated)) = names.iter().enumerate().find(|(place, name)| names[..*place].contains(name)) {
            return Err(SignatureError::NameRepeated((*repeated).clone()));
        }
        Ok(Self { name: name.to_owned(), parameters })
    }

    /// The first topic of an event. Its first four bytes are the selector of a function.
    pub(crate) fn hash(&self) -> B256 {
        let kinds: Vec<_> = self.parameters.iter().map(|parameter| parameter.kind.as_str()).collect();
        keccak256(format!("{}({})", self.name, kinds.join(",")))
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |parameter: &Parameter| {
            let mut words = vec![parameter.kind.as_str()];
            words.extend(parameter.is_indexed.then_some("indexed"));
            words.extend(parameter.name.as_deref());
            words.join(" ")
        };
        write!(f, "{}({})", self.name, self.parameters.iter().map(describe).collect::<Vec<_>>().join(", "))
    }
}

/// A type of the ABI.
struct Type {
    canonical: String,
    /// The size of its encoding in words. `None` for a dynamic type, of which the head has only an offset.
    static_words: Option<u32>,
}

struct Parser<'t> {
    rest: &'t str,
}

impl<'t> Parser<'t> {
    /// Reads parameters up to the closing parenthesis. Each comes with whether its type is dynamic.
    fn list(&mut self, depth: u32) -> Result<Vec<(Parameter, bool)>, SignatureError> {
        let mut parameters = Vec::new();
        if self.accept(')') {
            return Ok(parameters);
        }
        loop {
            let Type { canonical, static_words } = self.kind(depth)?;
            let head_words = static_words.unwrap_or(1);
            let mut parameter = Parameter { kind: canonical, head_words, is_indexed: false, name: None };
            while let Some(word) = self.word() {
                match word {
                    _ if parameter.name.is_some() => return Err(SignatureError::Expected("a comma after a name")),
                    "indexed" => parameter.is_indexed = true,
                    "memory" | "calldata" | "payable" => {}
                    name if is_name(name) => parameter.name = Some(name.to_owned()),
                    _ => return Err(SignatureError::Expected("the name of a parameter")),
                }
            }
            parameters.push((parameter, static_words.is_none()));
            if self.accept(')') {
                return Ok(parameters);
            }
            if !self.accept(',') {
                return Err(SignatureError::Expected("a comma or a closing parenthesis"));
            }
        }
    }

    fn kind(&mut self, depth: u32) -> Result<Type, SignatureError> {
        let mut kind = if self.accept('(') {
            self.tuple(depth + 1)?
        } else {
            elementary(self.word().ok_or(SignatureError::Expected("a type"))?)?
        };
        while self.accept('[') {
            let length = self.word().map(str::parse::<u32>).transpose();
            let length = length.map_err(|_| SignatureError::Expected("the length of an array"))?;
            if !self.accept(']') {
                return Err(SignatureError::Expected("a closing bracket"));
            }
            kind.canonical += &length.map_or("[]".into(), |length| format!("[{length}]"));
            kind.static_words = kind.static_words.zip(length).map(|(words, length)| words.saturating_mul(length));
        }
        if kind.static_words.is_some_and(|words| words > TYPE_WORDS_MAX) {
            return Err(SignatureError::TooLarge);
        }
        Ok(kind)
    }

    fn tuple(&mut self, depth: u32) -> Result<Type, SignatureError> {
        if depth > TUPLE_DEPTH_MAX {
            return Err(SignatureError::TooLarge);
        }
        let members = self.list(depth)?;
        let kinds: Vec<_> = members.iter().map(|(member, _)| member.kind.as_str()).collect();
        let is_dynamic = members.iter().any(|(_, is_dynamic)| *is_dynamic);
        let words = members.iter().map(|(member, _)| member.head_words).sum();
        Ok(Type { canonical: format!("({})", kinds.join(",")), static_words: (!is_dynamic).then_some(words) })
    }

    fn word(&mut self) -> Option<&'t str> {
        let text = self.rest.trim_ascii_start();
        let is_part = |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '$');
        let (word, rest) = text.split_at(text.find(|character| !is_part(character)).unwrap_or(text.len()));
        self.rest = rest;
        (!word.is_empty()).then_some(word)
    }

    fn accept(&mut self, expected: char) -> bool {
        let Some(rest) = self.rest.trim_ascii_start().strip_prefix(expected) else { return false };
        self.rest = rest;
        true
    }
}

fn elementary(word: &str) -> Result<Type, SignatureError> {
    let size = |prefix: &str| {
        let digits = word.strip_prefix(prefix).filter(|digits| !digits.starts_with('0'))?;
        digits.parse::<u32>().ok()
    };
    let is_integer = size("uint").or(size("int")).is_some_and(|bits| bits <= 256 && bits % 8 == 0);
    let is_fixed_bytes = size("bytes").is_some_and(|bytes| bytes <= 32);
    let (canonical, static_words) = match word {
        "bytes" | "string" => (word.to_owned(), None),
        "uint" | "int" => (format!("{word}256"), Some(1)),
        "address" | "bool" | "function" => (word.to_owned(), Some(1)),
        _ if is_integer || is_fixed_bytes => (word.to_owned(), Some(1)),
        _ => return Err(SignatureError::TypeUnknown(word.to_owned())),
    };
    Ok(Type { canonical, static_words })
}

fn is_name(word: &str) -> bool {
    !word.starts_with(|first: char| first.is_ascii_digit())
}

/// The longest signature in an access rule, in bytes: several times that of a Safe's transaction.
const SIGNATURE_BYTES_MAX: usize = 1_024;

/// The deepest nesting of tuples in the signature of an access rule. The parser is recursive.
const TUPLE_DEPTH_MAX: u32 = 8;

/// The largest static type in the signature of an access rule, in words. So no position in an encoding can overflow.
const TYPE_WORDS_MAX: u32 = 1 << 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_canonical_form() {
        for (text, canonical) in [
            ("name()", "name()"),
            (" transfer ( address payable to , uint amount ) ", "transfer(address,uint256)"),
            ("Transfer(address indexed from, address indexed, int)", "Transfer(address,address,int256)"),
            ("f((uint a, bytes[] b)[2][] calldata orders, bytes32)", "f((uint256,bytes[])[2][],bytes32)"),
        ] {
            let signature = Signature::parse(text).unwrap();
            assert_eq!(signature.hash(), keccak256(canonical), "{text}");
            assert_eq!(Signature::parse(&signature.to_string()).unwrap().hash(), keccak256(canonical), "{text}");
        }
    }

    #[test]
    fn only_static_types_take_several_words_of_the_head() {
        let signature = Signature::parse("f(uint8[3], uint8[], (bool,address)[2], (bool,string), string[2], bytes4)");
        let words: Vec<_> = signature.unwrap().parameters.iter().map(|parameter| parameter.head_words).collect();
        assert_eq!(words, [3, 1, 4, 1, 1, 1]);
    }

    #[test]
    fn malformed_signatures_are_refused_with_the_cause() {
        let nested = format!("f({}bool{})", "(".repeat(9), ")".repeat(9));
        for (text, cause) in [
            ("", "expected a name"),
            ("balanceOf", "opening parenthesis"),
            ("function f()", "opening parenthesis"),
            ("f(adress)", "\"adress\" is not a type"),
            ("f(uint7)", "not a type"),
            ("f(uint08)", "not a type"),
            ("f(bytes33)", "not a type"),
            ("f(address,)", "expected a type"),
            ("f(address a b)", "a comma after a name"),
            ("f(address é)", "a comma or a closing"),
            ("f(address a, bool a)", "two parameters are named a"),
            ("f(bool[x])", "length of an array"),
            ("f() view", "nothing after"),
            ("f(bool[4000000000][4000000000])", "too large"),
            (&nested, "too deeply"),
            (&"f".repeat(1_025), "at most 1024"),
        ] {
            let error = Signature::parse(text).unwrap_err().to_string();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
