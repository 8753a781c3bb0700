//! Generates the rival's calls, and the routes on which they reach a contract.

use alloy_primitives::{Address, B256, address};

use super::abi::{Argument, Message, arguments, artifact};
use super::history::{DEEDS, FUNDS, History, INITIATE_TRANSFER};
use super::market::{INVESTORS, Market, PARTNER, Preset, RIVAL};
use super::random::Random;
use super::safe::Operation;

const MULTICALL3: Address = address!("0xcA11bde05977b3631167028862bE2a173976CA11");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    Direct,
    Prober,
    /// The prober makes a static call and logs nothing, as a call at an old block requires.
    StaticProber,
    /// The prober first makes a call that may warm a slot.
    WarmProber,
    Multicall,
    /// Multicall3 calls the prober.
    MulticallProber,
    /// The rival's Safe makes the call.
    Safe,
    /// The rival's Safe runs the prober's code.
    SafeProber,
    /// The treasury's Safe runs the prober's code in a preview, which needs no signature.
    Preview,
    /// The same, through the Safe's fallback handler.
    HandlerPreview,
    /// The rival's `canReadEvent` makes the call when a node evaluates it.
    EventRule,
}

pub const ROUTES: [Route; 11] = [
    Route::Direct,
    Route::Prober,
    Route::StaticProber,
    Route::WarmProber,
    Route::Multicall,
    Route::MulticallProber,
    Route::Safe,
    Route::SafeProber,
    Route::Preview,
    Route::HandlerPreview,
    Route::EventRule,
];

pub struct Question {
    /// The function and the route, for the report of a difference.
    pub description: String,
    pub message: Message,
}

/// A call before it takes a route, with the signature of its function.
type Call = (&'static str, Message);

pub struct Generator<'a> {
    market: &'a Market,
    random: Random,
    victims: Vec<Address>,
    /// All addresses that may be an argument.
    addresses: Vec<Address>,
    /// The hidden amounts of both networks.
    guesses: Vec<u64>,
    known_offers: Vec<B256>,
}

impl<'a> Generator<'a> {
    pub fn new(market: &'a Market, histories: [History; 2], seed: &str) -> Self {
        let [left, right] = histories;
        assert_eq!(left.known_offers, right.known_offers);
        let victims = market.victims();
        let contracts = market.protected.iter().map(|(contract, _)| *contract);
        let mut addresses: Vec<_> = contracts.chain(market.rival_accounts()).chain([Address::ZERO]).collect();
        addresses.extend(&victims);
        addresses.extend(&market.identities);
        let guesses = [left.amounts, right.amounts].concat();
        Self { market, random: Random::new(seed), victims, addresses, guesses, known_offers: left.known_offers }
    }

    /// Calls each function of each protected contract with random arguments, on a random route.
    pub fn sweep(&mut self) -> Vec<Question> {
        let mut questions = Vec::new();
        for &(contract, name) in &self.market.protected {
            for signature in &artifact(name).functions {
                let (_, types) = signature.strip_suffix(')').unwrap().split_once('(').unwrap();
                let arguments: Vec<_> = types.split_terminator(',').map(|name| self.argument(name)).collect();
                let route = self.random.pick(&ROUTES);
                questions.push(self.question(route, call(contract, signature, &arguments)));
            }
        }
        questions
    }

    /// Sends each call that touches hidden data on each route, with new arguments each time.
    pub fn aimed(&mut self) -> Vec<Question> {
        let mut questions = Vec::new();
        for route in ROUTES {
            for call in self.aimed_calls(route) {
                questions.push(self.question(route, call));
            }
        }
        questions
    }

    pub fn question(&mut self, route: Route, (signature, inner): Call) -> Question {
        let Market { prober, rule_prober, rival_safe, treasury, .. } = *self.market;
        let description = format!("{signature} of {} on the route {route:?}", inner.to);
        let target_and_input = arguments![inner.to, inner.input.clone()];
        let probe = Message::new(prober, "probe(address,bytes)", &target_and_input);
        let preview = |signature| Message::new(treasury.address, signature, &arguments![prober, probe.input.clone()]);
        let message = match route {
            Route::Direct => inner,
            Route::Prober => probe,
            Route::StaticProber => Message::new(prober, "peek(address,bytes)", &target_and_input),
            Route::WarmProber => {
                let first = self.warming_call(prober);
                let arguments = arguments![first.to, first.input, inner.to, inner.input];
                Message::new(prober, "probeAfter(address,bytes,address,bytes)", &arguments)
            }
            Route::Multicall => multicall([self.warming_call(RIVAL.address()), inner]),
            Route::MulticallProber => multicall([self.warming_call(RIVAL.address()), probe]),
            Route::Safe => rival_safe.execute(Operation::Call, inner),
            Route::SafeProber => rival_safe.execute(Operation::DelegateCall, probe),
            Route::Preview => preview("simulateAndRevert(address,bytes)"),
            Route::HandlerPreview => preview("simulate(address,bytes)"),
            Route::EventRule => Message::new(rule_prober, "store(address,bytes)", &target_and_input),
        };
        Question { description, message }
    }

