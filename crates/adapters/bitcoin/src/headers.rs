//! The light client: the headers after a checkpoint, and the chain with the most work among them.
//!
//! It checks what Bitcoin Core's `ContextualCheckBlockHeader` does, except for versions. It cannot know whether a block is valid: that rests on the
//! cost of its work.

use bitcoin::block::Header;
use bitcoin::hashes::Hash as _;
use bitcoin::params::Params;
use bitcoin::{BlockHash, CompactTarget, Network, Work};
use synod_kv::{Lookup, Map, Tx};
use synod_types::{Time, encode_fields};

use crate::refusal::Refusal;
use crate::stored::{Consensus, Records as _};

#[derive(Clone, Copy)]
pub struct Block {
    pub header: Header,
    pub height: u32,
    /// Of this block and its ancestors after the checkpoint, big-endian.
    work: [u8; 32],
    /// The time of the first block of its period.
    period_began: u32,
}

/// Begins at a checkpoint. It may change only while no header follows it.
pub fn begin(tx: &mut Tx<'_>, network: Network, height: u32, header: Header) -> Result<(), String> {
    check_checkpoint(network, height, &header)?;
    let hash = header.block_hash();
    match BEST.from(tx, 0, 2)[..] {
        [first, ..] if first == (height, hash.to_byte_array()) => return Ok(()),
        [_, _] => return Err("the network and the checkpoint cannot change once a relay has sent headers".into()),
        [(height, hash)] => {
            BEST.remove(tx, &height);
            BLOCKS.remove(tx, &hash);
        }
        _ => {}
    }
    BLOCKS.put(tx, hash.as_ref(), &Block { header, height, work: [0; 32], period_began: header.time });
    BEST.put(tx, &height, hash.as_ref());
    Ok(())
}

pub fn check_checkpoint(network: Network, height: u32, header: &Header) -> Result<(), String> {
    let hash = header.block_hash();
    let limit = Params::new(network).max_attainable_target;
    if !height.is_multiple_of(PERIOD) || height > CHECKPOINT_HEIGHT_MAX {
        return Err(format!("the checkpoint's height must be a multiple of {PERIOD}, and a height of Bitcoin"));
    }
    let is_regtest = header.bits == Params::REGTEST.max_attainable_target.to_compact_lossy();
    if header.target() > limit || !header.target().is_met_by(hash) || is_regtest != (network == Network::Regtest) {
        return Err("the checkpoint's header is not one of this network".into());
    }
    Ok(())
}

/// Adds a header, unless it is known.
pub fn add(tx: &mut Tx<'_>, now: Time, network: Network, header: Header) -> Result<(), Refusal> {
    let hash = header.block_hash();
    if BLOCKS.has(tx, hash.as_ref()) {
        return Ok(());
    }
    let parent = block(tx, header.prev_blockhash).ok_or(Refusal::ParentUnknown)?;
    let height = parent.height + 1;
    let begins_period = height.is_multiple_of(PERIOD);
    let period_began = if begins_period { header.time } else { parent.period_began };
    let period_bits = PERIOD_BITS.find(tx, header.prev_blockhash.as_ref());
    let period_bits = period_bits.map_or(parent.header.bits, CompactTarget::from_consensus);
    let bits = required_bits(network, &parent, period_bits, header.time);
    let warps_time = network == Network::Testnet4
        && begins_period
        && header.time < parent.header.time.saturating_sub(TIME_WARP_SECONDS_MAX);
    if height + FORK_DEPTH_MAX <= tip(tx).height {
        Err(Refusal::ForkTooDeep)
    } else if header.bits != bits {
        Err(Refusal::WrongTarget)
    } else if !header.target().is_met_by(hash) {
        Err(Refusal::TooLittleWork)
    } else if warps_time || median_time(tx, parent).is_some_and(|median| header.time <= median) {
        Err(Refusal::HeaderTooOld)
    } else if u64::from(header.time) > now.seconds() + FUTURE_SECONDS_MAX {
        Err(Refusal::HeaderTooNew)
    } else {
        let work = (Work::from_be_bytes(parent.work) + header.work()).to_be_bytes();
        insert(tx, Block { header, height, work, period_began });
        if !begins_period && bits != period_bits {
            PERIOD_BITS.put(tx, hash.as_ref(), &period_bits.to_consensus());
        }
        Ok(())
    }
}

