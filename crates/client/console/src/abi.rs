//! Decodes calls and events with the interfaces of contracts (the Solidity ABI).
//!
//! Interfaces are matched by selector, not by address. So a name says which function the input would call in that interface, and
//! nothing about the code of the contract.

use std::fmt;

use alloy_dyn_abi::{DynSolValue, EventExt, JsonAbiExt};
use alloy_json_abi::{Error, Event, Function, JsonAbi, Param};
use alloy_primitives::{Address, B256, hex};
use serde_json::Value;

/// The functions, events and errors that the console knows. The default has Solidity's errors, what moves tokens in ERC-20
/// and ERC-721, the events of the registry, and the call with which an account names its reader.
#[derive(Clone, Debug)]
pub struct Abis {
    /// With their selectors. Later entries take precedence.
    functions: Vec<([u8; 4], Function)>,
    events: Vec<(B256, Event)>,
    errors: Vec<([u8; 4], Error)>,
}

/// A text that contains no ABI.
#[derive(Debug, thiserror::Error)]
#[error("it is neither an ABI in JSON nor an artifact of Hardhat or Foundry: {0}")]
pub struct AbiRefused(#[from] serde_json::Error);

/// A call, an event or an error.
#[derive(Debug, PartialEq)]
pub(crate) struct Decoded {
    pub name: String,
    pub arguments: Vec<Argument>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct Argument {
    pub name: String,
    pub value: String,
    /// The value, if it is an address.
    pub address: Option<Address>,
}

impl Default for Abis {
    fn default() -> Self {
        let mut abis = Self { functions: Vec::new(), events: Vec::new(), errors: Vec::new() };
        abis.extend(&JsonAbi::parse(BUILT_IN).expect("the signatures are valid"));
        abis
    }
}

impl Abis {
    /// Adds an ABI in JSON, or that of a compiler's artifact.
    ///
    /// # Errors
    /// If `json` is neither.
    pub fn add(&mut self, json: &[u8]) -> Result<(), AbiRefused> {
        let mut value: Value = serde_json::from_slice(json)?;
        let abi = value.get_mut("abi").map(Value::take).unwrap_or(value);
        // The parser borrows from its input, which a `Value` cannot lend.
        self.extend(&serde_json::from_str(&abi.to_string())?);
        Ok(())
    }

    fn extend(&mut self, abi: &JsonAbi) {
        self.errors.extend(abi.errors().map(|error| (error.selector().0, error.clone())));
        self.functions.extend(abi.functions().map(|function| (function.selector().0, function.clone())));
        self.events
            .extend(abi.events().filter(|event| !event.anonymous).map(|event| (event.selector(), event.clone())));
    }

    fn function(&self, input: &[u8]) -> Option<&Function> {
        self.functions.iter().rfind(|(selector, _)| input.starts_with(selector)).map(|(_, function)| function)
    }

    /// The name of the function that `input` calls.
    pub(crate) fn name(&self, input: &[u8]) -> Option<&str> {
        self.function(input).map(|function| function.name.as_str())
    }

    pub(crate) fn call(&self, input: &[u8]) -> Option<Decoded> {
        self.function(input).and_then(|function| Decoded::new(&function.name, &function.inputs, function, input))
    }

    /// Decodes the output of a call that has reverted.
    pub(crate) fn error(&self, output: &[u8]) -> Option<Decoded> {
        let (_, error) = self.errors.iter().rfind(|(selector, _)| output.starts_with(selector))?;
        Decoded::new(&error.name, &error.inputs, error, output)
    }

    pub(crate) fn event(&self, topics: &[B256], data: &[u8]) -> Option<Decoded> {
        let decode = |event: &Event| {
            let decoded = event.decode_log_parts(topics.iter().copied(), data).ok()?;
            let (mut indexed, mut body) = (decoded.indexed.iter(), decoded.body.iter());
            let arguments = event.inputs.iter().map(|input| {
                Some(Argument::new(&input.name, &input.ty, if input.indexed { indexed.next()? } else { body.next()? }))
            });
            Some(Decoded { name: event.name.clone(), arguments: arguments.collect::<Option<_>>()? })
        };
        let first = topics.first().filter(|_| data.len() <= DECODED_BYTES_MAX)?;
        // The events of ERC-20 and ERC-721 differ only in what they index.
        self.events.iter().rev().filter(|(selector, _)| selector == first).find_map(|(_, event)| decode(event))
    }
}

impl Decoded {
    /// Decodes what follows the selector in `bytes`.
    fn new(name: &str, inputs: &[Param], item: &impl JsonAbiExt, bytes: &[u8]) -> Option<Self> {
        let values = item.abi_decode_input(bytes.get(4..).filter(|_| bytes.len() <= DECODED_BYTES_MAX)?).ok()?;
        let arguments = inputs.iter().zip(&values).map(|(input, value)| Argument::new(&input.name, &input.ty, value));
        Some(Self { name: name.to_owned(), arguments: arguments.collect() })
    }
}

impl fmt::Display for Decoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arguments: Vec<_> =
            self.arguments.iter().map(|Argument { name, value, .. }| format!("{name}: {value}")).collect();
        write!(f, "{}({})", self.name, arguments.join(", "))
    }
}

