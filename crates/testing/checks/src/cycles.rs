//! Checks that the top-level modules of each crate form layers, so that a reader can understand one after the other.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;

use crate::imports::{self, Imports};
use crate::repository;

/// The crates that have cycles, each with the modules on them. This list may only shrink.
const TOLERATED: &[(&str, &str)] = &[
    ("crates/adapters/log", "messages refusal"),
    ("crates/adapters/sawtooth", "chain execution"),
    ("crates/base/crypto", "chain crl rotated seal secret slot x509"),
    ("crates/client/client", "attestation client dial encapsulated governance hedge identity network nodes tls"),
    ("crates/client/describe", "action events evidence proposal"),
    ("crates/core/attest", "claims evidence reason release software"),
    (
        "crates/core/governance",
        "actions attestation check constitution context document entries event identity lease policy proposals refused request statement tables",
    ),
    ("crates/core/kv", "budget encoded history range state tx write_set"),
    ("crates/core/ledger", "block check deferred genesis governance open receipt signers tip verify"),
    ("crates/core/misbehaviour", "evidence statement"),
    ("crates/core/threshold", "hpke key"),
    ("crates/core/worker", "block message settings"),
    (
        "crates/host/host",
        "connection disk_space error kernel_queue ledger memory network outbox quarantine sealed sync vote",
    ),
    (
        "crates/testing/sim",
        "accountability check client consortium copy corrupt disk governor machine network swarm world",
    ),
];

#[test]
fn top_level_modules_form_no_cycle() {
    let mut found = BTreeSet::new();
    for folder in repository::crate_folders() {
        let imports = imports::of_crate(&folder);
        let tolerated = TOLERATED.iter().find(|(listed, _)| *listed == folder).map_or("", |(_, modules)| modules);
        let checked = imports.keys().filter(|module| !tolerated.split(' ').any(|listed| listed == *module));
        found.extend(
            checked.filter_map(|module| shortest_cycle(&imports, module)).map(|cycle| describe(&imports, cycle)),
        );
    }
    assert!(
        found.is_empty(),
        "these modules use each other:\n\n{}\nhint: move what they share to a module below them, or pass it as an argument",
        Vec::from_iter(found).join("\n")
    );
}

#[test]
fn only_modules_on_a_cycle_are_tolerated() {
    for (folder, modules) in TOLERATED {
        let imports = imports::of_crate(folder);
        let freed: Vec<_> = modules.split(' ').filter(|module| shortest_cycle(&imports, module).is_none()).collect();
        assert!(freed.is_empty(), "{folder}: {freed:?} are on no cycle; remove them from TOLERATED");
    }
}

/// The modules on the shortest way from `start` back to itself.
fn shortest_cycle<'a>(imports: &'a Imports, start: &'a str) -> Option<Vec<&'a str>> {
    let mut paths = VecDeque::from([vec![start]]);
    let mut reached = BTreeSet::new();
    while let Some(path) = paths.pop_front() {
        for (used, _) in imports.get(*path.last()?).into_iter().flatten() {
            if used == start {
                return Some(path);
            } else if reached.insert(used) {
                paths.push_back([&path[..], &[used]].concat());
            }
        }
    }
    None
}

/// A line for each edge. The text is the same from whichever module the cycle was found.
fn describe(imports: &Imports, mut cycle: Vec<&str>) -> String {
    let first = (0..cycle.len()).min_by_key(|index| cycle[*index]).unwrap_or_default();
    cycle.rotate_left(first);
    let edges = cycle.iter().zip(cycle.iter().cycle().skip(1));
    edges.map(|(module, used)| format!("{}: {module} uses {used}\n", imports[*module][*used])).collect()
}

#[test]
fn a_cycle_is_shown_with_the_line_of_each_edge() {
    let source = "mod above { use crate::{a, b}; }
        mod a { use crate::b; }
        mod b { use crate::{below,
            c}; }
        mod c { use crate::{a, below}; }
        mod below {}";
    let imports = imports::of_sources("", &|_: &Path| Some(source.into()));
    let shown = |module| shortest_cycle(&imports, module).map(|cycle| describe(&imports, cycle));
    for module in ["a", "b", "c"] {
        assert_eq!(shown(module).unwrap(), "src/lib.rs:2: a uses b\nsrc/lib.rs:4: b uses c\nsrc/lib.rs:5: c uses a\n");
    }
    assert_eq!([shown("above"), shown("below")], [None, None]);
}
