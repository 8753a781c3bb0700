//! Compiled access rules. The state stores their encodings.

use std::collections::BTreeMap;
use std::fmt;

use alloy_primitives::{Address, B256, Selector};
use synod_types::codec::field::List;
use synod_types::{ActorId, encode_fields, encode_variants};

/// An account or an organisation, as one word: an address with leading zeros, or the ID of an actor.
///
/// An ID is a digest, so no actor can choose one that equals the word of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Principal(pub(crate) [u8; 32]);

/// What a rule is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// A call without input.
    Receive,
    Function([u8; 4]),
    /// Events with this first topic and this number of topics. The `Transfer` of ERC-20 differs from that of ERC-721 only in the number.
    Event([u8; 32], u8),
}

/// Where a call or a log has a word. Rules name only words of the head, so a node never follows an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// The word with this index in the arguments of a call, or in the data of a log.
    Word(u32),
    Topic(u8),
}

/// Who may call one function or read one event, in addition to the readers of the contract.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) admits_everyone: bool,
    /// Whether the sender and the submitter of a transaction may read the event.
    pub(crate) admits_sender: bool,
    pub(crate) principals: Vec<Principal>,
    /// The places that name admitted accounts.
    pub(crate) parties: Vec<Place>,
    /// These bind every caller, including readers.
    pub(crate) limits: Vec<Limit>,
}

/// Restricts an argument to some addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    pub(crate) place: Place,
    pub(crate) accounts: Vec<Principal>,
}

/// The principals that may call all functions of a contract, and read all its events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Readers {
    pub(crate) principals: Vec<Principal>,
}

/// The access rules of a contract.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    /// The rules as JSON, with the entries of their preset. Its digest identifies the table.
    pub(crate) document: String,
    pub(crate) readers: Readers,
    pub(crate) rules: BTreeMap<Subject, Rule>,
    pub(crate) created: Option<TableForCreated>,
}

/// The compiled form of [`Created`](super::Created).
#[derive(Clone, Debug)]
pub(crate) enum TableForCreated {
    Public,
    Table(Box<Table>),
}

/// The words of a call or a log.
#[derive(Clone, Copy)]
pub(crate) struct Words<'a> {
    pub(crate) topics: &'a [B256],
    /// The input after the selector, or the data of the log.
    pub(crate) data: &'a [u8],
}

impl Principal {
    /// Matches no caller. As a manager, it leaves all changes to votes.
    pub(crate) const NONE: Self = Self([0; 32]);

    /// The address, unless this is an organisation.
    pub(crate) fn account(self) -> Option<Address> {
        let (padding, address) = self.0.split_at(12);
        padding.iter().all(|byte| *byte == 0).then(|| Address::from_slice(address))
    }

    /// Reads an address with `0x`, or the ID of an actor. The error is the reason.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let principal = match text.strip_prefix("0x") {
            Some(digits) => Self::from(parse_address(text, digits)?),
            None => ActorId::from_hex(text)
                .map(Self::from)
                .ok_or_else(|| format!("\"{text:.80}\" is neither an address nor the ID of an actor"))?,
        };
        if principal == Self::NONE {
            return Err("the zero address matches no caller".into());
        }
        Ok(principal)
    }
}

fn parse_address(text: &str, digits: &str) -> Result<Address, String> {
    if digits.len() == 64 {
        return Err("an address has 40 digits after 0x, but this value has 64, like a private key".into());
    }
    let address = crate::formats::hex::array(text).map(Address::new);
    let address = address.ok_or_else(|| format!("\"{text:.80}\" is not an address, which has 40 digits after 0x"))?;
    let has_checksum = digits != digits.to_ascii_lowercase() && digits != digits.to_ascii_uppercase();
    if has_checksum && address.to_checksum(None) != text {
        return Err(format!("{text} has a wrong checksum (EIP-55), so check it for a typing error"));
    }
    Ok(address)
}

impl From<Address> for Principal {
    fn from(account: Address) -> Self {
        Self(account.into_word().0)
    }
}

