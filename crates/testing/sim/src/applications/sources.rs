//! A contract asks a source for prices.

use alloy_primitives::Address;
use serde_json::json;
use synod_governance::Action;
use synod_governance::bounded::List;
use synod_governance::entries::{Agreement, CertificateDer, SourceEntry};

use super::ethereum::{self, Wallet, input_with_bytes, word};
use super::think;
use crate::adapters::INSTANCE;
use crate::check::questions::Questions;
use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::users::{Task, User};

pub async fn run(task: &Task<'_>) -> Checked {
    let user = task.user(2);
    let mut wallet = Wallet::new(user);
    let asker = wallet.deploy(include_str!("../../contracts/Asker.json"), &[]).await?;
    let agreement = *task.prng().pick(&[Agreement::Equal, Agreement::Median]);
    approve(task, asker, agreement).await;

    for tag in 1..=QUESTIONS {
        let input = input_with_bytes("ask(string,uint256)", Questions::path_of(tag).as_bytes(), &[word(tag)]);
        wallet.send(asker, input).await?.must_succeed()?;
        think(task, QUESTIONS + 1).await;
    }
    for tag in 1..=QUESTIONS {
        let callbacks = async || ethereum::view(user, asker, "callbacks(uint256)", word(tag)).await;
        task.until("a callback", async || Ok((callbacks().await? > 0).then_some(()))).await?;
    }
    task.until_calm().await;
    for tag in 1..=QUESTIONS {
        check_answer(user, asker, tag, agreement).await?;
    }
    Ok(())
}

async fn approve(task: &Task<'_>, asker: Address, agreement: Agreement) {
    let source = json!({
        "name": SOURCE,
        "origin": "https://prices.example",
        "paths": ["/"],
        "askers": [format!("{}/{INSTANCE}/{asker:#x}", synod_evm::NAME)],
        "roots": [],
    });
    let source: SourceEntry = serde_json::from_str(&source.to_string()).expect("these are the keys of a source");
    // The simulation has no TLS, so any certificate serves as the root.
    let root = CertificateDer::of(&task.world().consortium.members[0].certificate);
    let roots = List::new(vec![root]).expect("a source may have a root");
    task.world().decide_on(Action::ApproveSource(SourceEntry { agreement, roots, ..source }));
    task.until_true("the approval", |world| world.tables().source(SOURCE).expect(READABLE).is_some()).await;
}

async fn check_answer(user: User<'_>, asker: Address, tag: u64, agreement: Agreement) -> Checked {
    let callbacks = ethereum::view(user, asker, "callbacks(uint256)", word(tag)).await?;
    let outcome = ethereum::view(user, asker, "outcomes(uint256)", word(tag)).await?;
    let price = ethereum::view(user, asker, "prices(uint256)", word(tag)).await?;
    let seen = format!("question {tag} has {callbacks} callbacks, the outcome {outcome} and the price {price}");
    let mut world = user.task.world();
    if callbacks != 1 {
        return violated("each question gets one callback", seen);
    }
    if outcome != ANSWERED {
        // A liar counts among those that have reported, so the others may seem to disagree.
        if !world.questions.has_failed(tag) && world.liars.is_empty() {
            return violated("a question fails only if a request has failed", seen);
        }
        world.probes.questions_failed += 1;
        return Ok(());
    }
    if !Questions::prices(tag, agreement).contains(&price) {
        return violated("a contract gets a price that the server has named", seen);
    }
    if world.swarm.rules.is_cosigned() && !world.questions.may_be_median(tag, price) {
        return violated("no single voter decides a price", seen);
    }
    world.probes.questions_answered += 1;
    Ok(())
}

/// The name in `Asker.sol`.
const SOURCE: &str = "prices";

const QUESTIONS: u64 = 3;

/// The outcome of a question with a value.
const ANSWERED: u64 = 0;
