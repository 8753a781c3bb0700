//! The constant faults of the disks in a run.

use super::Delay;
use crate::prng::Prng;

/// Constant faults of the disks.
#[derive(Clone, Copy, Debug)]
pub struct DiskFaults {
    /// The duration of a step without a sync.
    pub write: Delay,
    /// The duration of a sync.
    pub sync: Delay,
    /// How often a sync takes [`DiskFaults::slow`] instead.
    pub slow_ppm: u32,
    /// The duration of a slow sync.
    pub slow: Delay,
    /// How often a node crashes before a step of its disk.
    pub crash_ppm: u32,
    /// How often a read fails.
    pub read_fails_ppm: u32,
    /// How often the host returns wrong data.
    pub reads_corrupted_ppm: u32,
    /// Whether records before the newest snapshot are in an archive that cannot be read.
    pub archive_is_offline: bool,
    /// The size limit of a chunk file.
    pub chunk_bytes_max: usize,
}

impl DiskFaults {
    pub(super) fn draw(prng: &mut Prng) -> Self {
        let sound = Self { chunk_bytes_max: *prng.pick(&[4 << 10, 16 << 10, 1 << 20]), ..Self::none() };
        match prng.below(5) {
            0 => Self { slow_ppm: 30_000, slow: Delay { min: 10_000, max: 1_500_000 }, ..sound },
            1 => Self { crash_ppm: 4_000, ..sound },
            2 => Self { sync: Delay { min: 5_000, max: 40_000 }, ..sound },
            3 => Self { read_fails_ppm: 200_000, reads_corrupted_ppm: 200_000, ..sound },
            _ => sound,
        }
    }

    /// A disk without faults.
    pub const fn none() -> Self {
        Self {
            write: Delay { min: 5, max: 50 },
            sync: Delay { min: 300, max: 3_000 },
            slow_ppm: 0,
            slow: Delay { min: 0, max: 0 },
            crash_ppm: 0,
            read_fails_ppm: 0,
            reads_corrupted_ppm: 0,
            archive_is_offline: false,
            chunk_bytes_max: 1 << 20,
        }
    }
}
