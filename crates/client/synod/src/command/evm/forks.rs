//! The forks that a client takes from a genesis file.

use std::collections::BTreeMap;

use alloy_consensus::Header;
use serde_json::{Value, json};

use super::dialect::Dialect;
use super::object::Object;

/// The forks that change the results of transactions, in order. Those from Shanghai on begin at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Fork {
    Frontier,
    Homestead,
    Eip150,
    Eip158,
    Byzantium,
    Petersburg,
    Istanbul,
    Berlin,
    London,
    Merge,
    Shanghai,
    Cancun,
    Prague,
    Osaka,
}

const ALL: &[Dialect] = &[Dialect::Geth, Dialect::Besu, Dialect::GoQuorum];
const GETH_AND_BESU: &[Dialect] = &[Dialect::Geth, Dialect::Besu];

/// Each key of `config` that starts a fork, with the clients that read it. Besu's files may name only their last fork,
/// so a fork that only delays the difficulty bomb stands for the one before it.
const KEYS: &[(&str, Fork, &[Dialect])] = &[
    ("homesteadBlock", Fork::Homestead, ALL),
    ("eip150Block", Fork::Eip150, ALL),
    ("eip158Block", Fork::Eip158, ALL),
    ("byzantiumBlock", Fork::Byzantium, ALL),
    ("constantinopleBlock", Fork::Petersburg, ALL),
    ("petersburgBlock", Fork::Petersburg, ALL),
    ("constantinopleFixBlock", Fork::Petersburg, &[Dialect::Besu]),
    ("istanbulBlock", Fork::Istanbul, ALL),
    ("muirGlacierBlock", Fork::Istanbul, GETH_AND_BESU),
    ("berlinBlock", Fork::Berlin, ALL),
    ("yoloV3Block", Fork::Berlin, &[Dialect::GoQuorum]),
    ("londonBlock", Fork::London, GETH_AND_BESU),
    ("arrowGlacierBlock", Fork::London, GETH_AND_BESU),
    ("grayGlacierBlock", Fork::London, GETH_AND_BESU),
    ("mergeNetsplitBlock", Fork::Merge, &[Dialect::Besu]),
    ("shanghaiTime", Fork::Shanghai, GETH_AND_BESU),
    ("cancunTime", Fork::Cancun, GETH_AND_BESU),
    ("pragueTime", Fork::Prague, GETH_AND_BESU),
    ("osakaTime", Fork::Osaka, GETH_AND_BESU),
];

/// The first block or time of each fork.
pub struct Forks(BTreeMap<Fork, u64>);

impl Forks {
    /// Reads the forks that `dialect` knows. Of several keys for one fork, the first in [`KEYS`] counts.
    pub fn read(config: &Object<'_>, dialect: Dialect) -> Result<Self, String> {
        let mut starts = BTreeMap::from([(Fork::Frontier, 0)]);
        for (key, fork, _) in KEYS.iter().filter(|(_, _, readers)| readers.contains(&dialect)) {
            if let Some(start) = config.number(key)? {
                starts.entry(*fork).or_insert(start);
            }
        }
        Ok(Self(starts))
    }

    /// Whether `key` starts a fork in `dialect`.
    pub fn is_key(key: &str, dialect: Dialect) -> bool {
        KEYS.iter().any(|(name, _, readers)| name.eq_ignore_ascii_case(key) && readers.contains(&dialect))
    }

    /// The fork of a block.
    pub fn at(&self, header: &Header) -> Fork {
        let position = |fork: Fork| if fork >= Fork::Shanghai { header.timestamp } else { header.number };
        let latest = self.0.iter().rfind(|(fork, start)| **start <= position(**fork));
        latest.map_or(Fork::Frontier, |(fork, _)| *fork)
    }

    /// The start of `fork`, or else of the first later one that the file names.
    pub fn start(&self, fork: Fork) -> Option<u64> {
        self.0.range(fork..).next().map(|(_, start)| *start)
    }

    /// The forks, as the adapter takes them. `merge` is the first block under proof of stake.
    pub fn to_json(&self, merge: Option<u64>) -> Vec<Value> {
        let mut starts = self.0.clone();
        starts.extend(merge.map(|number| (Fork::Merge, number)));
        let entry = |(fork, start)| {
            let unit = if fork >= Fork::Shanghai { "timestamp" } else { "block" };
            json!({"fork": fork, unit: start})
        };
        starts.into_iter().map(entry).collect()
    }
}
