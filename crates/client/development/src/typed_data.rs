//! The hash that `eth_signTypedData_v4` signs (EIP-712, "Specification").

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256, Bytes, I256, U256, keccak256};
use serde::Deserialize;
use serde_json::Value;

/// The method's second parameter.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TypedData {
    types: BTreeMap<String, Vec<Member>>,
    primary_type: String,
    domain: Value,
    #[serde(default)]
    message: Value,
    /// The hash of each struct's type, computed once for all its values.
    #[serde(skip)]
    type_hashes: BTreeMap<String, B256>,
}

#[derive(Deserialize)]
struct Member {
    name: String,
    #[serde(rename = "type")]
    kind: String,
}

/// The most struct types in typed data. The hash of each may cover all others.
const STRUCT_TYPES_MAX: usize = 256;

const DOMAIN: &str = "EIP712Domain";

/// The possible members of a domain, in their order.
const DOMAIN_MEMBERS: [(&str, &str); 5] = [
    ("name", "string"),
    ("version", "string"),
    ("chainId", "uint256"),
    ("verifyingContract", "address"),
    ("salt", "bytes32"),
];

impl TypedData {
    /// The hash to sign. The error names a value that does not fit its type.
    pub(crate) fn hash(mut self) -> Result<B256, String> {
        // Some tools leave out the type of the domain.
        let present = DOMAIN_MEMBERS.into_iter().filter(|(name, _)| !self.domain[name].is_null());
        let members = present.map(|(name, kind)| Member { name: name.into(), kind: kind.into() }).collect();
        self.types.entry(DOMAIN.into()).or_insert(members);
        self.check_types()?;
        self.type_hashes = self.types.keys().map(|name| (name.clone(), keccak256(self.encode_type(name)))).collect();

        let mut signed = vec![0x19, 0x01];
        signed.extend(self.encode(DOMAIN, &self.domain)?);
        if self.primary_type != DOMAIN {
            signed.extend(self.encode(&self.primary_type, &self.message)?);
        }
        Ok(keccak256(signed))
    }

    /// Refuses types that would make the work grow faster than the request. With a repeated member in a recursive type, each level
    /// of a value would double it.
    fn check_types(&self) -> Result<(), String> {
        if self.types.len() > STRUCT_TYPES_MAX {
            return Err(format!("typed data has at most {STRUCT_TYPES_MAX} types"));
        }
        for (kind, members) in &self.types {
            let mut names = BTreeSet::new();
            if let Some(Member { name, .. }) = members.iter().find(|member| !names.insert(&member.name)) {
                return Err(format!("the type {kind:.80} has two members named {name:.80}"));
            }
        }
        Ok(())
    }

    /// The word for a value of the type `kind`. Each recursion enters the value, whose depth the JSON parser has limited.
    fn encode(&self, kind: &str, value: &Value) -> Result<B256, String> {
        let misfit = || format!("{:.80} is not a value of the type {kind:.80}", value.to_string());
        let mut words = Vec::new();
        if let Some((element, size)) = kind.strip_suffix(']').and_then(|kind| kind.rsplit_once('[')) {
            let items = value.as_array().filter(|items| size.is_empty() || size.parse() == Ok(items.len()));
            for item in items.ok_or_else(misfit)? {
                words.extend(self.encode(element, item)?);
            }
        } else if let Some(members) = self.types.get(kind) {
            let fields = value.as_object().ok_or_else(misfit)?;
            words.extend(self.type_hashes[kind]);
            for Member { name, kind: member_kind } in members {
                let field =
                    fields.get(name).ok_or_else(|| format!("a value of the type {kind:.80} lacks {name:.80}"))?;
                words.extend(self.encode(member_kind, field)?);
            }
        } else {
            return encode_basic(kind, value).ok_or_else(misfit);
        }
        Ok(keccak256(words))
    }

    /// The struct `name`, followed by all that it refers to in alphabetical order.
    fn encode_type(&self, name: &str) -> String {
        let mut referenced = BTreeSet::new();
        let mut unvisited = vec![name];
        while let Some(next) = unvisited.pop() {
            for member in &self.types[next] {
                let element = member.kind.split('[').next().unwrap_or_default();
                if element != name && self.types.contains_key(element) && referenced.insert(element) {
                    unvisited.push(element);
                }
            }
        }
        let declaration = |name: &str| {
            let members: Vec<_> =
                self.types[name].iter().map(|Member { name, kind }| format!("{kind} {name}")).collect();
            format!("{name}({})", members.join(","))
        };
        [name].into_iter().chain(referenced).map(declaration).collect()
    }
}

fn encode_basic(kind: &str, value: &Value) -> Option<B256> {
    let (family, size) = kind.split_at(kind.find(|letter: char| letter.is_ascii_digit()).unwrap_or(kind.len()));
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match (family, size.parse::<usize>().ok()) {
        ("string", None) => Some(keccak256(value.as_str()?)),
        ("bool", None) => Some(U256::from(value.as_bool()?).into()),
        ("address", None) => Some(text.parse::<Address>().ok()?.into_word()),
        ("bytes", None) => Some(keccak256(text.parse::<Bytes>().ok()?)),
        ("bytes", Some(size @ 1..=32)) => {
            let bytes = text.parse::<Bytes>().ok().filter(|bytes| bytes.len() == size)?;
            Some(B256::right_padding_from(&bytes))
        }
        ("uint", Some(bits)) => text.parse::<U256>().ok().filter(|number| number.bit_len() <= bits).map(B256::from),
        ("int", Some(bits)) => {
            let number = text.parse::<I256>().ok().filter(|number| number.bits() as usize <= bits)?;
            Some(number.into_raw().into())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn refusal(types: &Value, message: &Value) -> String {
        let data = json!({"types": types, "primaryType": "Node", "domain": {}, "message": message});
        TypedData::deserialize(data).unwrap().hash().unwrap_err()
    }

    #[test]
    fn types_that_multiply_the_work_are_refused() {
        let member = json!({"name": "next", "type": "Node[]"});
        let repeated = refusal(&json!({"Node": [member, member]}), &json!({"next": [{"next": []}]}));
        assert_eq!(repeated, "the type Node has two members named next");

        let mut types: Value = (0..STRUCT_TYPES_MAX).map(|number| (format!("Type{number}"), json!([]))).collect();
        types["Node"] = json!([]);
        assert_eq!(refusal(&types, &json!({})), "typed data has at most 256 types");
    }

    #[test]
    fn an_error_quotes_only_the_start_of_a_value() {
        let error = refusal(&json!({"Node": []}), &json!("a".repeat(1_000)));
        assert_eq!(error, format!("\"{} is not a value of the type Node", "a".repeat(79)));
    }
}
