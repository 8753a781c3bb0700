//! What a page knows about the contracts whose events it shows: their tokens, and who may read their events.
//!
//! Any participant can deploy a contract that calls itself "USD". So its texts are bounded and escaped, and pages show its address beside them.

use std::collections::{BTreeMap, BTreeSet};

use alloy_dyn_abi::{DynSolType, DynSolValue};
use alloy_json_abi::Event;
use alloy_primitives::{Address, B256, Bytes, U64, U256, b256, keccak256};
use serde::Deserialize;
use serde_json::json;

use super::rpc::{Chain, Log};
use crate::format;

/// The facts about some contracts. A contract that refuses a call, or returns nonsense, only lacks that fact.
pub struct Contracts {
    tokens: BTreeMap<Address, Token>,
    /// `None` unless the instance is confidential.
    access: Option<BTreeMap<Address, Access>>,
}

/// The optional metadata of ERC-20 and ERC-721, with texts that are safe to show.
#[derive(Default)]
struct Token {
    name: Option<String>,
    symbol: Option<String>,
    decimals: Option<u8>,
}

/// The result of `access_getRules`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Access {
    enforced: bool,
    has_event_rule: bool,
    rules: Option<Rules>,
}

#[derive(Deserialize)]
struct Rules {
    /// The readers, by the signature of the event.
    events: BTreeMap<String, Entry>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Entry {
    Readers(Vec<String>),
    Table { allow: Vec<String> },
}

/// Who can read an event of a confidential instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Everyone,
    /// Access rules or the contract's `canReadEvent` decide.
    Restricted,
    /// The node has not told, for example because the instance has no access rules yet.
    Unknown,
}

/// An event `Transfer` of ERC-20 or ERC-721.
pub struct Transfer {
    pub from: Address,
    pub to: Address,
    pub amount: String,
}

impl Contracts {
    /// Asks about the emitters of `logs`.
    pub async fn of<'l>(chain: &Chain<'_>, logs: impl IntoIterator<Item = &'l Log>) -> Self {
        let mut emitters = BTreeSet::new();
        let mut token_addresses = BTreeSet::new();
        for log in logs {
            emitters.insert(log.address);
            if matches!(log.topics.first(), Some(&(TRANSFER | APPROVAL))) {
                token_addresses.insert(log.address);
            }
        }
        let mut tokens: BTreeMap<Address, Token> = BTreeMap::new();
        for (address, output) in call_each(chain, &token_addresses, "name()").await {
            tokens.entry(address).or_default().name = text(&output).map(|name| shown_name(&name));
        }
        for (address, output) in call_each(chain, &token_addresses, "symbol()").await {
            tokens.entry(address).or_default().symbol = text(&output).map(|symbol| shown_symbol(&symbol));
        }
        for (address, output) in call_each(chain, &token_addresses, "decimals()").await {
            tokens.entry(address).or_default().decimals = decimals(&output);
        }
        let mut access = None;
        if chain.is_confidential {
            let results = chain.try_each("access_getRules", emitters.iter().map(|address| [*address]).collect()).await;
            access = Some(with_addresses(&emitters, results).collect());
        }
        Self { tokens, access }
    }

    /// The name that a token gives itself.
    pub fn name(&self, log: &Log) -> Option<&str> {
        self.tokens.get(&log.address)?.name.as_deref()
    }

    /// What an event `Transfer` or `Approval` is about, such as `1,250.5 EUR` or `DEED no. 7`.
    pub fn amount(&self, log: &Log) -> Option<String> {
        let token = self.tokens.get(&log.address);
        let symbol = token.and_then(|token| token.symbol.as_deref());
        match (&log.topics[..], B256::try_from(&log.data[..])) {
            ([TRANSFER | APPROVAL, _, _], Ok(value)) => {
                let value = U256::from_be_bytes(value.0);
                Some(match token.and_then(|token| token.decimals) {
                    Some(decimals) => format!("{} {}", format::units(value, decimals), symbol.unwrap_or("tokens")),
                    None => format!("{} base units", format::grouped(value)),
                })
            }
            ([TRANSFER | APPROVAL, _, _, id], _) if log.data.is_empty() => {
                Some(format!("{} no. {}", symbol.unwrap_or("token"), U256::from_be_bytes(id.0)))
            }
            _ => None,
        }
    }

    pub fn transfer(&self, log: &Log) -> Option<Transfer> {
        let [TRANSFER, from, to, ..] = log.topics[..] else { return None };
        Some(Transfer { from: Address::from_word(from), to: Address::from_word(to), amount: self.amount(log)? })
    }

    /// Who can read `log` today. `None` unless the instance is confidential.
    pub fn audience(&self, log: &Log) -> Option<Audience> {
        let access = self.access.as_ref()?.get(&log.address);
        Some(access.map_or(Audience::Unknown, |access| access.audience(&log.topics)))
    }
}

