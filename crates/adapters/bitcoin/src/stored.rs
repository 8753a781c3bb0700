//! How records are stored.

use bitcoin::consensus::{Decodable, Encodable, deserialize_partial, serialize};
use synod_kv::{KeyCodec, Lookup, Map, Tx, ValueCodec};
use synod_types::codec::DecodeReason;
use synod_types::codec::field::FieldCodec;
use synod_types::{DecodeError, Decoder, Encoder};

/// The codec of fields that have Bitcoin's own encoding.
#[derive(Clone, Copy)]
pub struct Consensus;

impl<T: Encodable + Decodable> FieldCodec<T> for Consensus {
    fn encode(&self, value: &T, out: &mut Encoder) {
        out.raw(&serialize(value));
    }

    fn decode(&self, input: &mut Decoder<'_>) -> Result<T, DecodeError> {
        let (value, size) =
            deserialize_partial(input.rest()).map_err(|_| input.error(DecodeReason::ValueNotAllowed))?;
        input.raw(size).map(|_| value)
    }
}

/// Access to a map that only this code writes. A damaged record fails the call: taking it for absent could mint or pay twice.
pub trait Records<K, V> {
    fn find(&self, view: &impl Lookup, key: &K) -> Option<V>;
    fn last(&self, view: &impl Lookup) -> Option<(K, V)>;
    /// The first `count` records from `key` on.
    fn from(&self, view: &impl Lookup, key: K, count: usize) -> Vec<(K, V)>;
    /// Removes a record. Writes nothing if the record does not exist.
    fn take(&self, tx: &mut Tx<'_>, key: &K) -> Option<V>;
    /// Removes all records, up to [`CLEARED_MAX`]. Writes nothing if there are none.
    fn clear(&self, tx: &mut Tx<'_>);
}

impl<K: KeyCodec, V: ValueCodec> Records<K, V> for Map<K, V> {
    fn find(&self, view: &impl Lookup, key: &K) -> Option<V> {
        self.get(view, key).expect(OWN)
    }

    fn last(&self, view: &impl Lookup) -> Option<(K, V)> {
        self.range_back(view, ..).next().map(|record| record.expect(OWN))
    }

    fn from(&self, view: &impl Lookup, key: K, count: usize) -> Vec<(K, V)> {
        self.range(view, key..).take(count).map(|record| record.expect(OWN)).collect()
    }

    fn take(&self, tx: &mut Tx<'_>, key: &K) -> Option<V> {
        self.find(tx, key).inspect(|_| self.remove(tx, key))
    }

    fn clear(&self, tx: &mut Tx<'_>) {
        let keys: Vec<K> = self.range(tx, ..).take(CLEARED_MAX).map(|record| record.expect(OWN).0).collect();
        keys.iter().for_each(|key| self.remove(tx, key));
    }
}

const OWN: &str = "this adapter has written the record";

/// The most records of one map that a call removes. Those of all maps together fit into a block.
pub const CLEARED_MAX: usize = 2_048;