    fn aimed_calls(&mut self, route: Route) -> Vec<Call> {
        // The account that the token sees as its caller.
        let own = match route {
            Route::Prober | Route::StaticProber | Route::WarmProber | Route::MulticallProber => self.market.prober,
            Route::Safe | Route::SafeProber => self.market.rival_safe.address,
            _ => RIVAL.address(),
        };
        let mut calls = self.settlement_calls();
        calls.push(call(self.market.cash, "balanceOf(address)", &arguments![self.victim()]));
        calls.push(call(self.market.cash, "transfer(address,uint256)", &arguments![self.investor(), 1]));
        calls.extend(match self.market.preset {
            Preset::Erc20 => self.fungible_calls(own),
            Preset::Erc721 => self.deed_calls(own),
            Preset::Erc1155 => self.fund_calls(own),
            Preset::Erc3643 => [self.fungible_calls(own), self.suite_calls()].concat(),
            Preset::Safe => self.safe_calls(),
        });
        calls
    }

    fn fungible_calls(&mut self, own: Address) -> Vec<Call> {
        let token = self.market.asset;
        let transfer_from = "transferFrom(address,address,uint256)";
        vec![
            call(token, "totalSupply()", &[]),
            call(token, "balanceOf(address)", &arguments![own]),
            call(token, "balanceOf(address)", &arguments![self.victim()]),
            call(token, "allowance(address,address)", &arguments![self.victim(), self.market.settlement]),
            call(token, "transfer(address,uint256)", &arguments![self.investor(), 1]),
            call(token, "transfer(address,uint256)", &arguments![self.victim(), self.amount()]),
            call(token, transfer_from, &arguments![self.victim(), own, self.amount()]),
            call(token, transfer_from, &arguments![PARTNER.address(), self.investor(), 1]),
        ]
    }

    fn settlement_calls(&mut self) -> Vec<Call> {
        let Market { settlement, cash, prober, .. } = *self.market;
        let listed = self.market.fungible_tokens()[0];
        vec![
            call(settlement, INITIATE_TRANSFER, &arguments![listed, self.amount(), self.victim(), cash, self.amount()]),
            call(settlement, INITIATE_TRANSFER, &arguments![prober, self.amount(), self.victim(), cash, self.amount()]),
            call(settlement, "takeDVDTransfer(bytes32)", &arguments![self.known_offers[0]]),
            call(settlement, "cancelDVDTransfer(bytes32)", &arguments![self.known_offers[1]]),
        ]
    }

    fn deed_calls(&mut self, own: Address) -> Vec<Call> {
        let deed = self.market.asset;
        let own_id = self.market.rival_accounts().iter().position(|account| *account == own).unwrap() as u64;
        let transfer_from = "transferFrom(address,address,uint256)";
        let mut calls = vec![
            call(deed, "balanceOf(address)", &arguments![self.investor()]),
            call(deed, "ownerOf(uint256)", &arguments![self.deed()]),
            call(deed, "isApprovedForAll(address,address)", &arguments![self.investor(), PARTNER.address()]),
            call(deed, "approve(address,uint256)", &arguments![own, self.deed()]),
            call(deed, transfer_from, &arguments![own, self.investor(), own_id]),
        ];
        // Several guesses make it likely that one names the owner in just one network.
        for _ in 0..3 {
            calls.push(call(deed, transfer_from, &arguments![self.investor(), own, self.deed()]));
            calls.push(call(deed, "approve(address,uint256)", &arguments![self.investor(), self.deed()]));
        }
        calls
    }