impl Access {
    fn audience(&self, topics: &[B256]) -> Audience {
        let is_open = self.rules.as_ref().is_none_or(|rules| rules.admits_everyone(topics));
        if !self.enforced || (is_open && !self.has_event_rule) { Audience::Everyone } else { Audience::Restricted }
    }
}

impl Entry {
    fn readers(&self) -> &[String] {
        match self {
            Self::Readers(readers) | Self::Table { allow: readers } => readers,
        }
    }
}

/// Whether `log` has the form of a `Transfer` of ERC-20 or ERC-721. Any contract can emit other logs with that topic.
pub fn is_transfer(log: &Log) -> bool {
    matches!((&log.topics[..], log.data.len()), ([TRANSFER, _, _], 32) | ([TRANSFER, _, _, _], 0))
}

impl Rules {
    /// Like the nodes, this matches the first topic and the number of topics.
    fn admits_everyone(&self, topics: &[B256]) -> bool {
        let is_match = |event: Event| topics.first() == Some(&event.selector()) && topics.len() == event.num_topics();
        self.events.iter().any(|(signature, entry)| {
            entry.readers().iter().any(|reader| reader == "everyone") && Event::parse(signature).is_ok_and(is_match)
        })
    }
}

/// The outputs of a view without arguments, for those contracts that answer.
async fn call_each(chain: &Chain<'_>, contracts: &BTreeSet<Address>, signature: &str) -> Vec<(Address, Bytes)> {
    let input = Bytes::copy_from_slice(&keccak256(signature)[..4]);
    let call = |contract: &Address| json!([{"to": contract, "input": input, "gas": U64::from(CALL_GAS_MAX)}, "latest"]);
    let outputs = chain.try_each("eth_call", contracts.iter().map(call).collect()).await;
    with_addresses(contracts, outputs).collect()
}

fn with_addresses<T>(contracts: &BTreeSet<Address>, results: Vec<Option<T>>) -> impl Iterator<Item = (Address, T)> {
    contracts.iter().zip(results).filter_map(|(address, result)| Some((*address, result?)))
}

/// Decodes a `string`, or the `bytes32` that early tokens return. `None` for an empty text.
fn text(output: &[u8]) -> Option<String> {
    let text = if output.len() == size_of::<B256>() {
        String::from_utf8_lossy(output).trim_end_matches('\0').to_owned()
    } else {
        let DynSolValue::String(text) = DynSolType::String.abi_decode(output).ok()? else { return None };
        text
    };
    Some(text).filter(|text| !text.is_empty())
}

fn decimals(output: &[u8]) -> Option<u8> {
    let word = U256::from_be_bytes(B256::try_from(output).ok()?.0);
    u8::try_from(word).ok().filter(|decimals| *decimals <= DECIMALS_MAX)
}

/// The quotes end the name, so that it cannot imitate the text around it. Invisible characters are escaped.
fn shown_name(name: &str) -> String {
    quoted(name, NAME_CHARS_MAX)
}

/// Only a plain word goes without quotes. After the amount 5, the symbol `000 USD` would read as five thousand dollars.
fn shown_symbol(symbol: &str) -> String {
    let is_plain = symbol.len() <= SYMBOL_CHARS_MAX
        && symbol.starts_with(|first: char| first.is_ascii_alphabetic())
        && symbol.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    if is_plain { symbol.to_owned() } else { quoted(symbol, SYMBOL_CHARS_MAX) }
}

fn quoted(text: &str, chars_max: usize) -> String {
    let start: String = text.chars().take(chars_max).collect();
    let ellipsis = if start.len() < text.len() { "…" } else { "" };
    format!("{start:?}{ellipsis}")
}

/// The first topic of `Transfer(address,address,uint256)`.
pub const TRANSFER: B256 = b256!("0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");

/// The first topic of `Approval(address,address,uint256)`.
const APPROVAL: B256 = b256!("0x8c5be1e5ebec7d5bd14f71427d1e84f3dd0314c0f7b2291e5b200ac8c7c3b925");

/// The gas with which the console reads the name of a token. It is enough for proxies, and bounds the output at 200 KiB.
const CALL_GAS_MAX: u64 = 100_000;