/// The target of a block with this `time` after `parent`, whose period has the target `period_bits`.
///
/// On testnet4, a block after a long gap has the easiest target, which does not count for the next period (BIP 94).
fn required_bits(network: Network, parent: &Block, period_bits: CompactTarget, time: u32) -> CompactTarget {
    if (parent.height + 1).is_multiple_of(PERIOD) {
        next_bits(network, parent.period_began, &Header { bits: period_bits, ..parent.header })
    } else if network == Network::Testnet4 && time.saturating_sub(parent.header.time) > EASY_BLOCK_GAP_SECONDS {
        Params::TESTNET4.max_attainable_target.to_compact_lossy()
    } else {
        period_bits
    }
}

/// The target of the period after the one that began at the time `began`, and ends with `last`.
pub fn next_bits(network: Network, began: u32, last: &Header) -> CompactTarget {
    CompactTarget::from_next_work_required(last.bits, last.time.saturating_sub(began).into(), network)
}

pub fn block(view: &impl Lookup, hash: BlockHash) -> Option<Block> {
    BLOCKS.find(view, hash.as_ref())
}

/// The last block of the best chain.
pub fn tip(view: &impl Lookup) -> Block {
    BEST.last(view).and_then(|(_, hash)| BLOCKS.find(view, &hash)).expect("settings come with a checkpoint")
}

/// The height of the checkpoint.
pub fn checkpoint(view: &impl Lookup) -> u32 {
    BEST.from(view, 0, 1)[0].0
}

/// 1 for the tip, and 0 for a block that is not on the best chain.
pub fn confirmations(view: &impl Lookup, hash: BlockHash) -> u32 {
    let block = block(view, hash).filter(|block| BEST.find(view, &block.height) == Some(hash.to_byte_array()));
    block.zip(BEST.last(view)).map_or(0, |(block, (height, _))| height - block.height + 1)
}

/// The seconds since a block. The leader chooses the ledger's time, so Bitcoin's counts if it is later.
pub fn age(view: &impl Lookup, now: Time, hash: BlockHash) -> u64 {
    let now = now.seconds().max(tip(view).header.time.into());
    block(view, hash).map_or(0, |block| now.saturating_sub(block.header.time.into()))
}

/// Whether the relays are off, or hide the real chain.
pub fn is_stale(view: &impl Lookup, now: Time) -> bool {
    now.seconds() > u64::from(tip(view).header.time) + TIP_AGE_SECONDS_MAX
}

pub fn clear(tx: &mut Tx<'_>) {
    BLOCKS.clear(tx);
    BEST.clear(tx);
    PERIOD_BITS.clear(tx);
}

/// Of chains with equal work, the first one stays.
fn insert(tx: &mut Tx<'_>, new: Block) {
    let old = tip(tx);
    BLOCKS.put(tx, new.header.block_hash().as_ref(), &new);
    if new.work <= old.work {
        return;
    }
    (new.height + 1..=old.height).for_each(|height| BEST.remove(tx, &height));
    let (mut height, mut hash) = (new.height, new.header.block_hash());
    while BEST.find(tx, &height) != Some(hash.to_byte_array()) {
        BEST.put(tx, &height, hash.as_ref());
        (height, hash) =
            (height - 1, block(tx, hash).expect("each header leads to the checkpoint").header.prev_blockhash);
    }
}

/// The median of the eleven times up to `last`; `None` if they reach behind the checkpoint.
fn median_time(view: &impl Lookup, last: Block) -> Option<u32> {
    let ancestors = std::iter::successors(Some(last), |child| block(view, child.header.prev_blockhash));
    let mut times: Vec<_> = ancestors.take(11).map(|block| block.header.time).collect();
    times.sort_unstable();
    (times.len() as u32 == 11.min(last.height + 1)).then(|| times[times.len() / 2])
}

