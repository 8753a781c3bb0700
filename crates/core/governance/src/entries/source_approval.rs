//! All that members have approved of a source.
//!
//! Released programs construct [`SourceEntry`], so it can gain no field. The [options](SourceOptions) stand beside it, and documents
//! show both as one table. An approval without options has the bytes of its entry. One with options has this format:
//!
//! ```text
//! 0u32 (the size of a name, which no entry has) | 2u8 (the version) | entry | options
//! ```

use serde::{Deserialize, Serialize};
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Encode, Encoder};

use crate::entries::CertificateDer;
use crate::entries::credential::{self, Credential};
use crate::entries::source::{
    Agreement, HttpMethod, REQUESTS_PER_MINUTE, RESPONSE_BYTES, SourceEntry, TIMEOUT_MS, default, only_get,
};
use crate::entries::source_options::{PlainHeaders, SourceOptions};
use crate::format::bounded::{List, Name};
use crate::limits::{SOURCE_ROOTS_MAX, SOURCE_RULES_MAX};

/// A source with its options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Written")]
pub struct SourceApproval {
    /// Who may ask what.
    #[serde(flatten)]
    pub entry: SourceEntry,
    /// What the server expects of requests.
    #[serde(flatten)]
    pub options: SourceOptions,
}

impl From<SourceEntry> for SourceApproval {
    fn from(entry: SourceEntry) -> Self {
        Self { entry, options: SourceOptions::default() }
    }
}

impl Encode for SourceApproval {
    fn encode(&self, out: &mut Encoder) {
        if self.options.is_empty() {
            return self.entry.encode(out);
        }
        out.raw(&EMPTY_NAME);
        VERSION.encode(out);
        self.entry.encode(out);
        self.options.encode(out);
    }
}

impl Decode for SourceApproval {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        if !input.rest().starts_with(&EMPTY_NAME) {
            return SourceEntry::decode(input).map(Self::from);
        }
        input.raw(EMPTY_NAME.len())?;
        input.constant(VERSION)?;
        let entry = SourceEntry::decode(input)?;
        let options = SourceOptions::decode(input)?;
        // Members sign the bytes, so each approval has only one encoding.
        if options.is_empty() {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }
        Ok(Self { entry, options })
    }
}

/// An approval in a document. With `flatten`, serde could name neither the key of a wrong value, nor the keys that it knows.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a source")]
struct Written {
    name: Name,
    origin: Name,
    paths: List<Name, SOURCE_RULES_MAX>,
    #[serde(default = "only_get")]
    methods: List<HttpMethod, 4>,
    askers: List<Name, SOURCE_RULES_MAX>,
    actors: Option<List<ActorId, SOURCE_RULES_MAX>>,
    #[serde(default = "default::<RESPONSE_BYTES>")]
    response_bytes_max: u32,
    #[serde(default = "default::<TIMEOUT_MS>")]
    timeout_ms: u32,
    #[serde(default = "default::<REQUESTS_PER_MINUTE>")]
    requests_per_minute: u32,
    #[serde(default)]
    agreement: Agreement,
    #[serde(default, with = "credential")]
    credential: Option<Credential>,
    roots: List<CertificateDer, SOURCE_ROOTS_MAX>,
    idempotency_key_seconds: Option<u32>,
    content_type: Option<Name>,
    #[serde(default)]
    headers: PlainHeaders,
}

impl From<Written> for SourceApproval {
    fn from(written: Written) -> Self {
        let entry = SourceEntry {
            name: written.name,
            origin: written.origin,
            paths: written.paths,
            methods: written.methods,
            askers: written.askers,
            actors: written.actors,
            response_bytes_max: written.response_bytes_max,
            timeout_ms: written.timeout_ms,
            requests_per_minute: written.requests_per_minute,
            agreement: written.agreement,
            credential: written.credential,
            roots: written.roots,
        };
        let options = SourceOptions {
            idempotency_key_seconds: written.idempotency_key_seconds,
            content_type: written.content_type,
            headers: written.headers,
        };
        Self { entry, options }
    }
}

const EMPTY_NAME: [u8; 4] = [0; 4];

const VERSION: u8 = 2;
