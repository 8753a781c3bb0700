//! The calls that contracts make to the address of `console.log`, up to a limit.

use alloy_primitives::Bytes;

/// The most bytes of `console.log` that the development chain keeps for one request: tens of thousands of lines. A call with a
/// megabyte of input costs little more than 100 gas.
const CONSOLE_BYTES_MAX: usize = 4 << 20;

/// The first calls of a request.
#[derive(Debug, Default)]
pub struct ConsoleCalls {
    /// Their inputs, in order.
    pub inputs: Vec<Bytes>,
    /// Whether later calls were dropped.
    pub is_truncated: bool,
    /// The memory that the inputs take.
    bytes: usize,
}

impl ConsoleCalls {
    /// Keeps a copy of `input`, if it and all earlier inputs fit.
    pub(crate) fn push(&mut self, input: &[u8]) {
        self.bytes = self.bytes.saturating_add(size_of::<Bytes>() + input.len());
        self.is_truncated |= self.bytes > CONSOLE_BYTES_MAX;
        if !self.is_truncated {
            self.inputs.push(Bytes::copy_from_slice(input));
        }
    }

    /// Adds the `later` calls of the same request.
    pub fn append(&mut self, later: &Self) {
        for input in &later.inputs {
            self.push(input);
        }
        self.is_truncated |= later.is_truncated;
    }
}