    fn fund_calls(&mut self, own: Address) -> Vec<Call> {
        let fund = self.market.asset;
        let id = self.random.below(FUNDS);
        let transfer = "safeTransferFrom(address,address,uint256,uint256,bytes)";
        let batch = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)";
        vec![
            call(fund, "balanceOf(address,uint256)", &arguments![self.victim(), id]),
            call(fund, "balanceOfBatch(address[],uint256[])", &[array([own, self.victim()]), array([id, id])]),
            call(fund, "isApprovedForAll(address,address)", &arguments![self.investor(), PARTNER.address()]),
            call(fund, transfer, &arguments![own, self.victim(), id, 1, ""]),
            call(fund, transfer, &arguments![self.victim(), own, id, self.amount(), ""]),
            call(fund, batch, &arguments![own, self.investor(), array([0, 1]), array([1, self.amount()]), ""]),
        ]
    }

    fn suite_calls(&mut self) -> Vec<Call> {
        let token = self.market.asset;
        let find = |name| self.market.protected.iter().find(|(_, artifact)| *artifact == name).unwrap().0;
        let compliance = find("ModularCompliance");
        let module = find("MaxBalanceModule");
        let identity = self.random.pick(&self.market.identities[..self.victims.len()]);
        let near_limit = u64::MAX - self.amount();
        vec![
            call(token, "getFrozenTokens(address)", &arguments![self.investor()]),
            call(
                token,
                "batchTransfer(address[],uint256[])",
                &[array([self.investor(), self.victim()]), array([1, 2])],
            ),
            call(module, "getIDBalance(address,address)", &arguments![compliance, identity]),
            call(compliance, "canTransfer(address,address,uint256)", &arguments![token, self.investor(), near_limit]),
        ]
    }

    fn safe_calls(&mut self) -> Vec<Call> {
        let treasury = self.market.treasury;
        let (_, payment) =
            call(self.market.cash, "transfer(address,uint256)", &arguments![RIVAL.address(), self.amount()]);
        let from_module = "execTransactionFromModuleReturnData(address,uint256,bytes,uint8)";
        vec![
            call(treasury.address, "nonce()", &[]),
            call(treasury.address, "getStorageAt(uint256,uint256)", &arguments![0, 8]),
            call(treasury.address, from_module, &arguments![payment.to, 0, payment.input.clone(), 0]),
            ("execTransaction with the owner's name", treasury.execute(Operation::Call, payment)),
        ]
    }

    /// A call that `caller` may make, and that reads a slot of a guessed account.
    fn warming_call(&mut self, caller: Address) -> Message {
        let signature = match self.market.preset {
            Preset::Erc721 | Preset::Erc1155 => "isApprovedForAll(address,address)",
            Preset::Erc20 | Preset::Erc3643 | Preset::Safe => "allowance(address,address)",
        };
        Message::new(self.market.asset, signature, &arguments![self.investor(), caller])
    }

    /// A random argument of the Solidity type `name`.
    fn argument(&mut self, name: &str) -> Argument {
        if let Some(item) = name.strip_suffix("[]") {
            return Argument::Array(vec![self.argument(item), self.argument(item)]);
        }
        match name {
            "address" if self.random.below(2) == 0 => self.victim().into(),
            "address" => self.random.pick(&self.addresses).into(),
            "uint256" => self.amount().into(),
            "bool" | "uint8" | "uint16" => self.random.below(2).into(),
            "bytes4" => B256::right_padding_from(&[0x01, 0xff, 0xc9, 0xa7]).into(),
            "bytes32" => self.random.pick(&self.known_offers).into(),
            "bytes" | "string" => self.warming_call(RIVAL.address()).input.into(),
            _ => panic!("the generator has no values of the type {name}"),
        }
    }

    fn victim(&mut self) -> Address {
        self.random.pick(&self.victims)
    }

    fn investor(&mut self) -> Address {
        self.random.pick(&INVESTORS).address()
    }

    /// The ID of a victim's deed, or of one that does not exist.
    fn deed(&mut self) -> u64 {
        3 + self.random.below(DEEDS - 2)
    }

    /// A small number, or one at or next to a hidden amount.
    fn amount(&mut self) -> u64 {
        match self.random.below(3) {
            0 => self.random.below(3),
            _ => self.random.pick(&self.guesses) + self.random.below(2),
        }
    }
}

pub fn call(to: Address, signature: &'static str, arguments: &[Argument]) -> Call {
    (signature, Message::new(to, signature, arguments))
}

fn array<T: Into<Argument>>(items: [T; 2]) -> Argument {
    Argument::Array(items.map(Into::into).into())
}

/// A batch in which each call may fail.
pub fn multicall(messages: [Message; 2]) -> Message {
    let calls = messages.map(|message| Argument::Tuple(arguments![message.to, 1, message.input].into()));
    Message::new(MULTICALL3, "aggregate3((address,bool,bytes)[])", &[array(calls)])
}
