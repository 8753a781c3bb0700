//! Lets Bitcoin advance until the vault has nothing left to do.

use bitcoin::consensus::encode::deserialize_hex;
use bitcoin::{Block, OutPoint, Transaction};
use serde_json::{Value, json};
use synod_bitcoin::NAME;
use synod_bitcoin::api::{RelayReport, Status};
use synod_companion::reports::mandate;
use synod_governance::settings_decided;
use synod_regtest::checks::deals_shares;
use synod_worker::AdapterSettings;

use super::{Custody, RATE_CAP, RESERVE, RESERVE_MIN};
use crate::applications::custody::FINAL_AFTER;
use crate::applications::custody::relay::request;
use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::lifetimes::simulation::current_reader;
use crate::swarm::Delay;
use crate::users::Http;
use crate::world::World;

impl Custody<'_, '_> {
    /// Checks what must hold after each operation, and broadcasts what the nodes have signed.
    pub async fn check(&mut self) -> Checked {
        let status = self.status().await?;
        for (words, claim) in [
            ("Too few voters have a share", "no ordinary operation locks the vault"),
            ("Nothing moves", "only a recovery halts the vault"),
            ("could not be carried out", "the vault carries out valid settlements"),
        ] {
            if status.alerts.iter().any(|alert| alert.contains(words)) {
                return violated(claim, format!("{status:?}"));
            }
        }
        self.check_finality(&status)?;
        self.broadcast(&status)?;
        self.vault.check_withdrawals()
    }

    /// Mines until all payments have ended, and refills the reserve if the status asks for that.
    pub async fn finish(&mut self) -> Checked<Status> {
        for _ in 0..TRANSACTIONS_MAX {
            let status = self.await_quiet().await?;
            let is_low = status.vault.as_ref().is_some_and(|vault| vault.reserve < RESERVE_MIN);
            if is_low && self.vault.blocks_wanted == 0 && status.transaction.is_none() {
                self.top_up(RESERVE / 2).await?;
            }
            if status.transaction.is_some() {
                self.confirm().await?;
            } else if self.vault.blocks_wanted > 0 {
                self.mine_to_finality(self.vault.blocks_wanted).await?;
            } else {
                return Ok(status);
            }
        }
        violated("the vault comes to rest", format!("{:?}", self.status().await?))
    }

    /// Mines until the transaction in flight is final.
    pub(super) async fn confirm(&mut self) -> Checked {
        let mut status = self.await_quiet().await?;
        let Some(before) = status.vault.clone() else { return Ok(()) };
        if before.reserve < RESERVE_MIN / 2 && self.vault.market_rate > 0 {
            self.top_up(RESERVE).await?;
        }
        for _ in 0..REPLACEMENTS_MAX {
            let has_moved = status.vault.as_ref().is_some_and(|vault| vault.outpoint != before.outpoint);
            let Some(transaction) = status.transaction.as_ref().filter(|_| !has_moved) else { return Ok(()) };
            if transaction.fee_rate < self.vault.market_rate {
                self.mine(3).await?;
            } else {
                self.mine_to_finality(FINAL_AFTER).await?;
            }
            status = self.await_quiet().await?;
        }
        let seen = format!("miners want {} sat/vB, with {status:?}", self.vault.market_rate);
        violated("the vault moves while fees are below the cap", seen)
    }

    /// Mines the blocks that make a transaction final, and lets the nodes act before the last one.
    async fn mine_to_finality(&mut self, count: u64) -> Checked {
        if count > 1 {
            self.mine(count - 1).await?;
            self.await_quiet().await?;
        }
        self.mine(1).await
    }

    /// Checks that the vault's coin has the confirmations that the manual promises. Mints and payments follow each move of the vault.
    fn check_finality(&self, status: &Status) -> Checked {
        let Some(vault) = &status.vault else { return Ok(()) };
        let coin: OutPoint = vault.outpoint.parse().expect("the adapter shows an outpoint");
        let has_coin = |block: &Block| block.txdata.iter().any(|transaction| transaction.compute_txid() == coin.txid);
        let confirmations = self.vault.chain.blocks.iter().rev().position(has_coin).map_or(0, |depth| depth as u64 + 1);
        if confirmations < FINAL_AFTER {
            return violated(
                "only a final transaction moves the vault",
                format!("{coin} has {confirmations} confirmations"),
            );
        }
        Ok(())
    }

