//! The calls with which the rival tries a function.

use alloy_primitives::{Address, B256, Bytes, Selector, U256};

use super::accounts::{self, BYSTANDER, HOLDER, RIVAL};
use super::report::ShownCall;
use super::runner::{Runner, Stop};
use super::target::Function;
use crate::access_rules::signature::Signature;
use crate::access_rules::table::{Limit, Place, Subject};

/// The longest input of a rival's call in a check, in bytes. A signature can name arrays of any size.
const CALL_BYTES_MAX: usize = 8 << 10;

/// The most parameters of one function in which a check puts the rival, each in a call of its own.
const RIVAL_PLACES_MAX: usize = 4;

/// The work of encoding all calls of a function, as gas for each byte of its signature. It covers deeply nested arrays.
const SIGNATURE_BYTE_GAS: u64 = 4_000;

/// The same for one of its at most 35 calls.
const CALL_SIGNATURE_BYTE_GAS: u64 = SIGNATURE_BYTE_GAS / 35;

/// An amount that the planted funds cover, and a time that lies in the future.
pub(super) const LARGE: U256 = U256::from_limbs([1 << 40, 0, 0, 0]);

/// The numbers that the rival tries. One is also the ID of a token, true, and a value of an enum.
const NUMBERS: [Numbers; 5] = [
    Numbers::All(U256::ONE),
    Numbers::All(LARGE),
    Numbers::All(U256::MAX),
    Numbers::All(U256::ZERO),
    Numbers::FirstItem,
];

/// The numbers in one call.
#[derive(Clone, Copy)]
enum Numbers {
    All(U256),
    /// Zero in the first integer, and one in all others: the offset and the count of a list's first item.
    FirstItem,
}

/// One choice of arguments.
#[derive(Clone)]
pub(super) struct Arguments {
    /// For each parameter, the account that it gets wherever it has an address.
    accounts: Vec<Address>,
    numbers: Numbers,
    /// What each `bytes32` gets in place of the number.
    hash: Option<B256>,
}

pub(super) struct Call {
    pub(super) arguments: Arguments,
    pub(super) input: Bytes,
    /// Whether it has the first choice of accounts, and small numbers. Such a call is the likeliest to succeed.
    pub(super) is_ordinary: bool,
    text: String,
}

/// What one parameter gets.
#[derive(Clone, Copy)]
struct Filling {
    account: Address,
    number: U256,
    hash: Option<B256>,
}

/// The encoding of a value.
#[derive(Clone)]
struct Encoded {
    bytes: Vec<u8>,
    is_dynamic: bool,
    text: String,
}

/// The calls of `function` that its rule admits from the rival. `None` if the check cannot make them, for example because they are too long.
pub(super) fn of(runner: &Runner<'_>, function: &Function) -> Result<Option<Vec<Call>>, Stop> {
    runner.spend(SIGNATURE_BYTE_GAS * function.signature.len() as u64)?;
    Ok(encode_all(function))
}

fn encode_all(function: &Function) -> Option<Vec<Call>> {
    let has_only_amounts = |limit: &Limit| !limit.accounts.is_empty() && usable_accounts(limit).next().is_none();
    if function.rule.limits.iter().any(has_only_amounts) {
        return None;
    }
    let mut calls: Vec<Call> = Vec::new();
    for numbers in NUMBERS {
        let is_small = !matches!(numbers, Numbers::All(number) if number >= LARGE);
        for (choice, accounts) in admitted_accounts(function).into_iter().enumerate() {
            let mut call = Call::new(function, Arguments { accounts, numbers, hash: None })?;
            call.is_ordinary = is_small && choice == 0;
            if calls.iter().all(|earlier| earlier.input != call.input) {
                calls.push(call);
            }
        }
    }
    Some(calls)
}

/// The input of a function whose signature is unknown.
pub(super) fn with_words(selector: Selector, words: &[B256]) -> Bytes {
    selector.into_iter().chain(words.iter().flat_map(|word| word.0)).collect()
}

