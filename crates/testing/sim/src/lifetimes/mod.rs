//! The explorer of lifetimes: years of a network's operations, by the manual, while applications write.
//!
//! A seed selects how the network is founded, and a long sequence of [operations](Kind). After each operation:
//!
//! - each organisation reads all that it could read before, and nothing more, and no former key opens a session;
//! - old receipts can be fetched and verify, and no ID names two things;
//! - the network commits, and the share keys of all organisations but one restore its keys.
//!
//! Members may be refused an operation, but only with a true reason. Each lifetime ends with a new node and a recovery, and with
//! the [audit](crate::check::audit). Links and disks have no random faults here, because the other kinds of seeds explore those.
//!
//! ```text
//! cargo run -p synod-sim -- --lifetimes --count 20                        shrinks each failing sequence
//! cargo run -p synod-sim -- --lifetimes --seed 7 --operations backup,recover
//! cargo run -p synod-sim -- --lifetimes --vault                           with bitcoin, and a final payout in place of the recovery
//! ```

mod adapters;
mod checks;
mod nodes;
mod operation;
mod operator;
mod organisations;
mod parties;
mod records;
mod recovery;
mod refusals;
mod shrink;
mod vault;
mod votes;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use serde_json::{Value, json};
use synod_governance::Tables;

use self::operator::{Operator, Shared, write_all_the_while};
use crate::adapters::Adapters;
use crate::check::Checked;
use crate::clock::Instant;
use crate::consortium::Consortium;
use crate::governor::READABLE;
use crate::prng::Prng;
use crate::report::{Failure, Report};
use crate::swarm::{Delay, RuleSet, Swarm, Workload};
use crate::users::{self, Story, Task};
use crate::world::World;

pub use self::operation::{Kind, Operation};

/// The life of one network.
#[derive(Clone, Debug)]
pub struct Lifetime {
    /// Selects how the network is founded, and all timing.
    pub seed: u64,
    /// Whether the network holds bitcoin.
    pub has_vault: bool,
    /// What happens to it. Once 39 of these have been carried out, only the last two follow.
    pub operations: Vec<Operation>,
}

