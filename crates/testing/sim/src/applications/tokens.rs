//! Three organisations transfer an unmodified token that access rules protect, and a fourth tries to read it.

use alloy_primitives::Address;
use serde_json::{Value, json};

use super::ethereum::{self, Receipt, TOKEN, Wallet, input, word};
use super::think;
use crate::check::{Checked, violated};
use crate::users::{Task, User};

pub async fn run(task: &Task<'_>) -> Checked {
    let issuer = task.user(0);
    let rival = task.user(3);
    let mut wallets = [0, 1, 2].map(|number| Wallet::new(task.user(number)));
    let token = wallets[0].deploy(TOKEN, &[word(SUPPLY)]).await?;
    ethereum::protect(issuer, token, json!({"preset": "erc20"})).await?;

    let mut balances = [SUPPLY, 0, 0];
    let mut receipts = Vec::new();
    for transfer in 0..TRANSFERS {
        let from = if transfer == 0 { 0 } else { task.prng().index(wallets.len()) };
        let to = (from + 1 + task.prng().index(wallets.len() - 1)) % wallets.len();
        let amount = task.prng().between(1, SUPPLY / 3);
        let recipient = wallets[to].address;
        let input = input("transfer(address,uint256)", &[recipient.into_word(), word(amount)]);
        let receipt = wallets[from].send(token, input).await?;
        check_receipt(&receipt, amount <= balances[from])?;
        if receipt.is_success() {
            balances[from] -= amount;
            balances[to] += amount;
            task.world().probes.transfers += 1;
        }
        let shown = ethereum::balance(issuer, token, recipient).await?;
        if shown != balances[to] {
            return violated("balances follow from the transfers", format!("{shown} in place of {}", balances[to]));
        }
        check_hidden(rival, token, recipient, &receipt).await?;
        receipts.push((wallets[from].user, receipt));
        think(task, TRANSFERS).await;
    }

    // By now, nodes have restarted and have moved these records to their disks.
    task.until_calm().await;
    for (submitter, Receipt(first)) in receipts {
        let again = ethereum::receipt(submitter, &first["transactionHash"]).await?;
        if again != first {
            return violated("a receipt never changes", format!("{first} became {again}"));
        }
    }
    Ok(())
}

fn check_receipt(receipt: &Receipt, is_covered: bool) -> Checked {
    let events = receipt.0["logs"].as_array().map_or(0, Vec::len);
    if receipt.is_success() == is_covered && events == usize::from(is_covered) {
        return Ok(());
    }
    violated("a transfer succeeds if the balance covers it, and its sender reads the event", receipt.0.to_string())
}

async fn check_hidden(rival: User<'_>, token: Address, holder: Address, Receipt(receipt): &Receipt) -> Checked {
    let call = ethereum::call_of(token, &input("balanceOf(address)", &[holder.into_word()]));
    if let Ok(balance) = ethereum::rpc(rival, "eth_call", call).await? {
        return violated("a rival reads no balance", balance.to_string());
    }
    let filter = json!([{"address": token.to_string(), "fromBlock": receipt["blockNumber"]}]);
    let events = ethereum::result(rival, "eth_getLogs", filter).await?;
    if events != json!([]) {
        return violated("a rival reads no event", events.to_string());
    }
    let foreign = ethereum::receipt(rival, &receipt["transactionHash"]).await?;
    if foreign != Value::Null {
        return violated("a rival reads no receipt", foreign.to_string());
    }
    rival.task.world().probes.reads_denied += 3;
    Ok(())
}

const SUPPLY: u64 = 3_000;

const TRANSFERS: u64 = 5;
