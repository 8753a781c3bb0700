//! The requests of a block in format 3. Unpacking restores each write set to the byte, so leaves and receipts do not change.
//!
//! ```text
//! requests   count, request*
//! request    adapter u8, actor (32 B and its kind u8) once, request id 16 B, count, call*
//! call       flags u8, input, its write set if flagged, its claims 32 B if flagged, reply
//! write set  count, map*; or bytes, if it is flagged as verbatim
//! map        name once, count, (key, value)*
//! value      0: removed | 1, size: the last bytes of the input | size + 2, the bytes
//! X once     the number of an earlier X of the block; or the next number, and X
//! ```
//! Numbers are unsigned LEB128. Bytes follow their size.
//!
//! This is no compression, because the host sees the size of a block. An actor that can place guesses beside a secret would learn the secret
//! from sizes, byte by byte (RFC 7457, section 2.6). Only a whole, long value can refer to the input of its own call.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use synod_types::codec::DecodeReason;
use synod_types::limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, REQUEST_CALLS_MAX};
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder};

use super::{ActorRecord, CallRecord, RequestRecord};

/// The flags of a call.
const WRITES: u8 = 1;
const VERBATIM: u8 = 2;
const CLAIMS: u8 = 4;

/// The first numbers in front of a value.
const REMOVED: usize = 0;
const FROM_INPUT: usize = 1;
const LITERAL: usize = 2;

/// The shortest value that may refer to the input. Words of storage are shorter, and may be secrets that can be guessed.
const FROM_INPUT_BYTES_MIN: usize = 64;

/// The version of the write sets that are packed. Others are stored verbatim.
const WRITE_SET_FORMAT: u8 = 1;

/// Appends `requests`.
pub fn pack(requests: &[RequestRecord], out: &mut Encoder) {
    let (mut actors, mut names, mut parsed) = (BTreeMap::new(), BTreeMap::new(), ParsedWriteSet::default());
    put_number(out, requests.len());
    for RequestRecord { adapter, actor, request_id, calls } in requests {
        adapter.encode(out);
        put_once(out, &mut actors, (actor.id, actor.kind), |out| actor.encode(out));
        request_id.encode(out);
        put_number(out, calls.len());
        for CallRecord { input, write_set, claims, reply } in calls {
            let verbatim = write_set.as_ref().filter(|bytes| parsed.read(bytes).is_err());
            let flag = |flag, is_set: bool| flag * u8::from(is_set);
            (flag(WRITES, write_set.is_some()) | flag(VERBATIM, verbatim.is_some()) | flag(CLAIMS, claims.is_some()))
                .encode(out);
            put_bytes(out, input);
            match verbatim {
                Some(bytes) => put_bytes(out, bytes),
                None if write_set.is_some() => parsed.pack(input, &mut names, out),
                None => {}
            }
            claims.iter().for_each(|claims| claims.encode(out));
            put_bytes(out, reply);
        }
    }
}

/// The parts of a write set, as `synod-kv` encodes it.
#[derive(Default)]
struct ParsedWriteSet<'a> {
    /// Names, each with the number of its entries.
    maps: Vec<(&'a [u8], usize)>,
    entries: Vec<(&'a [u8], Option<&'a [u8]>)>,
}

impl<'a> ParsedWriteSet<'a> {
    fn read(&mut self, bytes: &'a [u8]) -> Result<(), DecodeError> {
        self.maps.clear();
        self.entries.clear();
        let mut input = Decoder::new(bytes);
        input.constant(WRITE_SET_FORMAT)?;
        for _ in 0..input.count(BLOCK_BYTES_MAX)? {
            let (name, count) = (input.bytes(BLOCK_BYTES_MAX)?, input.count(BLOCK_BYTES_MAX)?);
            self.maps.push((name, count));
            for _ in 0..count {
                let (key, is_written) = (input.bytes(BLOCK_BYTES_MAX)?, bool::decode(&mut input)?);
                self.entries.push((key, is_written.then(|| input.bytes(BLOCK_BYTES_MAX)).transpose()?));
            }
        }
        input.finish()
    }

    fn pack(&self, mut input: &[u8], names: &mut BTreeMap<&'a [u8], usize>, out: &mut Encoder) {
        let mut entries = self.entries.iter();
        put_number(out, self.maps.len());
        for &(name, count) in &self.maps {
            put_once(out, names, name, |out| put_bytes(out, name));
            put_number(out, count);
            for &(key, value) in entries.by_ref().take(count) {
                put_bytes(out, key);
                match value {
                    None => put_number(out, REMOVED),
                    Some(value) if value.len() >= FROM_INPUT_BYTES_MIN && input.ends_with(value) => {
                        put_number(out, FROM_INPUT);
                        put_number(out, value.len());
                        // Only once, so that values take at most twice their bytes in the block.
                        input = &[];
                    }
                    Some(value) => {
                        put_number(out, LITERAL + value.len());
                        out.raw(value);
                    }
                }
            }
        }
    }
}

fn put_once<T: Ord>(out: &mut Encoder, known: &mut BTreeMap<T, usize>, item: T, put: impl FnOnce(&mut Encoder)) {
    let next = known.len();
    let number = *known.entry(item).or_insert(next);
    put_number(out, number);
    if number == next {
        put(out);
    }
}

