//! Which operations have met which modes.

use std::collections::BTreeMap;

use synod_types::protocol::LATEST;

use crate::consortium::Consortium;
use crate::operation::Kind;

/// How often each kind of operation was carried out while each mode held. Where an operation must be refused, the refusals count.
pub type Coverage = BTreeMap<(Kind, &'static str), u64>;

/// The modes in a [`Coverage`]. Several may hold at once.
pub const MODES: [&str; 6] = ["plain", "co-signed", "signed", "leased", "released", "deleting"];

/// Those of the [`MODES`] that hold in `consortium`.
pub fn modes(consortium: &Consortium) -> Vec<&'static str> {
    let holds = [
        !consortium.is_cosigned,
        consortium.is_cosigned,
        consortium.requires_signatures,
        consortium.is_leased,
        consortium.protocol < LATEST,
        consortium.has_retention,
    ];
    MODES.into_iter().zip(holds).filter_map(|(name, holds)| holds.then_some(name)).collect()
}

/// A table with a row for each kind of operation that is drawn, and a column for each mode.
pub fn coverage_table(coverage: &Coverage, has_vault: bool) -> String {
    let mut lines = vec![format!("{:24}{}", "", MODES.map(|mode| format!("{mode:>11}")).concat())];
    for kind in Kind::all().filter(|kind| kind.weight(has_vault) > 0) {
        let counts = MODES.map(|mode| format!("{:11}", coverage.get(&(kind, mode)).unwrap_or(&0)));
        lines.push(format!("{:24}{}", kind.name(), counts.concat()));
    }
    lines.join("\n")
}
