//! The objects that protect a chunk file while a backup writes it to a bucket.
//!
//! A bucket may store wrong bytes, and a backup may be killed before it has read them back. So it writes a file in these steps:
//!
//! 1. If the file exists, it stores the new content as `ledger_<first index>.chunk.spare`, and reads that back.
//! 2. It stores the marker `ledger_<first index>.chunk.writing`.
//! 3. It stores the file, and reads it back.
//! 4. It removes the marker, and then the spare.
//!
//! While the marker exists, readers use the spare in place of the file. Without a spare, the file is new, and they ignore it. A spare
//! without a marker may be damaged, and is never read.

use synod_types::chunk::parse_file_name;

use super::folder::Listing;

/// The name of the marker for the chunk file with this `name`.
pub fn marker(name: &str) -> String {
    format!("{name}{MARKER}")
}

/// The name of the spare for the chunk file with this `name`.
pub fn spare(name: &str) -> String {
    format!("{name}{SPARE}")
}

/// The name of the chunk file to which this marker or spare belongs; `None` for any other name.
pub fn file_of(name: &str) -> Option<&str> {
    let file = name.strip_suffix(MARKER).or_else(|| name.strip_suffix(SPARE))?;
    parse_file_name(file).map(|_| file)
}

/// The name under which the chunk file with this `name` has its verified content, if it has any.
pub fn verified(listing: &Listing, name: &str) -> Option<String> {
    let stored = if listing.contains_key(&marker(name)) { spare(name) } else { name.to_owned() };
    listing.contains_key(&stored).then_some(stored)
}

const MARKER: &str = ".writing";
const SPARE: &str = ".spare";
