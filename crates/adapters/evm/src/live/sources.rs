//! Questions of contracts to the outside world, through the contract `contracts/Sources.sol`.
//!
//! The answer is a [transaction of the nodes](crate::live::system) to the asking contract.

use std::sync::LazyLock;

use alloy_primitives::{Address, B256, Log, U256, keccak256};
use bytes::Bytes;
use synod_kv::{State, Tx};
use synod_types::codec::field::{Array, Text};
use synod_types::{Decode, Encode, encode_fields};
use synod_worker::sources::{Answer, Question, ask, ask_and_record, normalised_decimal, record_time};
use synod_worker::{CallContext, Method};

use crate::formats::instance::NAME_SIZE_MAX;
use crate::formats::receipt::Receipt;
use crate::formats::refusal::TxRefused;
use crate::state::maps::Maps;
use crate::state::predeploys::{self, SOURCES};
use crate::state::store;

const CONTRACT: &str = include_str!("../../contracts/Sources.json");

static ASKED: LazyLock<B256> = LazyLock::new(|| keccak256("Asked(bytes32,address,uint8,string,string,bytes,string)"));

/// Who gets an answer: the token of a question.
pub(crate) struct Callback {
    pub(crate) instance: String,
    pub(crate) contract: Address,
    id: B256,
}

encode_fields! { Callback { instance: Text(NAME_SIZE_MAX), contract: Array::<20>, id: Array::<32> } }

/// Gives the contract to the live instance `name`, if the revision has it.
pub(crate) fn install(tx: &mut Tx<'_>, name: &str) -> Result<(), String> {
    if store::revision(tx) < 2 {
        return Ok(());
    }
    let instance = store::instance(&*tx, name).ok().flatten();
    let installed = instance.and_then(|it| predeploys::install(tx, &Maps::of(name, &it), SOURCES, CONTRACT).ok());
    installed.ok_or_else(|| format!("the records of instance {name} cannot be read"))
}

/// Why no asker begins with `INSTANCE` or `INSTANCE/ADDRESS`. Sources ignore case, and a contract may be deployed later.
pub(crate) fn objection(state: &State, asker: &str) -> Option<String> {
    let asker = asker.to_ascii_lowercase();
    let (name, address) = asker.split_once('/').map_or((&*asker, None), |(name, address)| (name, Some(address)));
    if !matches!(store::instance(state, name), Ok(Some(_))) {
        return Some(format!("there is no instance {name:?}"));
    }
    let is_address = |text: &str| text.parse().is_ok_and(|address: Address| format!("{address:#x}") == text);
    (!address.is_none_or(is_address)).then(|| "an address has 0x and 40 hexadecimal digits".into())
}

/// Whether the transaction with this receipt may have asked.
pub(crate) fn has_asked(receipt: &Receipt) -> bool {
    receipt.logs.iter().any(|log| log.address == SOURCES)
}

/// Stores the questions in the logs of a transaction on the instance `name`.
pub(crate) fn ask_all(
    tx: &mut Tx<'_>,
    context: &CallContext<'_>,
    name: &str,
    receipt: &Receipt,
) -> Result<(), TxRefused> {
    if !has_asked(receipt) || store::revision(tx) < 2 {
        return Ok(());
    }
    let revision = store::revision(tx);
    for question in receipt.logs.iter().filter_map(|log| question(name, log)) {
        let asked = match revision {
            ..4 => ask(tx, crate::NAME, context, question),
            4.. => ask_and_record(tx, crate::NAME, context, &question),
        };
        asked.map_err(|refused| TxRefused::Invalid(refused.to_string()))?;
    }
    if revision == 3 {
        record_time(tx, crate::NAME, context);
    }
    Ok(())
}

fn question(instance: &str, log: &Log) -> Option<Question> {
    let &[event, id, contract] = log.topics() else { return None };
    let (data, contract) = (&log.data.data[..], Address::from_word(contract));
    let word = |at: usize| usize::try_from(U256::from_be_slice(data.get(at..)?.get(..32)?)).ok();
    let bytes = |field: usize| {
        let at = word(32 * field)?;
        let size = word(at)?;
        data.get(at + 32..)?.get(..size)
    };
    // No source, path or pointer has this character, so the asker gets a failure.
    let text = |field| bytes(field).map(|text| std::str::from_utf8(text).unwrap_or("\0").to_owned());
    (log.address == SOURCES && event == *ASKED).then_some(Question {
        method: *[Method::Get, Method::Post, Method::Put, Method::Delete].get(word(0)?)?,
        source: text(1)?,
        path: text(2)?,
        body: Bytes::copy_from_slice(bytes(3)?),
        pointer: text(4)?,
        asker: format!("{instance}/{contract:#x}"),
        token: Callback { instance: instance.into(), contract, id }.to_bytes().into(),
    })
}

impl Callback {
    pub(crate) fn of(question: &Question) -> Option<Self> {
        Self::from_bytes(&question.token).ok()
    }

    /// The call of `onAnswer` in Solidity's ABI.
    pub(crate) fn input(&self, answer: &Answer, revision: u8) -> Vec<u8> {
        let value = answer.value.as_deref().unwrap_or_default();
        let number = number(answer, revision);
        let words = [
            U256::from(32),
            self.id.into(),
            U256::from(answer.value.as_ref().err().map_or(0, |failure| *failure as u8)),
            U256::from(answer.status),
            U256::from(answer.time.seconds()),
            U256::from(7 * 32),
            U256::from(number.is_some()),
            U256::from_be_bytes(number.unwrap_or_default()),
            U256::from(value.len()),
        ];
        let mut input = keccak256("onAnswer((bytes32,uint8,uint16,uint64,bytes,bool,int256))")[..4].to_vec();
        input.extend(words.iter().flat_map(U256::to_be_bytes::<32>).chain(value.iter().copied()));
        input.resize(4 + (input.len() - 4).next_multiple_of(32), 0);
        input
    }
}

/// The number in an answer. Its value stays as the server has written it, because `+4930123` may be a telephone number.
fn number(answer: &Answer, revision: u8) -> Option<[u8; 32]> {
    if revision < 3 && answer.number().is_none() {
        return None;
    }
    if revision >= 4
        && let Ok(value) = &answer.value
        && let Some(normalised) = normalised_decimal(value)
    {
        return Answer { value: Ok(normalised.into()), ..answer.clone() }.number_256();
    }
    answer.number_256()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_revision_4_reads_the_decimals_of_xml() {
        let answer = Answer { time: synod_types::Time(0), status: 200, value: Ok(".50".into()) };
        let half = U256::from(500_000_000_000_000_000_u64).to_be_bytes();
        assert_eq!([2, 3, 4].map(|revision| number(&answer, revision)), [None, None, Some(half)]);
    }

    /// Other nodes and auditors execute the block that installs it again.
    #[test]
    fn the_contract_is_unchanged() {
        let digest = synod_crypto::sha256(&[&predeploys::compiled(CONTRACT)]).to_hex();
        assert_eq!(digest, "0acd370f4a020458eda9d747ac0493901562ea6eed678a0b2df8e5b86f396659");
    }
}
