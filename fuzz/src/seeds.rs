//! Valid inputs to start from. A target makes them with the product's own encoders, so they follow every change of a format.

use std::path::Path;
use std::{env, fs};

/// Writes the inputs to the directory that `SYNOD_FUZZ_SEEDS` names, if it is set. `run` sets it, and gives libFuzzer that directory.
pub fn write<S: AsRef<[u8]>, I: IntoIterator<Item = S>>(seeds: impl FnOnce() -> I) {
    let Some(directory) = env::var_os("SYNOD_FUZZ_SEEDS") else { return };
    for (number, seed) in seeds().into_iter().enumerate() {
        let path = Path::new(&directory).join(number.to_string());
        fs::write(&path, seed).unwrap_or_else(|error| panic!("cannot write {}: {error}", path.display()));
    }
}

/// One input with several pieces. They have no length prefixes, so the fuzzer can insert and remove bytes in each.
pub fn join<P: AsRef<[u8]>>(pieces: impl IntoIterator<Item = P>) -> Vec<u8> {
    let pieces: Vec<_> = pieces.into_iter().map(|piece| piece.as_ref().to_vec()).collect();
    pieces.join(SEPARATOR)
}

/// The pieces that [`join`] has joined. There is at least one.
pub fn split(mut input: &[u8]) -> Vec<&[u8]> {
    let mut pieces = Vec::new();
    while let Some(end) = memchr::memmem::find(input, SEPARATOR) {
        pieces.push(&input[..end]);
        input = &input[end + SEPARATOR.len()..];
    }
    pieces.push(input);
    pieces
}

/// A copy of `signed` with zeros for its last 32 bytes, where formats have their signature. No fuzzer guesses them again.
pub fn without_signature(signed: &[u8]) -> Vec<u8> {
    [&signed[..signed.len() - 32], &[0; 32]].concat()
}

const SEPARATOR: &[u8] = b"\n~~\n";
