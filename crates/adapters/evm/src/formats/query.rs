//! Reads outside JSON-RPC.

use synod_types::codec::field::Text;
use synod_types::encode_variants;

use super::instance::NAME_SIZE_MAX;

/// A read outside JSON-RPC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Query {
    /// The list of instances.
    Instances,
    /// The description of an instance.
    Instance(String),
    /// The computed fields of a closed block.
    Block(String, u64),
}

encode_variants! {
    Query as "query" {
        0 => Instances,
        1 => Instance(name: Text(NAME_SIZE_MAX)),
        2 => Block(name: Text(NAME_SIZE_MAX), number),
    }
}
