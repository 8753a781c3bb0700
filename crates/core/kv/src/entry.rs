//! The entries of a state one by one, as snapshots store them.
//!
//! ```text
//! entry = map: text or none, key: bytes, version: u64, payer: u32, value: bytes      without a map: that of the entry before
//! ```

use synod_types::codec::DecodeReason;
use synod_types::limits::{KEY_BYTES_MAX, MAP_NAME_BYTES_MAX, VALUE_BYTES_MAX};
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno};

use crate::name::{is_append_only, is_name};
use crate::{Entry, Payer};

impl<'s> Entry<'s> {
    /// Whether its map is [append-only](crate::AppendOnly).
    pub fn is_append_only(&self) -> bool {
        is_append_only(self.map)
    }

    /// Appends the entry to a sequence. `last_map` is empty before the first one, and this updates it.
    pub fn encode(&self, last_map: &mut String, out: &mut Encoder) {
        let is_new = last_map != self.map;
        is_new.encode(out);
        if is_new {
            self.map.clone_into(last_map);
            out.bytes(self.map.as_bytes());
        }
        out.bytes(self.key);
        self.version.encode(out);
        self.payer.0.encode(out);
        out.bytes(self.value);
    }

    /// The entries of a sequence. Ends after the first error.
    pub fn decode_all(sequence: &'s [u8]) -> impl Iterator<Item = Result<Self, DecodeError>> {
        let mut input = Decoder::new(sequence);
        let mut last_map = None;
        std::iter::from_fn(move || {
            let entry = (!input.rest().is_empty()).then(|| Self::decode(&mut input, last_map))?;
            match &entry {
                Ok(entry) => last_map = Some(entry.map),
                Err(_) => input = Decoder::new(&[]),
            }
            Some(entry)
        })
    }

    fn decode(input: &mut Decoder<'s>, last_map: Option<&'s str>) -> Result<Self, DecodeError> {
        let map = match bool::decode(input.reading("entry"))? {
            true => Some(input.text(MAP_NAME_BYTES_MAX)?).filter(|name| is_name(name.as_bytes())),
            false => last_map,
        };
        Ok(Self {
            map: map.ok_or_else(|| input.error(DecodeReason::ValueNotAllowed))?,
            key: input.bytes(KEY_BYTES_MAX)?,
            version: Seqno::decode(input)?,
            payer: Payer(u32::decode(input)?),
            value: input.bytes(VALUE_BYTES_MAX)?,
        })
    }
}
