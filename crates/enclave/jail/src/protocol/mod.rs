//! The messages between manager and worker. Both run the same program file, so these formats have no version.

pub mod blocks;
pub mod queries;
pub mod storage;

use synod_types::codec::field::SharedBlob;

use crate::pipes::FRAME_BYTES_MAX;

/// The only argument of a worker's process.
pub const WORKER_ARGUMENT: &str = "--internal-worker";

/// The limit of a field that may fill its frame.
const ANY: usize = FRAME_BYTES_MAX;

const BYTES: SharedBlob = SharedBlob(ANY);
