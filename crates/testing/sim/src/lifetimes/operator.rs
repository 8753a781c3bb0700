//! The two tasks of a lifetime: the operator takes one step after the other, and applications write meanwhile.

use std::cell::{Cell, RefCell};

use synod_governance::protocol::{LATEST, PROTOCOL_6};
use synod_governance::{Action, RotateServiceIdentity, SetCosigning, SetLease, SetSignedRequests};
use synod_types::NodeId;

use super::operation::{Kind, Operation};
use super::parties::Parties;
use super::records::{Record, has_adapter};
use super::recovery::Backup;
use super::vault::{Custody, Vault};
use super::{CLOSING, Coverage, MODES, OPERATIONS};
use crate::check::{Checked, Violation, violated};
use crate::clock::Instant;
use crate::consortium::Consortium;
use crate::governor::{READABLE, protocol_steps};
use crate::swarm::Delay;
use crate::users::Task;
use crate::world::World;

/// What both tasks know.
pub struct Shared {
    pub parties: RefCell<Parties>,
    pub records: RefCell<Vec<Record>>,
    pub coverage: RefCell<Coverage>,
    /// Counts the records, lost ones too.
    written: Cell<u64>,
    is_writing: Cell<bool>,
    may_write: Cell<bool>,
    has_ended: Cell<bool>,
}

/// The members and the operators of all nodes, as one party.
pub struct Operator<'t> {
    pub task: &'t Task<'t>,
    pub shared: &'t Shared,
    pub backup: Option<Backup>,
    pub vault: Option<Vault<'t>>,
    /// The records that recoveries have lost.
    pub lost: Vec<Record>,
    /// How many keys of actors the lifetime has made.
    pub identities: usize,
    deadline: &'t Cell<Instant>,
}

/// Whether an operation was carried out. Otherwise it had no object, or members were refused it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Done,
    Skipped,
}

impl Shared {
    pub fn new(consortium: &Consortium) -> Self {
        Self {
            parties: RefCell::new(Parties::of(consortium)),
            records: RefCell::default(),
            coverage: RefCell::default(),
            written: Cell::new(0),
            is_writing: Cell::new(false),
            may_write: Cell::new(false),
            has_ended: Cell::new(false),
        }
    }

    /// The organisations as they are now.
    pub fn parties(&self) -> Parties {
        self.parties.borrow().clone()
    }

    /// Writes one record.
    pub async fn write(&self, task: &Task<'_>) -> Checked {
        let number = self.written.replace(self.written.get() + 1);
        task.catch_up();
        let record = Record::write(task, &self.parties(), number).await?;
        self.records.borrow_mut().push(record);
        Ok(())
    }
}

/// The story of the applications.
pub async fn write_all_the_while(task: &Task<'_>, shared: &Shared) -> Checked {
    while !shared.has_ended.get() {
        if shared.may_write.get() {
            shared.is_writing.set(true);
            shared.write(task).await?;
            shared.is_writing.set(false);
        }
        task.sleep(WRITE_PAUSE).await;
    }
    Ok(())
}

impl<'t> Operator<'t> {
    pub const fn new(task: &'t Task<'t>, shared: &'t Shared, deadline: &'t Cell<Instant>) -> Self {
        Self { task, shared, backup: None, vault: None, lost: Vec::new(), identities: 0, deadline }
    }

    /// The story of the operator.
    pub async fn operate(mut self, operations: &[Operation], has_vault: bool) -> Checked {
        self.allow_time();
        self.register_share_keys().await?;
        if has_vault {
            self.vault = Some(Vault::found(&self).await?);
        }
        self.back_up().await;
        let mut done = 0;
        for (number, operation) in (1..).zip(operations) {
            if done + 1 == OPERATIONS && number + CLOSING.len() <= operations.len() {
                continue;
            }
            let in_step = |violation: Violation| Violation {
                seen: format!("step {number}, {operation}: {}", violation.seen),
                ..violation
            };
            if self.step(*operation).await.map_err(in_step)? == Outcome::Done {
                done += 1;
            }
        }
        self.allow_time();
        self.pause_applications().await;
        self.shared.has_ended.set(true);
        self.with_vault(async |custody| custody.pay_out().await).await?;
        self.check_all_records().await?;
        self.audit().await
    }

    async fn step(&mut self, operation: Operation) -> Checked<Outcome> {
        self.allow_time();
        self.shared.may_write.set(true);
        self.task.remark(|| operation.to_string());
        let modes = modes(&self.task.world());
        if self.perform(operation).await? == Outcome::Skipped {
            return Ok(Outcome::Skipped);
        }
        for mode in modes {
            *self.shared.coverage.borrow_mut().entry((operation.kind, mode)).or_default() += 1;
        }
        self.check_step(operation.kind).await?;
        self.with_vault(async |custody| custody.check().await).await?;
        Ok(Outcome::Done)
    }