impl Call {
    fn new(function: &Function, arguments: Arguments) -> Option<Self> {
        let first_integer = function.parameters.iter().position(|parameter| parameter.kind.contains("int"));
        let mut values = Vec::new();
        for (index, (parameter, account)) in function.parameters.iter().zip(&arguments.accounts).enumerate() {
            let number = match arguments.numbers {
                Numbers::All(number) => number,
                Numbers::FirstItem if first_integer == Some(index) => U256::ZERO,
                Numbers::FirstItem => U256::ONE,
            };
            values.push(encode(&parameter.kind, Filling { account: *account, number, hash: arguments.hash })?);
        }
        let Encoded { bytes, text, .. } = sequence(&values)?;
        let input = match function.subject {
            Subject::Function(selector) => [&selector[..], &bytes].concat().into(),
            Subject::Receive | Subject::Event(..) => Bytes::new(),
        };
        Some(Self { arguments, input, is_ordinary: false, text: format!("{}({text})", function.name()) })
    }

    /// The same call with `hash` in each `bytes32`. `None` if it has no such parameter.
    pub(super) fn with_hash(&self, runner: &Runner<'_>, function: &Function, hash: B256) -> Result<Option<Self>, Stop> {
        runner.spend(CALL_SIGNATURE_BYTE_GAS * function.signature.len() as u64)?;
        let call = Self::new(function, Arguments { hash: Some(hash), ..self.arguments.clone() });
        Ok(call.filter(|call| call.input != self.input))
    }

    /// The call in a report, with the `write` that the rival has simulated before it.
    pub(super) fn shown(&self, write: Option<&Self>) -> ShownCall {
        let text = match write {
            Some(write) => format!("{}, and then {}", write.text, self.text),
            None => self.text.clone(),
        };
        ShownCall { text, from: RIVAL.to_string(), data: self.input.to_string() }
    }
}

/// The accounts for the parameters: the holder in all, the rival in one or in all, and the holder beside a bystander.
fn admitted_accounts(function: &Function) -> Vec<Vec<Address>> {
    let count = function.parameters.len();
    let mut next_word = 0;
    let mut places = Vec::new();
    for parameter in &function.parameters {
        places.push(Place::Word(next_word));
        next_word += parameter.head_words;
    }
    let is_party = |index: &usize| function.rule.parties.contains(&places[*index]);
    let with_address: Vec<_> =
        (0..count).filter(|index| function.parameters[*index].kind.contains("address")).collect();
    let one_among = |index: usize, one: Address, others: Address| -> Vec<Address> {
        (0..count).map(|other| if other == index { one } else { others }).collect()
    };

    let mut choices = vec![vec![HOLDER; count]];
    let rival_places = with_address.iter().copied().filter(|index| function.rule.admits_everyone || is_party(index));
    choices.extend(rival_places.take(RIVAL_PLACES_MAX).map(|index| one_among(index, RIVAL, HOLDER)));
    choices.extend(with_address.first().map(|first| one_among(*first, HOLDER, BYSTANDER)));
    choices.push(vec![RIVAL; count]);

    // Successive choices take turns with the listed addresses.
    for (turn, accounts) in choices.iter_mut().enumerate() {
        for limit in &function.rule.limits {
            let listed = usable_accounts(limit).cycle().nth(turn);
            match (places.iter().rposition(|place| *place == limit.place), listed) {
                (Some(index), Some(listed)) => accounts[index] = listed,
                // An empty list admits no call.
                _ => return Vec::new(),
            }
        }
    }
    let names_rival = |accounts: &[Address]| (0..count).filter(is_party).any(|index| accounts[index] == RIVAL);
    choices.retain(|accounts| function.rule.admits_everyone || names_rival(accounts));
    choices
}