/// The most decimals of a token that the console applies. The largest amount has 78 digits.
const DECIMALS_MAX: u8 = 77;

/// The longest name of a token in the console: enough for an issuer, a rate and a maturity.
const NAME_CHARS_MAX: usize = 48;

/// The longest symbol of a token in the console: enough for an ISIN.
const SYMBOL_CHARS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn log(topics: &[B256], data: &[u8]) -> Log {
        let log = json!({
            "blockNumber": "0x1", "transactionHash": B256::ZERO, "transactionIndex": "0x0", "logIndex": "0x0",
            "address": Address::ZERO, "topics": topics, "data": Bytes::copy_from_slice(data),
        });
        serde_json::from_value(log).unwrap()
    }

    fn word(number: u64) -> B256 {
        U256::from(number).into()
    }

    #[test]
    fn amounts_have_the_decimals_and_the_symbol_of_the_token() {
        let with = |decimals| {
            let token = Token { name: None, symbol: Some("EUR".into()), decimals };
            Contracts { tokens: BTreeMap::from([(Address::ZERO, token)]), access: None }
        };
        let payment = log(&[TRANSFER, word(1), word(2)], &word(125_050).0);
        assert_eq!(with(Some(2)).amount(&payment).unwrap(), "1,250.5 EUR");
        assert_eq!(with(None).amount(&payment).unwrap(), "125,050 base units");
        assert_eq!(with(None).amount(&log(&[TRANSFER, word(1), word(2), word(7)], &[])).unwrap(), "EUR no. 7");
        assert_eq!(with(Some(2)).amount(&log(&[TRANSFER, word(1), word(2)], &[7])), None);
        assert!(with(Some(2)).transfer(&log(&[APPROVAL, word(1), word(2)], &word(1).0)).is_none());
    }

    #[test]
    fn texts_of_a_contract_cannot_imitate_the_page() {
        let rows = [
            ("USDC.e", "USDC.e"),
            ("000 USD", r#""000 USD""#),
            ("A\u{202e}\n\"", r#""A\u{202e}\n\"""#),
            ("ABCDEFGHIJKLMNOPQ", r#""ABCDEFGHIJKLMNOP"…"#),
        ];
        for (symbol, expected) in rows {
            assert_eq!(shown_symbol(symbol), expected);
        }
        assert_eq!(shown_name(&"é".repeat(100_000)), format!("\"{}\"…", "é".repeat(NAME_CHARS_MAX)));
    }

    #[test]
    fn malformed_outputs_are_ignored() {
        assert_eq!(text(&DynSolValue::String("EUR".into()).abi_encode()).unwrap(), "EUR");
        assert_eq!(text(&B256::right_padding_from(b"MKR").0).unwrap(), "MKR");
        assert_eq!([text(&[]), text(&[0; 32]), text(&[0xff; 96])], [None, None, None]);
        assert_eq!([18, 78, 274].map(|number| decimals(&word(number).0)), [Some(18), None, None]);
        assert_eq!(decimals(&[18]), None);
    }

    #[test]
    fn an_event_is_public_if_no_rule_hides_it() {
        let signature = "Transfer(address indexed from, address indexed, uint256)";
        let rules = |readers: Value| json!({"events": {signature: readers}});
        let rows = [
            (true, false, Value::Null, 3, Audience::Everyone),
            (true, true, Value::Null, 3, Audience::Restricted),
            (true, false, json!({"events": {}}), 3, Audience::Restricted),
            (true, false, rules(json!(["from"])), 3, Audience::Restricted),
            (true, false, rules(json!(["everyone"])), 3, Audience::Everyone),
            (true, false, rules(json!({"allow": ["everyone"], "only": {}})), 3, Audience::Everyone),
            (true, false, rules(json!(["everyone"])), 4, Audience::Restricted),
            (true, true, rules(json!(["everyone"])), 3, Audience::Restricted),
            (false, true, rules(json!(["from"])), 3, Audience::Everyone),
        ];
        for (enforced, has_event_rule, rules, topics, expected) in rows {
            let result = json!({"enforced": enforced, "hasEventRule": has_event_rule, "rules": rules});
            let access: Access = serde_json::from_value(result.clone()).unwrap();
            assert_eq!(access.audience(&vec![TRANSFER; topics]), expected, "{result}");
        }
        let unanswered = Contracts { tokens: BTreeMap::new(), access: Some(BTreeMap::new()) };
        assert_eq!(unanswered.audience(&log(&[], &[])), Some(Audience::Unknown));
    }
}