impl From<ActorId> for Principal {
    fn from(actor: ActorId) -> Self {
        Self(actor.0)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.account() {
            Some(account) => f.write_str(&account.to_checksum(None)),
            None => f.write_str(&ActorId(self.0).to_hex()),
        }
    }
}

impl Subject {
    /// The subject of a call, and its words. An input of one to three bytes has no subject, so no rule can open it.
    pub(crate) fn of_call(input: &[u8]) -> (Option<Self>, Words<'_>) {
        match input.split_first_chunk() {
            Some((selector, data)) => (Some(Self::Function(*selector)), Words { topics: &[], data }),
            None => (input.is_empty().then_some(Self::Receive), Words { topics: &[], data: &[] }),
        }
    }

    /// The subject of a log with these topics. Without topics, it has none.
    pub(crate) fn of_log(topics: &[B256]) -> Option<Self> {
        topics.first().map(|first| Self::Event(first.0, topics.len() as u8))
    }

    /// The selector of a function; zero for other subjects.
    pub(crate) fn selector(self) -> Selector {
        match self {
            Self::Function(selector) => Selector::new(selector),
            Self::Receive | Self::Event(..) => Selector::ZERO,
        }
    }
}

impl Words<'_> {
    /// The account at `place`, if all 32 bytes are there and are a padded address other than zero.
    ///
    /// Old compilers ignore the padding, and read missing bytes as zeros. Such input names no account here, so it gains no right.
    pub(crate) fn account(self, place: Place) -> Option<Address> {
        let word = match place {
            Place::Word(index) => *self.data.as_chunks::<32>().0.get(index as usize)?,
            Place::Topic(index) => self.topics.get(usize::from(index))?.0,
        };
        Principal(word).account().filter(|account| !account.is_zero())
    }
}

impl Rule {
    /// The number of principals in all its lists.
    pub(crate) fn listed_count(&self) -> usize {
        self.principals.len() + self.limits.iter().map(|limit| limit.accounts.len()).sum::<usize>()
    }
}

impl Limit {
    /// Whether the argument is one of the listed accounts.
    pub(crate) fn holds(&self, words: Words<'_>) -> bool {
        words.account(self.place).is_some_and(|account| self.accounts.contains(&account.into()))
    }
}

/// The most accounts and organisations in one list of access rules. A node may search a list for each call frame.
pub(crate) const PRINCIPALS_MAX: usize = 128;

/// The most parameters that one access rule admits, and the most that it limits. Each takes lookups in every call frame.
pub(crate) const PLACES_MAX: usize = 4;

encode_fields! {
    Rule { admits_everyone, admits_sender, principals: List(PRINCIPALS_MAX), parties: List(PLACES_MAX), limits: List(PLACES_MAX) }
    Limit { place, accounts: List(PRINCIPALS_MAX) }
    Readers { principals: List(PRINCIPALS_MAX) }
}

encode_variants! {
    Place {
        0 => Word(index),
        1 => Topic(index),
    }
}

impl synod_types::Encode for Principal {
    fn encode(&self, out: &mut synod_types::Encoder) {
        out.raw(&self.0);
    }
}

impl synod_types::Decode for Principal {
    fn decode(input: &mut synod_types::Decoder<'_>) -> Result<Self, synod_types::DecodeError> {
        input.array().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_padded_word_names_an_account() {
        let account = Address::repeat_byte(7);
        let at = |data: &[u8]| Words { topics: &[], data }.account(Place::Word(1));
        let clean = [[9; 32], account.into_word().0].concat();
        assert_eq!(at(&clean), Some(account));
        assert_eq!(at(&[&clean[..], b"trailing"].concat()), Some(account));

        let mut dirty = clean.clone();
        dirty[32] = 1;
        for data in [&dirty[..], &clean[..63], &[0; 64]] {
            assert_eq!(at(data), None);
        }
    }

    #[test]
    fn short_inputs_have_no_subject() {
        let subjects = [0, 1, 3, 4, 5].map(|size| Subject::of_call(&[8; 5][..size]).0);
        let function = Some(Subject::Function([8; 4]));
        assert_eq!(subjects, [Some(Subject::Receive), None, None, function, function]);
    }
}
