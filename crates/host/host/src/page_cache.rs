//! Keeps files that are rarely read out of the page cache.
//!
//! The cache then stays with the history, which clients read at random. Also, the next write reuses the same memory. In a virtual machine,
//! the first use of a page can take longer than writing it to disk.

use std::fs::File;
use std::num::NonZeroU64;

/// Asks the kernel to start writing `size` bytes from `start` on, and to drop those that are on disk. Without a size, up to the end.
pub fn evict(file: &File, start: u64, size: Option<NonZeroU64>) {
    // Only advice.
    let _ = cfg_select! {
        target_os = "linux" => rustix::fs::fadvise(file, start, size, rustix::fs::Advice::DontNeed),
        _ => (file, start, size),
    };
}
