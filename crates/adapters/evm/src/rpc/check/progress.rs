//! Gets a failing call further, by planting what an ordinary user could have: funds, a token, or an admitted payee.
//!
//! It plants no right over the holder, such as an allowance. It plants a role only if the rules let the rival read it, as they do a balance.

use alloy_primitives::{Bytes, U256};

use super::accounts::{Keys, RIVAL};
use super::recorder::Read;
use super::runner::{Plants, Run, Runner, Stop};
use super::secrets::{FUNDS, Field, ONES, Secrets, number};
use super::target::Function;
use crate::formats::abi;

/// The most slots that a check plants to get one call further. A paused ERC-3643 token needs three.
const ROUNDS_MAX: usize = 6;

/// The most values that a check tries to get a call past one failure. The cause is among the last slots that the call has read.
const ATTEMPTS_MAX: usize = 8;

/// A state, and the rival's call in it.
pub(super) struct Stage {
    pub(super) plants: Plants,
    pub(super) run: Run,
    /// Whether the rival owns the token that the call names. The data of that token is then no secret from it.
    pub(super) owns_token: bool,
}

/// A value that may get a call further.
struct Attempt {
    read: Read,
    word: U256,
    gives_token: bool,
}

/// The call in the real state.
pub(super) fn begin(runner: &mut Runner<'_>, input: &Bytes) -> Result<Stage, Stop> {
    let plants = Plants::new();
    Ok(Stage { run: runner.call(input, &plants)?, plants, owns_token: false })
}

/// The stage in which the call gets furthest. `None` if no plant gets it further than `first`.
pub(super) fn advance(
    runner: &mut Runner<'_>,
    secrets: &Secrets,
    function: &Function,
    input: &Bytes,
    first: &Stage,
) -> Result<Option<Stage>, Stop> {
    let is_transfer = function.subject.selector() == abi::selector("transfer(address,uint256)");
    let mut best: Option<Stage> = None;
    'rounds: for _ in 0..ROUNDS_MAX {
        let stage = best.as_ref().unwrap_or(first);
        if stage.run.is_success {
            break;
        }
        let mut attempts = Vec::new();
        for read in stage.run.trace.reads.iter().rev().filter(|read| !stage.plants.contains_key(&read.slot)) {
            let is_holding =
                is_transfer || read.slot.contract != runner.contract || secrets.holdings.contains(&read.slot);
            attempts.extend(attempts_at(secrets, read, is_holding));
        }
        for Attempt { read, word, gives_token } in attempts.into_iter().take(ATTEMPTS_MAX) {
            let mut plants = stage.plants.clone();
            plants.insert(read.slot, word);
            let run = runner.call(input, &plants)?;
            if distance(&run) > distance(&stage.run) {
                best = Some(Stage { plants, run, owns_token: stage.owns_token || gives_token });
                continue 'rounds;
            }
        }
        break;
    }
    Ok(best)
}

/// What to try in the slot of `read`. `is_holding` says whether an ordinary user could have it, if it is the rival's.
fn attempts_at(secrets: &Secrets, read: &Read, is_holding: bool) -> Vec<Attempt> {
    let attempt = |word: U256| Attempt { read: *read, word, gives_token: false };
    // The entries of a real account read as zero, although it may be in a list of admitted accounts.
    let Keys { has_real_account, has_holder, has_rival, .. } = read.keys;
    let is_blanked = has_real_account && !has_holder && !has_rival;
    let is_own_holding = read.keys.is_rivals() && is_holding;
    if is_own_holding || is_blanked {
        return vec![attempt(FUNDS), attempt(ONES)];
    }
    // Tokens are often deployed in a paused state.
    let is_pause = |field: &&Field| field.has_view("paused()") && !field.get(read.value).is_zero();
    if let Some(pause) = secrets.fields_of(read.slot).iter().find(is_pause) {
        return vec![attempt(pause.set(read.value, U256::ZERO))];
    }
    let mut attempts = Vec::new();
    for field in secrets.hidden_in(read) {
        if field.has_view("ownerOf(uint256)") {
            attempts.push(Attempt { gives_token: true, ..attempt(field.set(read.value, number(RIVAL))) });
        } else if field.get(read.value).is_zero() {
            attempts.push(attempt(field.set(read.value, if field.is_flag { U256::ONE } else { FUNDS })));
        }
    }
    attempts
}

/// How far a call has got. Instructions do not count, because encoding an error takes many.
fn distance(run: &Run) -> (bool, usize) {
    (run.is_success, run.trace.reads.len() + run.trace.writes.len() + run.trace.calls.len())
}
