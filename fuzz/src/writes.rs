//! The writes of a lying leader. They stay close to real entries, because the readers of a map ignore or refuse most other bytes.

use std::collections::BTreeMap;

use synod_kv::{EncodedWriteSet, MapName, State, WriteSet};
use synod_types::Encode;

use crate::script::Script;

/// The entries of a state, by map.
pub struct Originals(Vec<(String, Vec<Original>)>);

struct Original {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Originals {
    /// The entries of `state`, which must have some.
    pub fn of(state: &State) -> Self {
        let mut maps = BTreeMap::<_, Vec<_>>::new();
        for entry in state.entries() {
            let original = Original { key: entry.key.to_vec(), value: entry.value.to_vec() };
            maps.entry(entry.map.to_owned()).or_default().push(original);
        }
        Self(maps.into_iter().collect())
    }

    /// Writes an altered entry, or removes one. Writes nothing that a follower would refuse to decode.
    pub fn forge(&self, script: &mut Script<'_>, writes: &mut WriteSet) {
        let (map, entries) = script.pick(&self.0);
        let Original { key, value } = script.pick(entries);
        let Ok(map) = MapName::new(&self.forged_name(script, map)) else { return };
        let key = if script.one_in(4) { script.edited(key) } else { key.clone() };
        let mut forged = WriteSet::default();
        match script.below(8) {
            1 => forged.remove(&map, key.as_slice()),
            2 => forged.put(&map, key.as_slice(), script.pick(entries).value.as_slice()),
            3 => forged.put(&map, key.as_slice(), script.bytes(100)),
            _ => forged.put(&map, key.as_slice(), script.edited(value)),
        }
        if EncodedWriteSet::new(forged.to_bytes().into()).is_ok() {
            writes.merge(forged);
        }
    }

    fn forged_name(&self, script: &mut Script<'_>, map: &str) -> String {
        match script.below(16) {
            1 => script.pick(&self.0).0.clone(),
            2 => String::from_utf8_lossy(&script.edited(map.as_bytes())).into_owned(),
            3 => {
                let (_, thing) = map.split_once('.').expect("the name of a map begins with its owner");
                format!("{}.{thing}", script.pick(&OWNERS))
            }
            _ => map.to_owned(),
        }
    }
}

/// The beginnings of names that have a meaning for nodes.
const OWNERS: [&str; 5] = ["gov", "worker", "worker.abridged", "evm", "log"];
