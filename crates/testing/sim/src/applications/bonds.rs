//! Members require bonds in a token that access rules protect. One bond never gets a node, and a liar loses its own.

use alloy_primitives::{Address, B256};
use serde_json::json;
use synod_evm::BONDS_ADDRESS;
use synod_governance::bounded::Name;
use synod_governance::entries::{Account, Amount, Bond, BondRule, BondStatus};
use synod_governance::{Action, SetBond, SettleBond};
use synod_types::{Digest, NodeId};

use super::ethereum::{self, TOKEN, Wallet, input, word};
use super::think;
use crate::adapters::INSTANCE;
use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::users::Task;
use crate::world::World;

pub async fn run(task: &Task<'_>) -> Checked {
    let mut depositor = Wallet::new(task.user(1));
    let token = depositor.deploy(TOKEN, &[word(SUPPLY)]).await?;
    let rules = json!({"preset": "erc20", "functions": {"transferFrom(address,address,uint256)": ["everyone"]}});
    ethereum::protect(depositor.user, token, rules).await?;
    let approval = input("approve(address,uint256)", &[BONDS_ADDRESS.into_word(), word(SUPPLY)]);
    depositor.send(token, approval).await?.must_succeed()?;

    // Each bond costs several transactions of governance. So most nodes get none, and a notice that outlasts the run.
    set_rule(&depositor, token, LONG_NOTICE_SECONDS).await?;
    let mut keys = bonded_keys(&task.world());
    for key in &keys {
        lock(&mut depositor, *key).await?;
    }
    task.until_true("the notices for all nodes and bonds", have_all_notices).await;

    think(task, 3).await;
    set_rule(&depositor, token, SHORT_NOTICE_SECONDS).await?;
    let unused = Digest(task.prng().bytes());
    lock(&mut depositor, unused).await?;
    keys.push(unused);
    task.until_true("a release", |world| bond(world, unused).is_some_and(|bond| bond.status.has_ended())).await;

    task.until_calm().await;
    let mut statuses = Vec::new();
    for key in keys {
        statuses.push(settle(&mut depositor, key).await?);
    }
    check_balances(&depositor, token, &statuses).await
}

/// The keys of the leader, which may be removed or begin to lie, and of the nodes that members may add.
fn bonded_keys(world: &World) -> Vec<Digest> {
    let first = world.liars.keys().next().copied().or(world.leader()).unwrap_or(NodeId(1));
    let new = world.slots.iter().copied().filter(|node| *node != first && !world.consortium.nodes.contains(node));
    new.chain([first]).map(|node| world.consortium.node_key(node).verifying_key().digest()).collect()
}

async fn set_rule(depositor: &Wallet<'_>, token: Address, notice_seconds: u64) -> Checked {
    let task = depositor.user.task;
    let value = BondRule {
        instance: Name::new(INSTANCE).expect("a name"),
        token: Account(token.into_array()),
        amount: Amount(AMOUNT.into()),
        notice_seconds,
        fund: Account(FUND.into_array()),
        forfeit_contradictions: false,
    };
    task.world().decide_on(Action::SetBond(SetBond { value: value.clone() }));
    task.until_true("the rule", |world| world.tables().bond_rule().expect(READABLE).as_ref() == Some(&value)).await;
    // The adapter installs the contract in the block after the decision.
    let code =
        async || ethereum::result(depositor.user, "eth_getCode", json!([BONDS_ADDRESS.to_string(), "latest"])).await;
    task.until("the contract for bonds", async || Ok((code().await? != "0x").then_some(()))).await
}

async fn lock(depositor: &mut Wallet<'_>, key: Digest) -> Checked {
    depositor.send(BONDS_ADDRESS, input("lock(bytes32)", &[B256::new(key.0)])).await?.must_succeed()?;
    depositor.user.task.until_true("the record of a bond", |world| bond(world, key).is_some()).await;
    Ok(())
}

/// Whether governance has nothing left to do under the current rule.
fn have_all_notices(world: &World) -> bool {
    !world.tables().are_bonds_due(world.latest_block).expect(READABLE)
        && world.tables().unbonded_to_suspend(world.latest_block).expect(READABLE).is_empty()
}

/// Forfeits a bond if it is frozen, and tries to pay it out twice. Returns its last status.
async fn settle(depositor: &mut Wallet<'_>, key: Digest) -> Checked<BondStatus> {
    let task = depositor.user.task;
    let status = |world: &World| bond(world, key).expect("it was recorded").status;
    if status(&task.world()) == BondStatus::Frozen {
        task.world().decide_on(Action::SettleBond(SettleBond { bond: key, forfeit: true }));
        task.until_true("a forfeit", |world| status(world) == BondStatus::Forfeited).await;
    }
    let pay_out = input("payOut(bytes32)", &[B256::new(key.0)]);
    let mut is_paid = depositor.send(BONDS_ADDRESS, pay_out.clone()).await?.is_success();
    // A removed node's notice may end at any time, so the status is read after the attempt.
    let status = status(&task.world());
    if is_paid && !status.has_ended() {
        return violated("an open bond is not paid out", format!("that of key {key} is"));
    }
    if status.has_ended() && !is_paid {
        // Whatever follows the decision in the ledger also follows the adapter's orders.
        is_paid = depositor.send(BONDS_ADDRESS, pay_out.clone()).await?.is_success();
    }
    if status.has_ended() && (!is_paid || depositor.send(BONDS_ADDRESS, pay_out).await?.is_success()) {
        return violated("an ended bond is paid out once", format!("that of key {key} is not"));
    }
    Ok(status)
}

async fn check_balances(depositor: &Wallet<'_>, token: Address, statuses: &[BondStatus]) -> Checked {
    let count = |wanted| statuses.iter().filter(|status| **status == wanted).count() as u64;
    let forfeited = count(BondStatus::Forfeited);
    let released = count(BondStatus::Released);
    let open = statuses.len() as u64 - forfeited - released;
    let kept = SUPPLY - AMOUNT * (forfeited + open);
    for (owner, expected) in [(FUND, AMOUNT * forfeited), (BONDS_ADDRESS, AMOUNT * open), (depositor.address, kept)] {
        let balance = ethereum::balance(depositor.user, token, owner).await?;
        if balance != expected {
            return violated("each bond goes to its payee", format!("{owner} has {balance} after {statuses:?}"));
        }
    }
    let probes = &mut depositor.user.task.world().probes;
    probes.bonds_forfeited += forfeited;
    probes.bonds_released += released;
    Ok(())
}

fn bond(world: &World, key: Digest) -> Option<Bond> {
    world.tables().bonds().expect(READABLE).remove(&key)
}

const SUPPLY: u64 = 1_000;

const AMOUNT: u64 = 100;

const FUND: Address = Address::repeat_byte(0xf0);

const LONG_NOTICE_SECONDS: u64 = 30 * 24 * 3_600;

const SHORT_NOTICE_SECONDS: u64 = 1;
