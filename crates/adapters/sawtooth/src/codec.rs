//! The limits of fields in Synod's codec. Protobuf has no bounds on lists, so the enclave parses it only in signed headers.

use synod_types::codec::field::{List, SharedBlob, Text};
use synod_types::limits::VALUE_BYTES_MAX;

/// The most items of a list in a message of the Sawtooth adapter, such as the addresses that a batch reads.
pub const ITEMS_MAX: usize = 10_000;

pub(crate) const LIST: List = List(ITEMS_MAX);
pub(crate) const BYTES: SharedBlob = SharedBlob(VALUE_BYTES_MAX);
pub(crate) const TEXT: Text = Text(VALUE_BYTES_MAX);
