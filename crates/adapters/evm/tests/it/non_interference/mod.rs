//! Non-interference: under each preset of access rules, what a rival observes does not depend on hidden amounts.
//!
//! Two networks have the same [contracts](market). Their [histories](history) differ only in hidden amounts, and in which of them
//! are zero. A rival with the logins of two accounts asks both the same [generated questions](questions), and [all answers](twins) must be equal, including
//! revert data and gas. So must the change feed. Only digests may differ, in the ledger's receipts and in proofs of events,
//! and each of those must [depend on a secret](digests).
//!
//! [`defaults`] repeats the experiment on a network without any rule.
//!
//! The tests fail if the node does not check inner frames, if gas has Ethereum's prices, or if a sender reads all its events.

pub mod abi;
pub mod chain;
mod defaults;
mod digests;
mod entry_point;
mod exchange;
mod history;
mod ledger;
pub mod market;
mod questions;
mod random;
pub mod safe;
mod trials;
mod twins;
mod upgrades;

use alloy_primitives::Address;
use serde_json::json;

use self::abi::arguments;
use self::chain::Chain;
use self::history::Side;
use self::market::{INVESTORS, ISSUER, Library, Market, Preset, TREASURER};
use self::questions::{Generator, Route, call};
use self::twins::{Twins, call_object, quantity};

/// Declares the tests of the three token presets for a library.
macro_rules! token_tests {
    ($module:ident, $library:expr) => {
        mod $module {
            use super::{Library, Preset, check};

            #[test]
            fn erc20_hides_amounts() {
                check(Preset::Erc20, $library);
            }

            #[test]
            fn erc721_hides_owners() {
                check(Preset::Erc721, $library);
            }

            #[test]
            fn erc1155_hides_amounts() {
                check(Preset::Erc1155, $library);
            }
        }
    };
}

token_tests!(open_zeppelin_5, Library::OpenZeppelin5);
token_tests!(open_zeppelin_4, Library::OpenZeppelin4);
token_tests!(solady, Library::Solady);
token_tests!(solmate, Library::Solmate);

#[test]
fn erc3643_hides_amounts_in_the_whole_suite() {
    check(Preset::Erc3643, Library::OpenZeppelin5);
}

#[test]
fn safe_hides_its_payments_and_what_it_may_read() {
    check(Preset::Safe, Library::OpenZeppelin5);
}

/// Runs the experiment. `SYNOD_SEED` chooses other amounts and questions.
fn check(preset: Preset, library: Library) {
    let number = std::env::var("SYNOD_SEED").unwrap_or_else(|_| "1".into());
    let seed = format!("{preset:?} of {library:?} with the seed {number}");
    let mut chains = [Chain::new(), Chain::new()];
    // The addresses are the same in both networks.
    let [market, _] = chains.each_mut().map(|chain| Market::deploy(chain, preset, library));
    let first_block = latest_block(&mut chains[0]) + 1;
    let histories =
        [Side::Left, Side::Right].map(|side| history::write(&mut chains[side as usize], &market, side, &seed));
    let old_blocks = (first_block..=latest_block(&mut chains[0])).collect();
    let mut twins = Twins::new(chains, old_blocks, &seed);
    let mut generator = Generator::new(&market, histories, &seed);
    assert_readers_see_differences(&mut twins, &mut generator, &market);

    // Transactions come last, because the rival's payments fill the empty balances.
    let mut questions = generator.aimed();
    let aimed_count = questions.len();
    questions.extend(generator.sweep());
    for (question, before) in questions.iter().zip(questions.iter().cycle().skip(1)) {
        twins.simulate(question, before);
    }
    for question in &questions[..aimed_count] {
        twins.transact(question);
    }
    assert_routes_reach_tokens(&mut twins, &mut generator, &market);
    twins.read_records(&market);
    twins.read_feed();
    digests::check(&mut twins, &market);
    assert_many_results(&twins);
}

fn latest_block(chain: &mut Chain) -> u64 {
    quantity(chain.result(ISSUER, "eth_blockNumber", &json!([])).as_str().unwrap())
}

/// Equal answers would prove nothing if the networks were equal.
fn assert_readers_see_differences(twins: &mut Twins, generator: &mut Generator<'_>, market: &Market) {
    for investor in INVESTORS.map(|investor| investor.address()) {
        let (_, balance) = match market.preset {
            Preset::Erc1155 => call(market.asset, "balanceOf(address,uint256)", &arguments![investor, 0]),
            _ => call(market.asset, "balanceOf(address)", &arguments![investor]),
        };
        let params = json!([call_object(Address::ZERO, &balance)]);
        let balances = twins.chains.each_mut().map(|chain| chain.result(ISSUER, "eth_call", &params));
        let empty = balances.iter().filter(|balance| quantity(&balance.as_str().unwrap()[50..]) == 0);
        assert_eq!(empty.count(), 1, "{investor} must have nothing in exactly one network: {balances:?}");
    }
    let logs_of = |contract: Address| json!([{"fromBlock": "0x0", "address": contract}]);
    for contract in [market.asset, market.cash, market.settlement] {
        assert!(twins.differ_for(ISSUER, "eth_getLogs", &logs_of(contract)), "the logs of {contract} are equal");
    }
    if market.preset == Preset::Safe {
        assert!(twins.differ_for(TREASURER, "eth_getLogs", &logs_of(market.treasury.address)));
        let preview = generator.question(Route::Preview, call(market.cash, "totalSupply()", &[]));
        assert!(twins.differ_for(TREASURER, "eth_call", &json!([call_object(Address::ZERO, &preview.message)])));
    }
}

/// Equal answers would prove nothing if a route failed before it reached the token. So the rival pays on each route that can.
fn assert_routes_reach_tokens(twins: &mut Twins, generator: &mut Generator<'_>, market: &Market) {
    let payment = call(market.cash, "transfer(address,uint256)", &arguments![INVESTORS[0].address(), 0]);
    let is_read_only = |route: &Route| {
        matches!(route, Route::StaticProber | Route::Preview | Route::HandlerPreview | Route::EventRule)
    };
    for route in questions::ROUTES.into_iter().filter(|route| !is_read_only(route)) {
        let receipt = twins.transact(&generator.question(route, payment.clone()));
        let filter = json!([{"blockHash": receipt["blockHash"], "address": market.cash}]);
        let logs = twins.chains[0].result(ISSUER, "eth_getLogs", &filter);
        assert_eq!(logs.as_array().unwrap().len(), 2, "{route:?} must cause a transfer and a new total: {receipt}");
    }
}

/// Equal answers would prove nothing if the node refused all requests.
fn assert_many_results(twins: &Twins) {
    let minimums = [
        ("eth_call", 50),
        ("eth_call at an old block", 10),
        ("a revert at an old block", 10),
        ("a trace at an old block", 20),
        ("eth_call at the named head", 50),
        ("a trace at the named head", 50),
        ("eth_call with overrides", 2),
        ("a blank trace", 1),
        ("eth_estimateGas", 50),
        ("eth_simulateV1", 50),
        ("debug_traceCall", 50),
        ("a successful transaction", 50),
        ("debug_traceTransaction", 50),
        ("eth_getLogs", 5),
        ("eth_getBlockReceipts", 50),
        ("synod_getEventProof", 10),
        ("a change in the feed", 50),
    ];
    for (kind, minimum) in minimums {
        assert!(twins.results[kind] >= minimum, "too few results of {kind}: {:?}", twins.results);
    }
}