fn put_bytes(out: &mut Encoder, bytes: &[u8]) {
    put_number(out, bytes.len());
    out.raw(bytes);
}

fn put_number(out: &mut Encoder, mut number: usize) {
    while number >= 0x80 {
        (number as u8 | 0x80).encode(out);
        number >>= 7;
    }
    (number as u8).encode(out);
}

/// Reads what [`pack`] has written. Refuses more than an unpacked block could hold.
pub fn unpack(input: &mut Decoder<'_>) -> Result<Vec<RequestRecord>, DecodeError> {
    let buffer = BytesMut::with_capacity(2 * input.rest().len());
    let mut unpacker = Unpacker { buffer, room: BLOCK_BYTES_MAX, names: Vec::new() };
    let mut actors = Vec::new();
    let request = |input: &mut Decoder<'_>, actors: &mut _| {
        Ok((Decode::decode(input)?, once(input, actors, ActorRecord::decode)?, Decode::decode(input)?))
    };
    (0..number(input, BLOCK_TRANSACTIONS_MAX)?)
        .map(|_| {
            let (adapter, actor, request_id) = request(input.reading("request of a block"), &mut actors)?;
            let calls = (0..number(input, REQUEST_CALLS_MAX)?).map(|_| unpacker.call(input.reading("call of a block")));
            Ok(RequestRecord { adapter, actor, request_id, calls: calls.collect::<Result<_, _>>()? })
        })
        .collect()
}

struct Unpacker<'a> {
    /// All byte strings of the block share it.
    buffer: BytesMut,
    /// How many more bytes they may take.
    room: usize,
    names: Vec<&'a [u8]>,
}

impl<'a> Unpacker<'a> {
    fn call(&mut self, from: &mut Decoder<'a>) -> Result<CallRecord, DecodeError> {
        let flags = u8::decode(from)?;
        let input = self.copy(from)?;
        let write_set = match flags & !CLAIMS {
            0 => None,
            WRITES => Some(self.write_set(from, &input)?),
            both if both == WRITES | VERBATIM => Some(self.copy(from)?),
            _ => return Err(from.error(DecodeReason::ValueNotAllowed)),
        };
        let claims = (flags & CLAIMS != 0).then(|| Decode::decode(from)).transpose()?;
        Ok(CallRecord { input, write_set, claims, reply: self.copy(from)? })
    }

    fn write_set(&mut self, from: &mut Decoder<'a>, mut input: &[u8]) -> Result<Bytes, DecodeError> {
        let maps = number(from, BLOCK_BYTES_MAX)?;
        self.buffer.put_u8(WRITE_SET_FORMAT);
        self.buffer.put_u32_le(maps as u32);
        for _ in 0..maps {
            let name = once(from, &mut self.names, bytes)?;
            self.put_bytes(from, name)?;
            let count = number(from, BLOCK_BYTES_MAX)?;
            self.buffer.put_u32_le(count as u32);
            for _ in 0..count {
                let key = bytes(from)?;
                self.put_bytes(from, key)?;
                let value = match number(from, BLOCK_BYTES_MAX)? {
                    REMOVED => None,
                    FROM_INPUT => {
                        let input = std::mem::take(&mut input);
                        Some(&input[input.len() - number(from, input.len())?..])
                    }
                    literal => Some(from.raw(literal - LITERAL)?),
                };
                self.buffer.put_u8(value.is_some().into());
                value.map_or(Ok(()), |value| self.put_bytes(from, value))?;
            }
        }
        self.take(from)
    }

    fn put_bytes(&mut self, at: &Decoder<'_>, bytes: &[u8]) -> Result<(), DecodeError> {
        if self.buffer.len() + bytes.len() > self.room {
            return Err(at.error(DecodeReason::LengthAboveLimit));
        }
        self.buffer.put_u32_le(bytes.len() as u32);
        self.buffer.put_slice(bytes);
        Ok(())
    }

    fn copy(&mut self, from: &mut Decoder<'_>) -> Result<Bytes, DecodeError> {
        self.buffer.put_slice(bytes(from)?);
        self.take(from)
    }

    fn take(&mut self, at: &Decoder<'_>) -> Result<Bytes, DecodeError> {
        self.room = self.room.checked_sub(self.buffer.len()).ok_or(at.error(DecodeReason::LengthAboveLimit))?;
        Ok(self.buffer.split().freeze())
    }
}

fn once<'a, T: Copy>(
    input: &mut Decoder<'a>,
    known: &mut Vec<T>,
    read: impl FnOnce(&mut Decoder<'a>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let number = number(input, known.len())?;
    if number == known.len() {
        known.push(read(input)?);
    }
    Ok(known[number])
}

fn bytes<'a>(input: &mut Decoder<'a>) -> Result<&'a [u8], DecodeError> {
    let size = number(input, BLOCK_BYTES_MAX)?;
    input.raw(size)
}

/// A number up to `max`, in at most four bytes.
fn number(input: &mut Decoder<'_>, max: usize) -> Result<usize, DecodeError> {
    let mut number = 0;
    for shift in [0, 7, 14, 21] {
        let byte = u8::decode(input)?;
        number |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 && number <= max {
            return Ok(number);
        } else if byte < 0x80 {
            break;
        }
    }
    Err(input.error(DecodeReason::LengthAboveLimit))
}

#[cfg(test)]
#[path = "packed_tests.rs"]
mod tests;
