//! The methods `evm_*`, `hardhat_*` and `anvil_*`. Each works under all three prefixes, but `evm_mine` has its own parameters.

use alloy_primitives::{B256, U256};
use serde_json::{Value, json};
use synod_evm::development::Edit;
use synod_worker::WorkerSnapshot;

use super::sending::Pending;
use super::{CLIENT_VERSION, Chain};
use crate::clock::{Clock, check_in_range};
use crate::ledger::at_second;
use crate::rpc::{Answer, LIMIT, METHOD_UNKNOWN, RpcError, number, optional_number, param, quantity};

/// The most blocks that one request mines. Each takes a kilobyte of memory, and all requests wait meanwhile.
const MINED_BLOCKS_MAX: u64 = 100_000;

/// The most snapshots. Each keeps the parts of the state that have changed since.
const SNAPSHOTS_MAX: usize = 100_000;

/// All that `evm_revert` restores. Logins and impersonations stay.
pub(super) struct Snapshot {
    id: u64,
    ledger: WorkerSnapshot,
    clock: Clock,
    pending: Vec<Pending>,
}

impl Chain {
    /// Answers a method with one of the three prefixes.
    pub(super) fn control(&mut self, method: &str, params: &[Value]) -> Answer {
        let parent = self.ledger.head().timestamp;
        match method.split_once('_').map_or(method, |(_, name)| name) {
            "snapshot" => return self.snapshot(),
            "revert" => return Ok(self.revert(number(params, 0)?).into()),
            "reset" => self.reset(params)?,
            "metadata" => return Ok(self.metadata()),

            "increaseTime" => return Ok(self.clock.increase(parent, number(params, 0)?)?.into()),
            "setNextBlockTimestamp" => self.clock.set_next(parent, number(params, 0)?)?,
            "setBlockTimestampInterval" => self.clock.interval = Some(number(params, 0)?),
            "removeBlockTimestampInterval" => return Ok(self.clock.interval.take().is_some().into()),

            "mine" if method == "evm_mine" => return self.evm_mine(params),
            "mine" => self.mine_blocks(optional_number(params, 0)?.unwrap_or(1), optional_number(params, 1)?)?,
            "getAutomine" => return Ok(self.is_automining.into()),
            "setAutomine" => self.is_automining = param(params, 0)?,
            "dropTransaction" => return Ok(self.drop_transaction(param(params, 0)?).into()),
            "dropAllTransactions" => self.pending.clear(),

            "impersonateAccount" => self.accounts.impersonate(param(params, 0)?)?,
            "stopImpersonatingAccount" => return Ok(self.accounts.stop_impersonating(param(params, 0)?).into()),
            "autoImpersonateAccount" => self.accounts.impersonates_all = param(params, 0)?,

            "setBalance" => self.edit(params, &Edit::Balance(param(params, 1)?))?,
            "setNonce" | "setAccountNonce" => self.edit(params, &Edit::Nonce(number(params, 1)?))?,
            "setCode" => self.edit(params, &code(params)?)?,
            "setStorageAt" => self.edit(params, &Edit::Slot(param(params, 1)?, param(params, 2)?))?,

            // Suites call these to get what the chain has anyway.
            "setNextBlockBaseFeePerGas" | "setMinGasPrice" => check_zero(method, params, "gas is free")?,
            "setIntervalMining" => check_zero(method, params, "only requests add blocks")?,
            "setLoggingEnabled" if !param::<bool>(params, 0)? => {}
            _ => {
                let message = format!(
                    "the method {method} does not exist/is not available on Synod's development chain; {USE_ANVIL}"
                );
                return Err(RpcError::new(METHOD_UNKNOWN, message));
            }
        }
        Ok(true.into())
    }

    fn snapshot(&mut self) -> Answer {
        if self.snapshots.len() == SNAPSHOTS_MAX {
            return Err(RpcError::new(LIMIT, "too many snapshots; revert to one, or call hardhat_reset"));
        }
        self.last_snapshot_id += 1;
        let id = self.last_snapshot_id;
        self.snapshots.push(Snapshot {
            id,
            ledger: self.ledger.snapshot(),
            clock: self.clock.clone(),
            pending: self.pending.clone(),
        });
        Ok(quantity(id))
    }

    /// Returns whether the snapshot exists. As in Hardhat, a revert uses up this snapshot and all later ones.
    fn revert(&mut self, id: u64) -> bool {
        let Ok(place) = self.snapshots.binary_search_by_key(&id, |snapshot| snapshot.id) else { return false };
        let snapshot = self.snapshots.drain(place..).next().expect("the search has found it");
        self.restore(snapshot.ledger, snapshot.clock, snapshot.pending);
        true
    }