    /// Waits until the nodes have done all that needs no further block.
    pub(super) async fn await_quiet(&mut self) -> Checked<Status> {
        let task = self.operator.task;
        let until = task.world().now.plus(QUIET_WITHIN);
        loop {
            self.operator.allow_time();
            self.operator.expect("nodes do what is due for the vault", is_idle).await?;
            let status = self.status().await?;
            self.check_finality(&status)?;
            if self.broadcast(&status)? && !deals_shares(&status) && is_idle(&task.world()) {
                return Ok(status);
            }
            if task.world().now > until {
                return violated("nodes sign for the vault", format!("{status:?}; {}", task.world().summary()));
            }
            task.sleep(Delay { min: 300_000, max: 600_000 }).await;
        }
    }

    /// Returns false if the nodes have still to sign the latest version.
    fn broadcast(&mut self, status: &Status) -> Checked<bool> {
        let Some(flight) = &status.transaction else { return Ok(true) };
        let Some(signed) = &flight.signed else { return Ok(flight.confirmations > 0) };
        let signed: Transaction = deserialize_hex(signed).expect("the adapter shows a transaction");
        let rate = self.vault.chain.fee(&signed).div_ceil(signed.vsize() as u64);
        if rate > RATE_CAP {
            return violated("no fee exceeds the cap", format!("{rate} sat/vB"));
        }
        let is_latest = signed.compute_txid().to_string() == flight.txid;
        self.vault.chain.broadcast(signed);
        Ok(is_latest || flight.confirmations > 0)
    }

    /// Mines blocks, and relays them.
    pub(super) async fn mine(&mut self, count: u64) -> Checked {
        self.mine_unseen(count);
        self.user()?;
        self.vault.ledger.relay.follow(&self.vault.chain).await
    }

    /// Only the nodes' transactions must pay the market's rate. Miners sometimes take an earlier version.
    pub(super) fn mine_unseen(&mut self, count: u64) {
        let task = self.operator.task;
        let time = task.world().latest_block.seconds() as u32;
        let market_rate = self.vault.market_rate;
        for _ in 0..count {
            self.vault.chain.mine(time, |transaction, rate| {
                transaction.version.0 != 3 || rate >= market_rate && task.prng().chance(900_000)
            });
        }
        self.vault.blocks_wanted = self.vault.blocks_wanted.saturating_sub(count);
    }

    /// Lets the relay of each owner of a node report this estimate.
    pub(super) async fn estimate(&self, rate: u64) -> Checked {
        let report = json!(RelayReport { fee_rate: Some(rate), scanned: self.vault.chain.blocks.len() as u32 - 1 });
        for owner in self.operator.consortium().owners() {
            request::<Value>(self.operator.user(owner)?, &Http::post(NAME, "relay", report.to_string())).await?;
        }
        Ok(())
    }
}

/// Whether the adapter knows all that members have decided, and no call is due.
pub(super) fn is_idle(world: &World) -> bool {
    let Some(reader) = current_reader(world) else { return false };
    let latest = reader.latest();
    let Some(duties) = synod_bitcoin::duties(&latest.state, world.latest_block) else { return false };
    let wanted = mandate(world.tables(), duties.next_settlement).expect(READABLE);
    let adapter = reader.find(NAME).expect("the adapter has duties");
    let decided = settings_decided(world.truth.tables()).nth(adapter.0.into());
    let applied = AdapterSettings::of(&latest.state, NAME).expect(READABLE).map(|settings| settings.decided_at);
    latest.seqno >= world.truth.last().seqno
        && applied == decided
        && duties.voters == wanted.voters
        && wanted.settlement.is_none()
        && reader.due(world.latest_block).is_empty()
}

/// How long nodes may take for a key or a signature, in microseconds. Leases can interrupt several attempts.
const QUIET_WITHIN: u64 = 900_000_000;

/// How many transactions the vault may need to come to rest.
const TRANSACTIONS_MAX: usize = 30;

/// How often a transaction may be replaced. Twelve replacements lead from the lowest rate to the cap.
const REPLACEMENTS_MAX: usize = 20;