    async fn perform(&mut self, operation: Operation) -> Checked<Outcome> {
        let mode = self.task.world().tables().mode().expect(READABLE);
        // A second failure during a repair or a move can lock the vault, and the manual says so.
        if matches!(operation.kind, Kind::LoseDisk) {
            self.with_vault(async |custody| custody.finish().await).await?;
        }
        match operation.kind {
            Kind::AddNode => self.add_voter(operation).await,
            Kind::AddValidator => self.add_validator(operation).await,
            Kind::RemoveNode => self.remove_node(operation).await,
            Kind::ReplaceMachine => self.replace_machine(operation).await,
            Kind::LoseDisk => self.lose_disk(operation).await,
            Kind::DamageDisk => self.damage_disk(operation).await,
            Kind::RenewNodeKey => self.renew_node_key(operation).await,
            Kind::Maintenance => self.maintain(operation).await,
            Kind::RestartAll => self.restart_all().await,
            Kind::AddMember => self.add_member().await,
            Kind::RemoveMember => self.remove_member(operation).await,
            Kind::ReplaceActorKey => self.replace_actor_key(operation).await,
            Kind::RotateService => self.decide(vec![Action::RotateServiceIdentity(RotateServiceIdentity {})]).await,
            Kind::ToggleCosigning => self.set_cosigning(!mode.is_cosigned()).await,
            Kind::ToggleSignedRequests => {
                let value = Some(!mode.requires_signatures());
                self.decide(vec![Action::SetSignedRequests(SetSignedRequests { value })]).await
            }
            Kind::ToggleLeases => {
                let seconds = (!is_leased(&self.task.world())).then_some(LEASE_SECONDS);
                self.decide(vec![Action::SetLease(SetLease { seconds })]).await
            }
            Kind::RaiseProtocol if mode.protocol() == LATEST => Ok(Outcome::Skipped),
            Kind::RaiseProtocol => self.raise_protocol(operation).await,
            Kind::AddAdapter => self.add_adapter(operation).await,
            Kind::Backup => {
                self.back_up().await;
                Ok(Outcome::Done)
            }
            Kind::Recover => self.recover(operation).await,
            Kind::RemoveTwoNodes => self.remove_two_nodes(operation).await,
            Kind::Deposit
            | Kind::Withdraw
            | Kind::Mine
            | Kind::Reorganise
            | Kind::FeeSpike
            | Kind::ToggleToken
            | Kind::ReplaceVaultKey
            | Kind::SettleDebts => {
                let outcome = self.with_vault(async |custody| custody.perform(operation).await).await?;
                // As the manual asks: a recovery would open the debts again.
                if operation.kind == Kind::SettleDebts {
                    self.back_up().await;
                }
                Ok(outcome.unwrap_or(Outcome::Skipped))
            }
        }
    }

    /// Does `work` if the network has a vault.
    pub async fn with_vault<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Custody<'_, 't>) -> Checked<T>,
    ) -> Checked<Option<T>> {
        let Some(mut vault) = self.vault.take() else { return Ok(None) };
        let result = Box::pin(work(&mut vault.with(self))).await;
        self.vault = Some(vault);
        result.map(Some)
    }

    /// With an odd pick, members stop at protocol 6 on their way. The changelog asks them to vote for `unique_ids` afterwards.
    async fn raise_protocol(&self, operation: Operation) -> Checked<Outcome> {
        let in_force = self.task.world().tables().protocol().expect(READABLE);
        let target = if in_force < PROTOCOL_6 && operation.pick % 2 == 1 { PROTOCOL_6 } else { LATEST };
        let steps = protocol_steps(self.task.world().tables(), target);
        self.decide_or_fail(steps).await?;
        if has_adapter(&self.task.world(), synod_payloads::NAME) {
            let action = self.set_adapter(synod_payloads::NAME)?;
            let adapters = self.task.world().tables().adapters().expect(READABLE);
            // Members may have chosen these settings under protocol 6 already.
            if !adapters.into_iter().any(|adapter| Action::SetAdapter(adapter) == action) {
                self.decide_or_fail(vec![action]).await?;
            }
        }
        Ok(Outcome::Done)
    }

    async fn set_cosigning(&mut self, value: bool) -> Checked<Outcome> {
        self.pause_applications().await;
        let outcome = self.decide(vec![Action::SetCosigning(SetCosigning { value: Some(value) })]).await?;
        if outcome == Outcome::Done && !value {
            self.shared.records.borrow_mut().iter_mut().for_each(|record| record.is_certified = false);
        }
        Ok(outcome)
    }

    /// Waits for the end of the current write. The next step lets the applications continue.
    pub async fn pause_applications(&self) {
        self.shared.may_write.set(false);
        self.task.until_true("the end of a write", |_| !self.shared.is_writing.get()).await;
    }

    /// Waits until `holds` is true. Otherwise `claim` is violated.
    pub async fn expect(&self, claim: &'static str, holds: impl Fn(&World) -> bool) -> Checked {
        let until = self.task.world().now.plus(WAIT_MAX);
        self.task.until_true(claim, |world| holds(world) || world.now >= until).await;
        let world = self.task.world();
        if holds(&world) { Ok(()) } else { violated(claim, world.summary()) }
    }

    /// The listed nodes, oldest first.
    pub fn listed(&self) -> Vec<NodeId> {
        self.task.world().listed()
    }

    pub fn allow_time(&self) {
        self.deadline.set(self.task.world().now.plus(STEP_MAX));
    }
}

/// Those of the [`MODES`] that hold now.
fn modes(world: &World) -> Vec<&'static str> {
    let mode = world.tables().mode().expect(READABLE);
    let holds = [
        !mode.is_cosigned(),
        mode.is_cosigned(),
        mode.requires_signatures(),
        is_leased(world),
        mode.protocol() < LATEST,
    ];
    MODES.into_iter().zip(holds).filter_map(|(name, holds)| holds.then_some(name)).collect()
}

pub fn is_leased(world: &World) -> bool {
    world.tables().settings().expect(READABLE).lease_seconds.is_some()
}

/// The length of leases.
pub const LEASE_SECONDS: u64 = 60;

/// The pause between two writes of the applications.
const WRITE_PAUSE: Delay = Delay { min: 200_000, max: 12_000_000 };

/// How long the operator waits for a node, in microseconds.
const WAIT_MAX: u64 = 90_000_000;

/// How long one operation may take with its checks, in microseconds.
const STEP_MAX: u64 = 600_000_000;