    fn reset(&mut self, params: &[Value]) -> Result<(), RpcError> {
        let options = params.first().unwrap_or(&Value::Null);
        if !options["forking"]["jsonRpcUrl"].is_null() || !options["jsonRpcUrl"].is_null() {
            return Err(RpcError::invalid_params(format!(
                "the development chain cannot fork another chain; {USE_ANVIL}"
            )));
        }
        self.restore(self.genesis.clone(), Clock::new(self.wall.seconds()), Vec::new());
        // The next block has the machine's time again.
        self.clock.resume(self.ledger.head().timestamp);
        self.snapshots.clear();
        self.accounts.stop_impersonating_all();
        self.is_automining = true;
        self.instance_id = B256::new(synod_crypto::random_bytes());
        Ok(())
    }

    fn restore(&mut self, ledger: WorkerSnapshot, clock: Clock, pending: Vec<Pending>) {
        self.ledger.restore(ledger);
        self.clock = clock;
        self.clock.resume(self.wall.seconds());
        self.pending = pending;
        self.logins.on_revert(self.ledger.seqno());
        self.filters.on_revert(self.ledger.head().number);
    }

    fn metadata(&mut self) -> Value {
        let latest = self.header(self.ledger.head().number);
        json!({
            "clientVersion": CLIENT_VERSION,
            "chainId": self.chain_id,
            "instanceId": self.instance_id,
            "latestBlockNumber": self.ledger.head().number,
            "latestBlockHash": latest["hash"],
        })
    }

    /// Its parameter is the time of the block. anvil also takes an object with `timestamp` and `blocks`.
    fn evm_mine(&mut self, params: &[Value]) -> Answer {
        let options = match params.first() {
            Some(options @ Value::Object(_)) => vec![options["timestamp"].clone(), options["blocks"].clone()],
            time => Vec::from_iter(time.cloned()),
        };
        if let Some(time) = optional_number(&options, 0)? {
            self.clock.set_next(self.ledger.head().timestamp, time)?;
        }
        self.mine_blocks(optional_number(&options, 1)?.unwrap_or(1), None)?;
        Ok(quantity(0))
    }

    /// The first block has the clock's time, and the others follow it at `interval` seconds.
    fn mine_blocks(&mut self, count: u64, interval: Option<u64>) -> Result<(), RpcError> {
        if count > MINED_BLOCKS_MAX {
            return Err(RpcError::new(LIMIT, format!("a request mines at most {MINED_BLOCKS_MAX} blocks")));
        }
        let first = self.next_time().seconds();
        let interval = interval.filter(|seconds| *seconds > 0).or(self.clock.interval).unwrap_or(1);
        check_in_range(first.saturating_add(interval.saturating_mul(count.saturating_sub(1))))?;
        for place in 0..count {
            self.mine(at_second(first + place * interval));
        }
        Ok(())
    }

    fn drop_transaction(&mut self, hash: B256) -> bool {
        let place = self.pending.iter().position(|pending| pending.hash == hash);
        place.map(|place| self.pending.remove(place)).is_some()
    }

    /// Changes the account in the first parameter, without a block.
    fn edit(&mut self, params: &[Value], edit: &Edit) -> Result<(), RpcError> {
        let writes = edit.writes(self.ledger.state(), param(params, 0)?);
        self.ledger.apply(&writes);
        self.ledger.commit();
        Ok(())
    }
}

/// The edit of `setCode`. The EVM takes code that begins with `0xef01` for a delegation (EIP-7702), and cannot load a malformed one.
fn code(params: &[Value]) -> Result<Edit, RpcError> {
    let code: alloy_primitives::Bytes = param(params, 1)?;
    let is_delegation = code.len() == 23 && code.starts_with(&[0xef, 0x01, 0x00]);
    if code.starts_with(&[0xef, 0x01]) && !is_delegation {
        return Err(RpcError::invalid_params(
            "code that begins with 0xef01 must be a delegation: 0xef0100 and an address",
        ));
    }
    Ok(Edit::Code(code))
}

fn check_zero(method: &str, params: &[Value], reason: &str) -> Result<(), RpcError> {
    if param::<U256>(params, 0)?.is_zero() {
        return Ok(());
    }
    Err(RpcError::invalid_params(format!(
        "{method} accepts only 0, because {reason} on the development chain; {USE_ANVIL}"
    )))
}

const USE_ANVIL: &str = "with --policy transparent, --dev runs anvil";
