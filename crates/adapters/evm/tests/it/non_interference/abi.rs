//! The compiled contracts, and Solidity's encoding of arguments.

use std::collections::BTreeMap;
use std::fs;
use std::sync::OnceLock;

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use serde::Deserialize;

/// A contract from `tests/tools/securities`.
#[derive(Deserialize)]
pub struct Artifact {
    /// The signatures of all its functions.
    pub functions: Vec<String>,
    pub bytecode: Bytes,
}

pub fn artifact(name: &str) -> &'static Artifact {
    static ARTIFACTS: OnceLock<BTreeMap<String, Artifact>> = OnceLock::new();
    let artifacts = ARTIFACTS.get_or_init(|| {
        let json = fs::read(synod_tools::securities().join("contracts.json")).unwrap();
        serde_json::from_slice(&json).unwrap()
    });
    &artifacts[name]
}

/// A call of a contract.
#[derive(Clone, Debug)]
pub struct Message {
    pub to: Address,
    pub input: Bytes,
}

impl Message {
    pub fn new(to: Address, signature: &str, arguments: &[Argument]) -> Self {
        Self { to, input: [&keccak256(signature)[..4], &encode(arguments)].concat().into() }
    }
}

#[derive(Clone)]
pub enum Argument {
    Word(B256),
    /// `bytes` or `string`.
    Bytes(Bytes),
    Array(Vec<Argument>),
    /// A tuple with at least one dynamic member.
    Tuple(Vec<Argument>),
}

/// Converts each expression to an [`Argument`].
macro_rules! arguments {
    ($($argument:expr),* $(,)?) => { [$($crate::non_interference::abi::Argument::from($argument)),*] };
}
pub(crate) use arguments;

pub fn encode(arguments: &[Argument]) -> Vec<u8> {
    let word = |number: usize| U256::from(number).to_be_bytes::<32>();
    let mut head = Vec::new();
    let mut tail = Vec::new();
    for argument in arguments {
        let offset = word(32 * arguments.len() + tail.len());
        match argument {
            Argument::Word(value) => head.extend(value),
            Argument::Bytes(bytes) => {
                head.extend(offset);
                tail.extend(word(bytes.len()));
                tail.extend_from_slice(bytes);
                tail.resize(tail.len().next_multiple_of(32), 0);
            }
            Argument::Array(items) => {
                head.extend(offset);
                tail.extend(word(items.len()));
                tail.extend(encode(items));
            }
            Argument::Tuple(members) => {
                head.extend(offset);
                tail.extend(encode(members));
            }
        }
    }
    [head, tail].concat()
}

impl From<B256> for Argument {
    fn from(word: B256) -> Self {
        Self::Word(word)
    }
}

impl From<Address> for Argument {
    fn from(address: Address) -> Self {
        Self::Word(address.into_word())
    }
}

impl From<u64> for Argument {
    fn from(number: u64) -> Self {
        Self::Word(U256::from(number).into())
    }
}

impl From<Bytes> for Argument {
    fn from(bytes: Bytes) -> Self {
        Self::Bytes(bytes)
    }
}

impl From<&str> for Argument {
    fn from(text: &str) -> Self {
        Self::Bytes(Bytes::copy_from_slice(text.as_bytes()))
    }
}
