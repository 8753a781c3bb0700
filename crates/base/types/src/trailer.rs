//! The trailer of a sealed file, with which a backup notices damage although it has no keys.
//!
//! ```text
//! file = content, CRC-32C of the content u32, "sum1"
//! ```
//! The integer is little-endian. Snapshots and files with history have a trailer from protocol 7 on. An enclave never reads it,
//! because it authenticates the content.

/// The checksum of the bytes so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Checksum(u32);

impl Checksum {
    /// Adds the next bytes of the content.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0 = crc32c::crc32c_append(self.0, bytes);
    }

    /// The trailer that follows these bytes.
    pub fn trailer(self) -> [u8; TRAILER_BYTES] {
        let mut trailer = [0; TRAILER_BYTES];
        let (sum, version) = trailer.split_at_mut(size_of::<u32>());
        sum.copy_from_slice(&self.0.to_le_bytes());
        version.copy_from_slice(VERSION);
        trailer
    }
}

/// Compares a file with its trailer while the file is read in order.
#[derive(Clone, Debug)]
pub struct TrailerCheck {
    checksum: Checksum,
    expected: [u8; TRAILER_BYTES],
    /// The bytes of the content that have not been read yet.
    remaining: u64,
}

impl TrailerCheck {
    /// For the file with this `size`, whose last bytes are `end`. `None` if it has no trailer.
    pub fn begin(size: u64, end: &[u8]) -> Option<Self> {
        let expected = *end.last_chunk().filter(|trailer| trailer.ends_with(VERSION))?;
        Some(Self { checksum: Checksum::default(), expected, remaining: size.checked_sub(TRAILER_BYTES as u64)? })
    }

    /// Adds the next bytes of the file. Returns false once the whole content has been read, and differs from the trailer.
    #[must_use]
    pub fn add(&mut self, bytes: &[u8]) -> bool {
        let content = &bytes[..self.remaining.min(bytes.len() as u64) as usize];
        self.checksum.update(content);
        self.remaining -= content.len() as u64;
        self.remaining > 0 || self.checksum.trailer() == self.expected
    }
}

/// The size of the trailer of a snapshot, or of a file with history.
pub const TRAILER_BYTES: usize = 8;

const VERSION: &[u8; 4] = b"sum1";

#[cfg(test)]
mod tests {
    use super::*;

    fn is_intact(file: &[u8], piece_size: usize) -> Option<bool> {
        let mut check = TrailerCheck::begin(file.len() as u64, file)?;
        Some(file.chunks(piece_size).all(|piece| check.add(piece)))
    }

    /// The content is the usual one for the check value of a CRC.
    const FILE: &[u8] = b"123456789\x83\x92\x06\xe3sum1";

    #[test]
    fn the_trailer_matches_its_vector() {
        let mut checksum = Checksum::default();
        checksum.update(b"1234");
        checksum.update(b"56789");
        assert_eq!(checksum.trailer(), FILE[9..]);
    }

    #[test]
    fn no_damaged_or_truncated_file_passes() {
        for piece_size in 1..=FILE.len() {
            assert_eq!(is_intact(FILE, piece_size), Some(true));
            for place in 0..FILE.len() {
                let mut damaged = FILE.to_vec();
                damaged[place] ^= 1;
                assert_ne!(is_intact(&damaged, piece_size), Some(true), "byte {place}");
                assert_eq!(is_intact(&FILE[..place], piece_size), None);
            }
        }
    }
}