impl Argument {
    fn new(name: &str, kind: &str, value: &DynSolValue) -> Self {
        let mut text = String::new();
        write_value(value, &mut text);
        if text.len() > ARGUMENT_BYTES_MAX {
            text.truncate(text.floor_char_boundary(ARGUMENT_BYTES_MAX));
            text.push('…');
        }
        Self { name: if name.is_empty() { kind } else { name }.to_owned(), value: text, address: value.as_address() }
    }
}

/// Appends the value, and stops soon after [`ARGUMENT_BYTES_MAX`].
fn write_value(value: &DynSolValue, out: &mut String) {
    let mut list = |items: &[DynSolValue], open, close| {
        out.push(open);
        for (place, item) in items.iter().enumerate() {
            if out.len() <= ARGUMENT_BYTES_MAX {
                out.push_str(if place == 0 { "" } else { ", " });
                write_value(item, out);
            }
        }
        out.push(close);
    };
    let text = match value {
        DynSolValue::Array(items) | DynSolValue::FixedArray(items) => return list(items, '[', ']'),
        DynSolValue::Tuple(items) => return list(items, '(', ')'),
        DynSolValue::Bool(value) => value.to_string(),
        DynSolValue::Int(value, _) => value.to_string(),
        DynSolValue::Uint(value, _) => value.to_string(),
        DynSolValue::Address(value) => value.to_string(),
        DynSolValue::Function(value) => value.to_string(),
        DynSolValue::FixedBytes(word, size) => hex::encode_prefixed(&word[..*size]),
        DynSolValue::Bytes(bytes) => hex::encode_prefixed(bytes),
        // Escapes invisible characters, and those that change the direction of the text.
        DynSolValue::String(text) => format!("{text:?}"),
    };
    out.push_str(&text);
}

const BUILT_IN: [&str; 15] = [
    "error Error(string reason)",
    "error Panic(uint256 code)",
    "function transfer(address to, uint256 value)",
    "function transferFrom(address from, address to, uint256 value)",
    "function safeTransferFrom(address from, address to, uint256 tokenId)",
    "function approve(address spender, uint256 value)",
    "function setReader(bytes32 reader, uint64 until)",
    "event Transfer(address indexed from, address indexed to, uint256 value)",
    "event Transfer(address indexed from, address indexed to, uint256 indexed tokenId)",
    "event Approval(address indexed owner, address indexed spender, uint256 value)",
    "event Approval(address indexed owner, address indexed approved, uint256 indexed tokenId)",
    "event RulesSet(address indexed target, string rules)",
    "event ManagerSet(address indexed target, bytes32 manager)",
    "event ReaderSet(address indexed account, bytes32 indexed reader, uint64 until)",
    "event LoginsEnded(address indexed account)",
];

/// The largest input or event that the console decodes. Offsets may all point to the same data, so nested arrays multiply the size.
const DECODED_BYTES_MAX: usize = 4 << 10;

/// The longest text of a decoded argument in the console.
const ARGUMENT_BYTES_MAX: usize = 1_000;

#[cfg(test)]
mod tests {
    use alloy_primitives::{U256, keccak256};

    use super::*;

    fn text(decoded: Option<Decoded>) -> Option<String> {
        let Decoded { name, arguments } = decoded?;
        Some(arguments.iter().fold(name, |text, argument| format!("{text} {}={}", argument.name, argument.value)))
    }

    fn word(number: u64) -> B256 {
        U256::from(number).into()
    }

    #[test]
    fn transfers_of_both_token_standards_are_told_apart() {
        let (abis, topic) = (Abis::default(), keccak256("Transfer(address,address,uint256)"));
        let parties = format!("Transfer from={0} to={0}", Address::ZERO);
        assert_eq!(text(abis.event(&[topic, word(0), word(0)], &word(7).0)), Some(format!("{parties} value=7")));
        assert_eq!(text(abis.event(&[topic, word(0), word(0), word(7)], &[])), Some(format!("{parties} tokenId=7")));
        assert_eq!([abis.event(&[topic], &[]), abis.event(&[], &[])], [None, None]);
    }

    #[test]
    fn calls_are_decoded_with_an_artifact() {
        let mut abis = Abis::default();
        let inputs = r#"[{"name": "", "type": "string[]"}]"#;
        let abi = format!(r#"{{"abi": [{{"type": "function", "name": "f", "inputs": {inputs}, "outputs": []}}]}}"#);
        abis.add(abi.as_bytes()).unwrap();
        let input = |texts: &[&str]| {
            let texts = DynSolValue::Array(texts.iter().map(|text| (*text).to_owned().into()).collect());
            [&keccak256("f(string[])")[..4], &texts.abi_encode()].concat()
        };
        assert_eq!(text(abis.call(&input(&["a", "\u{202e}"]))).unwrap(), r#"f string[]=["a", "\u{202e}"]"#);
        assert!(text(abis.call(&input(&["é".repeat(600).as_str(); 2]))).unwrap().ends_with("é…"));
        assert_eq!([abis.call(&input(&[])[..9]), abis.call(&input(&["a"; 100])), abis.call(&[1])], [None, None, None]);
        assert!(abis.add(b"{}").is_err());
    }
}