encode_fields! {
    #[format(1u8)]
    Block { header: Consensus, height, work, period_began }
}

/// By hash.
static BLOCKS: Map<[u8; 32], Block> = Map::from_static("bitcoin.blocks");

/// The hashes of the best chain, by height.
static BEST: Map<u32, [u8; 32]> = Map::from_static("bitcoin.best");

/// The target of its period, by the hash of each block of testnet4 that has an easier one.
static PERIOD_BITS: Map<[u8; 32], u32> = Map::from_static("bitcoin.blocks.period_bits");

/// The gap after which a block of testnet4 has the easiest target.
const EASY_BLOCK_GAP_SECONDS: u32 = 20 * 60;

/// How far the first block of a period of testnet4 may be behind its parent, in seconds (BIP 94).
const TIME_WARP_SECONDS_MAX: u32 = 600;

/// The blocks between two changes of the target.
const PERIOD: u32 = 2_016;

/// The most headers of one request: one period, whose gas is about that of a full block.
pub const HEADERS_PER_REQUEST_MAX: usize = 2_016;

/// How far below the tip a fork may begin, in blocks. Older targets may be cheap to meet.
const FORK_DEPTH_MAX: u32 = 2_016;

/// The highest checkpoint: some thousand years of blocks, and far from an overflow.
const CHECKPOINT_HEIGHT_MAX: u32 = 100_000_000;

/// How far a header may be ahead of the ledger's time, in seconds, as in Bitcoin Core.
const FUTURE_SECONDS_MAX: u64 = 2 * 3_600;

/// The age of the tip from which nothing is minted, in seconds. On average, eighteen blocks are mined in that time.
const TIP_AGE_SECONDS_MAX: u64 = 3 * 3_600;

#[cfg(test)]
mod tests {
    use bitcoin::constants::genesis_block;
    use synod_kv::State;

    use super::*;

    #[test]
    fn only_testnet4_has_easy_blocks_and_they_do_not_last() {
        const EASY: u32 = 0x1d00_ffff;
        const HARD: u32 = 0x1a04_0000;
        const WEEK: u32 = 7 * 24 * 3_600;
        for (network, height, gap, expected) in [
            (Network::Testnet4, 7, 1_200, HARD),
            (Network::Testnet4, 7, 1_201, EASY),
            (Network::Testnet4, 2_015, 1_201, 0x1a02_0000),
            (Network::Signet, 7, 1_201, HARD),
            (Network::Bitcoin, 7, 1_201, HARD),
        ] {
            let header = Header { time: WEEK, ..genesis_block(Network::Testnet4).header };
            let parent = Block { header, height, work: [0; 32], period_began: 0 };
            let bits = required_bits(network, &parent, CompactTarget::from_consensus(HARD), WEEK + gap);
            assert_eq!(bits.to_consensus(), expected, "{network}, {height}, {gap}");
        }
    }

    #[test]
    fn a_shorter_chain_with_more_work_wins() {
        let (state, genesis) = (State::default(), genesis_block(Network::Regtest).header);
        let mut tx = Tx::new(&state);
        begin(&mut tx, Network::Regtest, 0, genesis).unwrap();
        let mut child = |parent: Header, height, work: u8| {
            let header = Header { prev_blockhash: parent.block_hash(), nonce: work.into(), ..genesis };
            insert(&mut tx, Block { header, height, work: [work; 32], period_began: 0 });
            header
        };
        let first = child(genesis, 1, 1);
        let (second, equal, heavy) = (child(first, 2, 2), child(genesis, 1, 2), child(genesis, 1, 3));
        let all = [genesis, first, second, equal, heavy].map(|header| confirmations(&tx, header.block_hash()));
        assert_eq!((all, tip(&tx).height), ([2, 0, 0, 0, 1], 1));
    }
}
