//! The export of another chain: blocks in RLP, one after the other.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::Path;

use alloy_consensus::{EthereumTxEnvelope, TxEip4844};

use crate::failure::{Failure, unreadable};

/// A block with signed transactions.
pub type Block = alloy_consensus::Block<EthereumTxEnvelope<TxEip4844>>;

/// The blocks in a file.
pub fn blocks(path: &Path) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
    let mut file = BufReader::new(File::open(path).map_err(unreadable(path))?);
    let invalid = |error: io::Error| {
        Failure::new(
            format!("cannot read a block from {}: {error}", path.display()),
            "use a complete, uncompressed file from geth export or besu blocks export",
        )
    };
    Ok(std::iter::from_fn(move || next_block(&mut file).map_err(invalid).transpose()))
}

const GZIP_FIRST_BYTE: u8 = 0x1f;

fn next_block(file: &mut BufReader<File>) -> io::Result<Option<Block>> {
    // A block is a long list: 0xf7 plus the size of its length, then the length.
    let Some(first) = file.fill_buf()?.first().copied() else { return Ok(None) };
    if first == GZIP_FIRST_BYTE {
        return Err(io::Error::other("it is compressed; unpack it with gunzip"));
    }
    let length_bytes = first.checked_sub(0xf7).filter(|size| (1..=4).contains(size));
    let mut bytes = vec![0; 1 + usize::from(length_bytes.ok_or_else(|| io::Error::other("it is not an RLP list"))?)];
    file.read_exact(&mut bytes)?;
    let length = bytes[1..].iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
    file.take(length).read_to_end(&mut bytes)?;
    alloy_rlp::decode_exact(&bytes).map(Some).map_err(io::Error::other)
}