/// How often each kind of operation was carried out while each mode held. The released protocol must refuse a new adapter, so
/// there the refusals count.
pub type Coverage = BTreeMap<(Kind, &'static str), u64>;

/// The modes in a [`Coverage`]. Several may hold at once.
pub const MODES: [&str; 5] = ["plain", "co-signed", "signed", "leased", "released"];

impl Lifetime {
    /// Draws the lifetime of `seed`.
    pub fn draw(seed: u64) -> Self {
        let mut prng = Prng::new(seed, "operations");
        let mut operations: Vec<_> = (0..OPERATIONS_DRAWN).map(|_| Operation::draw(&mut prng, false)).collect();
        operations.extend(CLOSING.map(|kind| Operation { kind, pick: 0 }));
        Self { seed, has_vault: false, operations }
    }

    /// Draws a lifetime with a funded vault.
    pub fn draw_with_vault(seed: u64) -> Self {
        let mut prng = Prng::new(seed, "operations");
        let operations = (0..OPERATIONS_DRAWN).map(|_| Operation::draw(&mut prng, true)).collect();
        Self { seed, has_vault: true, operations }
    }

    /// Runs it to the end, including the audit. With `prints`, each event is a line on stdout.
    ///
    /// # Errors
    /// The first violation.
    pub fn run(&self, prints: bool) -> Result<(Report, Coverage), Failure> {
        let world = RefCell::new(World::new(self.seed, founding(self.seed, self.has_vault), prints));
        let lived = self.live(&world);
        let world = world.into_inner();
        let option = if self.has_vault { " --lifetimes --vault" } else { " --lifetimes" };
        match lived {
            Ok(coverage) => {
                Ok((Report { trace: world.trace.digest(), probes: world.final_probes(), recovery: 0 }, coverage))
            }
            Err(violation) => Err(Failure { seed: self.seed, at: world.now(), option, violation }),
        }
    }

    /// The founding and the operations, for `crates/testing/lifetimes/run`, which plays them with real processes.
    pub fn plan(&self) -> Value {
        let swarm = founding(self.seed, self.has_vault);
        let consortium = Consortium::with_adapters(swarm.nodes, swarm.rules, swarm.adapters);
        let tables = Tables::new(&consortium.tables);
        let mode = tables.mode().expect(READABLE);
        json!({
            "seed": self.seed,
            "nodes": swarm.nodes,
            "protocol": mode.protocol(),
            "cosigning": mode.is_cosigned(),
            "signed_requests": mode.requires_signatures(),
            "speculation": swarm.rules == RuleSet::Speculated,
            "snapshots": swarm.snapshot_interval.is_some(),
            "adapters": tables.adapter_names().expect(READABLE),
            "operations": Vec::from_iter(self.operations.iter().map(Operation::to_string)),
        })
    }

    /// A lifetime with as few of these operations as it takes to violate the same claim.
    #[must_use]
    pub fn shrunk(&self, failure: &Failure) -> Self {
        let fails = |operations: &[Operation]| {
            let shorter = Self { operations: operations.to_vec(), ..*self };
            shorter.run(false).is_err_and(|other| other.violation.claim == failure.violation.claim)
        };
        Self { operations: shrink::shrink(self.operations.clone(), fails), ..*self }
    }

    fn live(&self, world: &RefCell<World>) -> Checked<Coverage> {
        world.borrow_mut().healed_at = Some(Instant(0));
        let shared = Shared::new(&world.borrow().consortium);
        let deadline = Cell::new(Instant(0));
        let operating = Task::new(world, self.seed, 0, "the operator");
        let writing = Task::new(world, self.seed, 1, "the applications");
        let operator = Operator::new(&operating, &shared, &deadline);
        let stories: Vec<(_, Story<'_>)> = vec![
            (&operating, Box::pin(operator.operate(&self.operations, self.has_vault))),
            (&writing, Box::pin(write_all_the_while(&writing, &shared))),
        ];
        users::run(world, stories, &deadline)?;
        Ok(shared.coverage.take())
    }
}

/// The network of `seed` on its first day.
fn founding(seed: u64, has_vault: bool) -> Swarm {
    let mut prng = Prng::new(seed, "founding");
    let (nodes, rules) = *prng.pick(if has_vault { &FOUNDINGS_WITH_VAULT[..] } else { &FOUNDINGS });
    let drawn = Swarm::draw(seed);
    // Founders are refused custody without co-signatures.
    let most = if rules.is_cosigned() { Adapters::All } else { Adapters::AllButCustody };
    let adapters = *prng.pick(&[Adapters::LogAtFirst, most, Adapters::AllButCustody, Adapters::LogAtFirst]);
    Swarm {
        rules,
        // Some networks add custody later.
        adapters: if has_vault && adapters == Adapters::LogAtFirst { most } else { adapters },
        workload: Workload { clients: 0, ..Workload::none() },
        payload_copy: *prng.pick(&[Delay::QUICK, Delay { min: 500_000, max: 5_000_000 }]),
        reports_protocols: true,
        retained_bytes_max: drawn.retained_bytes_max,
        snapshot_interval: *prng.pick(&[None, Some(50_000), Some(50_000)]),
        ..Swarm::calm(nodes)
    }
}

/// The numbers of founding nodes, with the rules.
const FOUNDINGS: [(u64, RuleSet); 6] = [
    (3, RuleSet::Default),
    (3, RuleSet::Speculated),
    (3, RuleSet::Released),
    (4, RuleSet::Cosigned),
    (4, RuleSet::Signed),
    (4, RuleSet::ReleasedCosigned),
];

const FOUNDINGS_WITH_VAULT: [(u64, RuleSet); 3] =
    [(4, RuleSet::Cosigned), (4, RuleSet::Signed), (5, RuleSet::Cosigned)];

/// The last operations of a drawn lifetime. A full network skips the first.
const CLOSING: [Kind; 2] = [Kind::AddNode, Kind::Recover];

/// The fewest operations that a drawn lifetime carries out.
const OPERATIONS: usize = 40;

/// The operations that are drawn for a lifetime. About a sixth of them have no object, or are refused.
const OPERATIONS_DRAWN: usize = 2 * OPERATIONS;
