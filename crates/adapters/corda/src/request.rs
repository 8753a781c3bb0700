//! `UniquenessCheckRequestAvro`, and the IDs in it.

use std::collections::BTreeSet;
use std::fmt;

use data_encoding::{HEXUPPER, HEXUPPER_PERMISSIVE};
use synod_crypto::sha256;
use synod_types::Digest;

use crate::avro::Reader;
use crate::refusal::Refusal;

/// The fingerprint of the schema in Corda 5.2.
pub const FINGERPRINT: &str = "6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1";

/// The largest request of Corda, in bytes: it fits the most states.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// The most inputs and references of a Corda transaction together: some milliseconds of work.
const STATES_MAX: usize = 4_096;

/// The most outputs of a Corda transaction. Each is an entry of the state until it is spent.
const OUTPUTS_MAX: u32 = 32_767;

/// A request as it was sent.
pub struct Request<'a> {
    pub notary: Notary,
    /// Its name and its group.
    identity: (&'a str, &'a str),
    pub request_id: &'a str,
    pub flow_id: &'a str,
    pub transaction: &'a str,
    inputs: Vec<&'a str>,
    references: Vec<&'a str>,
    outputs: i64,
    pub window: TimeWindow,
    /// Whether it only asks for an earlier decision.
    pub is_read: bool,
}

/// The transaction of a well-formed request.
pub struct Check {
    pub transaction: TransactionId,
    pub inputs: Vec<StateRef>,
    pub references: Vec<StateRef>,
    pub outputs: u32,
}

/// When a transaction may be notarised, in milliseconds since the Unix epoch: from `lower` on, and before `upper`.
#[derive(Clone, Copy)]
pub struct TimeWindow {
    pub lower: Option<i64>,
    pub upper: i64,
}

/// A holding identity: SHA-256(SHA-256(X.500 name) || group ID).
#[derive(Clone, Copy)]
pub struct Notary(pub Digest);

/// `ALGORITHM:HEX`, with the digits in upper case. Equal digests of two algorithms are different IDs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId(String);

/// An output of a transaction: `ALGORITHM:HEX:INDEX`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct StateRef {
    pub transaction: TransactionId,
    pub index: u32,
}

impl<'a> Request<'a> {
    pub fn decode(envelope: &'a [u8]) -> Result<Self, Refusal> {
        if envelope.len() > REQUEST_BYTES_MAX {
            return Err(Refusal::RequestTooLarge);
        }
        let mut avro = Reader::open(envelope, FINGERPRINT)?;
        let identity = (avro.string()?, avro.string()?);
        let notary = Notary::new(identity.0, identity.1);
        let (request_id, flow_id) = (avro.string()?, avro.string()?);
        let _context_properties =
            avro.array(|pair| pair.bytes().and_then(|_| pair.optional(Reader::bytes)).map(drop))?;
        let (transaction, _originator) = (avro.string()?, avro.string()?);
        let (inputs, references, outputs) = (avro.array(Reader::string)?, avro.array(Reader::string)?, avro.long()?);
        let window = TimeWindow { lower: avro.optional(Reader::long)?, upper: avro.long()? };
        let is_read = match avro.long()? {
            0 => false,
            1 => true,
            _ => return Err(Refusal::RequestNotValid),
        };
        avro.finish()?;
        Ok(Self { notary, identity, request_id, flow_id, transaction, inputs, references, outputs, window, is_read })
    }

    /// The notary as it is spelled here, for errors.
    pub fn describe_notary(&self) -> String {
        format!("the notary {:?} of the group {:?}", self.identity.0, self.identity.1)
    }

    /// Parses the IDs. The error is the text for a malformed request.
    pub fn check(&self) -> Result<Check, String> {
        let outputs = u32::try_from(self.outputs).ok().filter(|outputs| *outputs <= OUTPUTS_MAX);
        let outputs = outputs.ok_or_else(|| format!("a transaction has 0 to {OUTPUTS_MAX} output states"))?;
        if self.inputs.len() + self.references.len() > STATES_MAX {
            return Err(format!("a transaction has at most {STATES_MAX} input and reference states"));
        }
        let states = |texts: &[&str]| {
            let parse = |text: &&str| StateRef::parse(text).ok_or_else(|| format!("{text} is not ALGORITHM:HEX:INDEX"));
            texts.iter().map(parse).collect::<Result<Vec<_>, _>>()
        };
        let (inputs, references, mut seen) = (states(&self.inputs)?, states(&self.references)?, BTreeSet::new());
        if let Some(twice) = inputs.iter().chain(&references).find(|state| !seen.insert(*state)) {
            return Err(format!("the transaction names the state {twice} twice"));
        }
        let transaction = TransactionId::parse(self.transaction);
        let transaction = transaction.ok_or_else(|| format!("{} is not ALGORITHM:HEX", self.transaction))?;
        Ok(Check { transaction, inputs, references, outputs })
    }
}

impl Notary {
    pub fn new(name: &str, group: &str) -> Self {
        Self(sha256(&[&sha256(&[name.as_bytes()]).0, group.as_bytes()]))
    }

    /// The key of one of its transactions in the maps: SHA-256(notary || ID).
    pub fn key(self, transaction: &TransactionId) -> Digest {
        sha256(&[&self.0.0, transaction.0.as_bytes()])
    }
}

impl TransactionId {
    pub fn parse(text: &str) -> Option<Self> {
        let (algorithm, digits) = text.split_once(':').filter(|(one, other)| !one.is_empty() && !other.is_empty())?;
        let digest = HEXUPPER_PERMISSIVE.decode(digits.as_bytes()).ok()?;
        Some(Self(format!("{algorithm}:{}", HEXUPPER.encode(&digest))))
    }
}

impl StateRef {
    fn parse(text: &str) -> Option<Self> {
        let (transaction, index) = text.rsplit_once(':')?;
        Some(Self { transaction: TransactionId::parse(transaction)?, index: index.parse().ok()? })
    }
}

impl fmt::Display for StateRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.transaction.0, self.index)
    }
}
