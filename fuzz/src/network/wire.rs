//! As much of the messages between nodes as a liar needs. Their types are private to `synod-node` and `synod-consensus`.

use bytes::Bytes;
use synod_ledger::SealedBlock;
use synod_types::boundary::EntryKind;
use synod_types::{ConfigurationChange, Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, Seqno, View};

/// The first bytes of the messages that contain a signature of their sender.
pub mod kind {
    pub const CONSENSUS: u8 = 0;
    pub const SYNCED: u8 = 5;
    pub const ACKNOWLEDGED: u8 = 12;
    pub const PROOF: u8 = 13;
    pub const AGREEMENT: u8 = 29;
}

/// A leader's message with entries. It has no chain digest, which is optional.
pub struct Append {
    view: View,
    after: (LogIndex, View),
    commit: LogIndex,
    pub entries: Vec<Entry>,
}

pub enum Entry {
    Block(Box<SealedBlock>),
    Engine(View),
    Configuration(View, ConfigurationChange),
}

/// No vote, the format of the engine's messages, and the kind of an append.
const APPEND: [u8; 3] = [0, 1, 1];

impl Decode for Append {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.constant(kind::CONSENSUS)?;
        Option::<Digest>::decode(input)?;
        APPEND.into_iter().try_for_each(|byte| input.constant(byte))?;
        Ok(Self {
            view: View::decode(input)?,
            after: Decode::decode(input)?,
            commit: LogIndex::decode(input)?,
            entries: input.list(usize::MAX)?,
        })
    }
}

impl Encode for Append {
    fn encode(&self, out: &mut Encoder) {
        (kind::CONSENSUS, None::<Digest>).encode(out);
        out.raw(&APPEND);
        ((self.view, self.after), self.commit).encode(out);
        out.list(&self.entries);
    }
}

impl Decode for Entry {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let (kind, view) = Decode::decode(input)?;
        Ok(match kind {
            EntryKind::Engine => Self::Engine(view),
            EntryKind::Configuration => Self::Configuration(view, ConfigurationChange::decode(input)?),
            EntryKind::Block => {
                let _first_seqno_and_count = <(Seqno, u32)>::decode(input)?;
                Self::Block(Box::new(SealedBlock::from_bytes(input.bytes(usize::MAX)?)?))
            }
        })
    }
}

impl Encode for Entry {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Engine(view) => (EntryKind::Engine, *view).encode(out),
            Self::Configuration(view, change) => ((EntryKind::Configuration, *view), *change).encode(out),
            Self::Block(block) => {
                let header = &block.header;
                ((EntryKind::Block, header.view), (header.first_seqno, header.count)).encode(out);
                Bytes::from(block.to_bytes()).encode(out);
            }
        }
    }
}
