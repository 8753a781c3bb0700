//! Reads the fuzzer's input as a sequence of choices and edits.
//!
//! This suits inputs that a target must sign or encrypt after the change, and that differ from run to run. After its end, a script
//! makes the first choice, and its edits change nothing. So even the empty input is a valid one.

use synod_types::{Decode, Encode};

/// The unread bytes of an input.
pub struct Script<'i>(&'i [u8]);

impl<'i> Script<'i> {
    pub const fn new(input: &'i [u8]) -> Self {
        Self(input)
    }

    pub fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    /// True for one in `count` bytes, but not for zero.
    pub fn one_in(&mut self, count: u8) -> bool {
        self.byte() % count == 1
    }

    /// A number below `bound`, which must not be zero.
    pub fn below(&mut self, bound: usize) -> usize {
        let low = self.byte();
        let high = if bound > 256 { self.byte() } else { 0 };
        usize::from(u16::from_le_bytes([low, high])) % bound
    }

    pub fn pick<'t, T>(&mut self, items: &'t [T]) -> &'t T {
        &items[self.below(items.len())]
    }

    /// Up to `size_max` bytes of the input.
    pub fn bytes(&mut self, size_max: usize) -> &'i [u8] {
        let size = self.below(size_max + 1).min(self.0.len());
        let (taken, rest) = self.0.split_at(size);
        self.0 = rest;
        taken
    }

    /// A copy of `original` with up to three edits.
    pub fn edited(&mut self, original: &[u8]) -> Vec<u8> {
        let mut bytes = original.to_vec();
        for _ in 0..=self.below(3) {
            self.edit(&mut bytes);
        }
        bytes
    }

    /// The value of an [edited](Self::edited) encoding; the original if that does not decode.
    pub fn altered<T: Encode + Decode + Clone>(&mut self, original: &T) -> T {
        T::from_bytes(&self.edited(&original.to_bytes())).unwrap_or_else(|_| original.clone())
    }

    fn edit(&mut self, bytes: &mut Vec<u8>) {
        let kind = self.below(8);
        let at = self.below(bytes.len() + 1);
        let rest = bytes.len() - at;
        match kind {
            0 | 1 => overwrite(&mut bytes[at..], self.bytes(8)),
            2 => {
                let step = *self.pick(&[1, -1, 2, -2]);
                if let Some(byte) = bytes.get_mut(at) {
                    *byte = byte.wrapping_add_signed(step);
                }
            }
            // The extremes of numbers.
            3 => {
                let filler = *self.pick(&[0xff, 0]);
                let width = *self.pick(&[8, 4, 1, 32]);
                overwrite(&mut bytes[at..], &[filler; 32][..width]);
            }
            4 => drop(bytes.splice(at..at, self.bytes(40).iter().copied())),
            5 => drop(bytes.drain(at..at + self.below(rest + 1))),
            6 => bytes.truncate(at),
            // One field in the place of another.
            _ => {
                let from = self.below(bytes.len() + 1);
                let field: Vec<_> = bytes[from..].iter().copied().take(*self.pick(&[8, 4, 32, 64])).collect();
                overwrite(&mut bytes[at..], &field);
            }
        }
    }
}

fn overwrite(target: &mut [u8], source: &[u8]) {
    target.iter_mut().zip(source).for_each(|(byte, new)| *byte = *new);
}
