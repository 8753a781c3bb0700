//! The part of Avro's binary encoding that the messages use (Avro 1.11 specification, "Binary Encoding"), and Corda's envelope.

use synod_types::Digest;

use crate::refusal::Refusal;

/// Reads values in the order of their schema.
pub struct Reader<'a>(&'a [u8]);

/// Writes values in the order of their schema.
#[derive(Default)]
pub struct Writer(Vec<u8>);

/// The first bytes of an `AvroEnvelope`.
const MAGIC: &[u8] = b"corda\x01\0\0";

/// The longest text in a request of Corda, in bytes: names and IDs take a few hundred.
const TEXT_BYTES_MAX: usize = 1 << 10;

impl<'a> Reader<'a> {
    /// The payload of an `AvroEnvelope` whose schema has this fingerprint.
    pub fn open(envelope: &'a [u8], fingerprint: &str) -> Result<Self, Refusal> {
        let mut envelope = Self(envelope.strip_prefix(MAGIC).ok_or(Refusal::RequestNotValid)?);
        if envelope.fixed(size_of::<Digest>())? != digest(fingerprint).0 {
            return Err(Refusal::SchemaNotSupported);
        }
        if envelope.long()? != 0 {
            return Err(Refusal::CompressionNotSupported);
        }
        let payload = envelope.bytes()?;
        envelope.finish().map(|()| Self(payload))
    }

    /// Also reads an `int`, an `enum` and the branch of a union.
    pub fn long(&mut self) -> Result<i64, Refusal> {
        let mut zigzag = 0u128;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.fixed(1)?[0];
            zigzag |= u128::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                let zigzag = u64::try_from(zigzag).map_err(|_| Refusal::RequestNotValid)?;
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err(Refusal::RequestNotValid)
    }

    pub fn bytes(&mut self) -> Result<&'a [u8], Refusal> {
        let size = usize::try_from(self.long()?).map_err(|_| Refusal::RequestNotValid)?;
        self.fixed(size)
    }

    pub fn string(&mut self) -> Result<&'a str, Refusal> {
        let text = str::from_utf8(self.bytes()?).ok().filter(|text| text.len() <= TEXT_BYTES_MAX);
        text.ok_or(Refusal::RequestNotValid)
    }

    /// A union of `null` and another type.
    pub fn optional<T>(&mut self, read: fn(&mut Self) -> Result<T, Refusal>) -> Result<Option<T>, Refusal> {
        match self.long()? {
            0 => Ok(None),
            1 => read(self).map(Some),
            _ => Err(Refusal::RequestNotValid),
        }
    }

    /// Each item must take at least one byte, so that the input bounds their number.
    pub fn array<T>(&mut self, read: fn(&mut Self) -> Result<T, Refusal>) -> Result<Vec<T>, Refusal> {
        let mut items = Vec::new();
        loop {
            let count = self.long()?;
            match count {
                0 => return Ok(items),
                // The size of the block in bytes follows a negative count.
                ..0 => _ = self.long()?,
                1.. => {}
            }
            for _ in 0..count.unsigned_abs() {
                items.push(read(self)?);
            }
        }
    }

    pub const fn finish(self) -> Result<(), Refusal> {
        if self.0.is_empty() { Ok(()) } else { Err(Refusal::RequestNotValid) }
    }

    fn fixed(&mut self, size: usize) -> Result<&'a [u8], Refusal> {
        self.0.split_off(..size).ok_or(Refusal::RequestNotValid)
    }
}

impl Writer {
    /// Also writes an `int`, an `enum` and the branch of a union.
    pub fn long(mut self, value: i64) -> Self {
        let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.0.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.raw(&[zigzag as u8])
    }

    /// Also writes a `string`.
    pub fn bytes(self, bytes: impl AsRef<[u8]>) -> Self {
        self.long(bytes.as_ref().len() as i64).raw(bytes.as_ref())
    }

    /// A union of `null` and `long`.
    pub fn optional(self, value: Option<i64>) -> Self {
        match value {
            None => self.long(0),
            Some(value) => self.long(1).long(value),
        }
    }

    /// An array of `string`.
    pub fn strings(self, texts: &[String]) -> Self {
        let block = if texts.is_empty() { self } else { self.long(texts.len() as i64) };
        texts.iter().fold(block, Self::bytes).long(0)
    }

    /// A `fixed`, or values that are encoded already.
    pub fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn finish(self) -> Vec<u8> {
        self.0
    }

    /// The values in an `AvroEnvelope`, without compression.
    pub fn envelope(self, fingerprint: &str) -> Vec<u8> {
        Self::default().raw(MAGIC).raw(&digest(fingerprint).0).long(0).bytes(self.0).finish()
    }
}

/// A fingerprint is the SHA-256 digest of a schema's canonical form.
fn digest(fingerprint: &str) -> Digest {
    Digest::from_hex(fingerprint).expect("fingerprints are constants")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longs_are_those_of_the_specification() {
        for (value, bytes) in [(0, &[0][..]), (-1, &[1]), (1, &[2]), (-64, &[0x7f]), (64, &[0x80, 1])] {
            assert_eq!(Writer::default().long(value).finish(), bytes);
        }
        for value in [0, -1, 64, i64::MIN, i64::MAX] {
            assert_eq!(Reader(&Writer::default().long(value).finish()).long(), Ok(value));
        }
        for overlong in [&[0xff; 11][..], &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2]] {
            assert_eq!(Reader(overlong).long(), Err(Refusal::RequestNotValid));
        }
    }

    #[test]
    fn arrays_may_come_in_blocks_with_sizes() {
        let blocks = Writer::default().long(-1).long(2).bytes("a").strings(&["b".into()]).finish();
        assert_eq!(Reader(&blocks).array(Reader::string), Ok(vec!["a", "b"]));
        let endless = Writer::default().long(i64::MIN).long(0).finish();
        assert_eq!(Reader(&endless).array(Reader::string), Err(Refusal::RequestNotValid));
    }
}