/// The listed addresses that a call may have as an argument.
fn usable_accounts(limit: &Limit) -> impl Iterator<Item = Address> + Clone + '_ {
    limit
        .accounts
        .iter()
        .filter_map(|principal| principal.account())
        .filter(|account| !accounts::could_be_amount(*account))
}

/// A value of the canonical type `kind`. An array of any length gets one element.
fn encode(kind: &str, filling: Filling) -> Option<Encoded> {
    if let Some((element, length)) = kind.strip_suffix(']').and_then(|rest| rest.rsplit_once('[')) {
        let element = encode(element, filling)?;
        // Arrays of empty tuples could be nested without ever becoming too long.
        if element.bytes.is_empty() {
            return None;
        }
        let count = if length.is_empty() { 1 } else { length.parse::<usize>().ok()? };
        if count.checked_mul(element.bytes.len().max(32))? > CALL_BYTES_MAX {
            return None;
        }
        let text = format!("[{}{}]", element.text, if count > 1 { ", …" } else { "" });
        let array = Encoded { text, ..sequence(&vec![element; count])? };
        return Some(if length.is_empty() { with_length(1, array) } else { array });
    }
    if kind.starts_with('(') {
        let members = Signature::parse(&format!("tuple{kind}")).ok()?.parameters;
        let values = members.iter().map(|member| encode(&member.kind, filling));
        let tuple = sequence(&values.collect::<Option<Vec<_>>>()?)?;
        return Some(Encoded { text: format!("({})", tuple.text), ..tuple });
    }
    Some(elementary(kind, filling))
}

fn elementary(kind: &str, Filling { account, number, hash }: Filling) -> Encoded {
    let word = |word: B256, text: String| Encoded { bytes: word.to_vec(), is_dynamic: false, text };
    let size = |prefix: &str| kind.strip_prefix(prefix).and_then(|digits| digits.parse::<usize>().ok());
    let within = |bits: usize| number.min(U256::MAX >> (256 - bits));
    if let Some(bits) = size("uint").or(size("int").map(|bits| bits - 1)) {
        let number = within(bits);
        let text = if number > LARGE { format!("2**{bits} - 1") } else { number.to_string() };
        return word(number.into(), text);
    }
    if let Some(bytes) = size("bytes") {
        let value = hash.filter(|_| bytes == 32).unwrap_or((within(8 * bytes) << (256 - 8 * bytes)).into());
        return word(value, Bytes::copy_from_slice(&value[..bytes]).to_string());
    }
    match kind {
        "address" => word(account.into_word(), accounts::name(account)),
        "bool" => word(within(1).into(), (!number.is_zero()).to_string()),
        // Functions often decode such data as an address.
        "bytes" | "string" => {
            with_length(32, word(account.into_word(), format!("abi.encode({})", accounts::name(account))))
        }
        _ => word(B256::ZERO, "0".into()),
    }
}

fn with_length(length: usize, content: Encoded) -> Encoded {
    let bytes = [&U256::from(length).to_be_bytes::<32>()[..], &content.bytes].concat();
    Encoded { bytes, is_dynamic: true, text: content.text }
}

/// The encoding of a tuple: static values and offsets in the head, and dynamic values after it.
fn sequence(values: &[Encoded]) -> Option<Encoded> {
    let head_size: usize = values.iter().map(|value| if value.is_dynamic { 32 } else { value.bytes.len() }).sum();
    let mut head = Vec::new();
    let mut tail = Vec::new();
    for value in values {
        if value.is_dynamic {
            head.extend(U256::from(head_size + tail.len()).to_be_bytes::<32>());
            tail.extend(&value.bytes);
        } else {
            head.extend(&value.bytes);
        }
    }
    let is_dynamic = values.iter().any(|value| value.is_dynamic);
    let text = values.iter().map(|value| value.text.as_str()).collect::<Vec<_>>().join(", ");
    let bytes = [head, tail].concat();
    (bytes.len() <= CALL_BYTES_MAX).then_some(Encoded { bytes, is_dynamic, text })
}
