//! What a node asks its worker about sources.

use synod_kv::State;
use synod_types::codec::field::{List, Text};
use synod_types::{AdapterId, Decode, DecodeError, Encode, encode_fields, encode_variants};
use synod_worker::Reader;
use synod_worker::sources::{Asked, FirstAsked, QUESTION_FIELD_BYTES_MAX, QUESTIONS_LISTED_MAX};

use super::selection::{Selected, Selection};
use crate::companion::Query;
use crate::objection::Objection;

pub(super) const KIT_NAME: &str = "sources";

/// A query for the kit of sources.
pub enum SourcesQuery {
    /// The open questions.
    Questions {
        /// How many adapters the governance tables list. The worker leaves out the questions of further ones.
        adapter_count: u8,
    },
    /// The value in a body. [`Selection::read`] reads the answer.
    Select(Selection),
    /// The [`Objection`] against an entry in a source's list of askers.
    Asker(String),
}

pub(super) struct Questions(pub(super) Vec<Listed>);

/// An open question.
pub(super) struct Listed {
    pub adapter: AdapterId,
    pub asked: Asked,
    pub first: Option<FirstAsked>,
}

impl From<SourcesQuery> for Query {
    fn from(query: SourcesQuery) -> Self {
        Self { kit: KIT_NAME, bytes: query.to_bytes().into(), is_quick: false }
    }
}

pub(super) fn answer(reader: &Reader, state: &State, query: &[u8]) -> Result<Vec<u8>, DecodeError> {
    Ok(match SourcesQuery::from_bytes(query)? {
        SourcesQuery::Questions { adapter_count } => {
            let listed = |(adapter, asked): (_, Asked)| Listed {
                adapter,
                first: reader.first_asked(state, adapter, &asked),
                asked,
            };
            Questions(reader.questions_of_first(state, adapter_count).into_iter().map(listed).collect()).to_bytes()
        }
        SourcesQuery::Select(selection) => selection.value().map(Selected).to_bytes(),
        SourcesQuery::Asker(asker) => Objection(reader.review_asker(state, &asker)).to_bytes(),
    })
}

encode_variants! {
    SourcesQuery as "query about sources" {
        0 => Questions { adapter_count },
        1 => Select(selection),
        2 => Asker(asker: Text(QUESTION_FIELD_BYTES_MAX)),
    }
}

encode_fields! {
    Questions as "questions" { 0: List(QUESTIONS_LISTED_MAX) }
    Listed { adapter, asked, first }
}
