//! Copies of the files from before protocol 7, which differ between nodes and have no digests.

pub mod copy;
pub mod sequence;
