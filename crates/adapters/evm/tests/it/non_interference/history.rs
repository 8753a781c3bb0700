//! The trades before the rival asks. The same accounts send the same number of transactions in both networks, but with other amounts.
//!
//! The networks agree on what the manual lists as visible:
//!
//! - The only victim that lets the rival spend is the partner, whose balance exceeds that allowance in both.
//! - The same ERC-721 tokens exist, and the same accounts may receive the ERC-3643 token, far below its limit.
//! - The rival knows only the IDs of the offers to which it is a party.
//! - Nonces, ether, code, rules, and the owners of Safes are the same.

use alloy_primitives::{Address, B256};

use super::abi::{Message, arguments};
use super::chain::{Chain, Party};
use super::market::{BUYER, INVESTORS, ISSUER, Market, PARTNER, Preset, RIVAL, TREASURER};
use super::random::Random;
use super::safe::Operation;

/// One of the two networks.
#[derive(Clone, Copy, Debug)]
pub enum Side {
    Left = 0,
    Right = 1,
}

/// What the questions need to know of a history.
pub struct History {
    /// The hidden amounts. The rival guesses them, because a comparison with a secret changes its outcome there.
    pub amounts: Vec<u64>,
    /// The IDs of the offers to which the rival is a party.
    pub known_offers: Vec<B256>,
}

/// The IDs of ERC-721 tokens are below this number. The first three belong to the rival's accounts.
pub const DEEDS: u64 = 10;

/// The IDs of ERC-1155 tokens are below this number.
pub const FUNDS: u64 = 2;

/// More than all trades and questions together can spend.
const AMPLE: u64 = 100_000_000;

struct Writer<'a> {
    chain: &'a mut Chain,
    market: &'a Market,
    side: Side,
    /// Differs between the networks.
    secrets: Random,
    history: History,
}

pub fn write(chain: &mut Chain, market: &Market, side: Side, seed: &str) -> History {
    let secrets = Random::new(&format!("{seed}, {side:?}"));
    let history = History { amounts: Vec::new(), known_offers: Vec::new() };
    let mut writer = Writer { chain, market, side, secrets, history };
    for token in market.fungible_tokens() {
        writer.distribute_fungible(token);
    }
    match market.preset {
        Preset::Erc721 => writer.distribute_deeds(),
        Preset::Erc1155 => writer.distribute_funds(),
        Preset::Erc20 | Preset::Erc3643 | Preset::Safe => {}
    }
    writer.trade();
    writer.history
}

impl Writer<'_> {
    fn amount(&mut self) -> u64 {
        let amount = 1 + self.secrets.below(100_000);
        self.history.amounts.push(amount);
        amount
    }

    /// An amount that is zero in exactly one of the networks. `place` decides in which.
    fn amount_or_zero(&mut self, place: usize) -> u64 {
        if place % 2 == self.side as usize { 0 } else { self.amount() }
    }

    fn distribute_fungible(&mut self, token: Address) {
        let Market { settlement, treasury, .. } = *self.market;
        let mint = |to: Address, amount: u64| Message::new(token, "mint(address,uint256)", &arguments![to, amount]);
        let transfer =
            |to: Address, amount: u64| Message::new(token, "transfer(address,uint256)", &arguments![to, amount]);
        let approve =
            |to: Address, amount: u64| Message::new(token, "approve(address,uint256)", &arguments![to, amount]);

        for trader in [PARTNER, BUYER] {
            let amount = AMPLE + self.amount();
            self.chain.send(ISSUER, mint(trader.address(), amount));
            self.chain.send(trader, approve(settlement, amount));
        }
        for (place, investor) in INVESTORS.into_iter().enumerate() {
            let balance = self.amount_or_zero(place);
            // T-REX refuses to move nothing, so an empty account receives one unit and pays it on.
            self.chain.send(PARTNER, transfer(investor.address(), balance + 1));
            self.chain.send(investor, transfer(BUYER.address(), 1));
            let allowance = self.amount_or_zero(place / 2);
            self.chain.send(investor, approve(settlement, allowance));
            if self.market.preset == Preset::Erc3643 && token == self.market.asset {
                let arguments = arguments![investor.address(), balance / 2];
                self.chain.send(ISSUER, Message::new(token, "freezePartialTokens(address,uint256)", &arguments));
            }
        }
        let reserve = self.amount_or_zero(0);
        self.chain.send(ISSUER, mint(treasury.address, reserve + 1));
        self.chain.send(TREASURER, treasury.execute(Operation::Call, transfer(BUYER.address(), reserve / 2 + 1)));

        for account in self.market.rival_accounts() {
            self.chain.send(PARTNER, transfer(account, AMPLE / 10));
            self.chain.send(PARTNER, approve(account, 1_000));
        }
        self.chain.send(RIVAL, approve(settlement, AMPLE));
    }

    /// Half of the investors own the victims' deeds in one network, and the other half in the other.
    fn distribute_deeds(&mut self) {
        let deed = self.market.asset;
        let rival_accounts = self.market.rival_accounts();
        let owners = [INVESTORS[self.side as usize], INVESTORS[self.side as usize + 2]].map(Party::address);
        for id in 0..DEEDS {
            let owner = rival_accounts.get(id as usize).copied().unwrap_or_else(|| self.secrets.pick(&owners));
            self.chain.send(ISSUER, Message::new(deed, "mint(address,uint256)", &arguments![owner, id]));
        }
        self.appoint_operators();
    }

    fn distribute_funds(&mut self) {
        let fund = self.market.asset;
        for id in 0..FUNDS {
            let mint = |to: Address, amount: u64| {
                Message::new(fund, "mint(address,uint256,uint256)", &arguments![to, id, amount])
            };
            for (place, victim) in self.market.victims().into_iter().enumerate() {
                let amount = self.amount_or_zero(place + id as usize);
                self.chain.send(ISSUER, mint(victim, amount));
            }
            for account in self.market.rival_accounts() {
                self.chain.send(ISSUER, mint(account, AMPLE));
            }
        }
        self.appoint_operators();
    }

    /// The partner is an operator of each investor in one of the networks.
    fn appoint_operators(&mut self) {
        for (place, investor) in INVESTORS.into_iter().enumerate() {
            let is_approved = place / 2 == self.side as usize;
            let arguments = arguments![PARTNER.address(), u64::from(is_approved)];
            self.chain.send(investor, Message::new(self.market.asset, "setApprovalForAll(address,bool)", &arguments));
        }
    }

    /// Leaves one hidden trade settled and one open, and two open offers with the rival.
    fn trade(&mut self) {
        let amounts = [self.amount(), self.amount()];
        let settled = self.offer(PARTNER, BUYER, amounts);
        self.chain.send(BUYER, Message::new(self.market.settlement, "takeDVDTransfer(bytes32)", &arguments![settled]));
        let amounts = [self.amount(), self.amount_or_zero(0)];
        self.offer(PARTNER, INVESTORS[0], amounts);

        self.history.known_offers =
            vec![self.offer(PARTNER, RIVAL, [10, 990]), self.offer(RIVAL, INVESTORS[1], [1, 99])];
    }

    /// Offers an amount of the first fungible token for a price in cash, and returns the offer's ID.
    fn offer(&mut self, maker: Party, taker: Party, [amount, price]: [u64; 2]) -> B256 {
        let arguments = arguments![self.market.fungible_tokens()[0], amount, taker.address(), self.market.cash, price];
        let receipt = self.chain.send(maker, Message::new(self.market.settlement, INITIATE_TRANSFER, &arguments));
        serde_json::from_value(receipt["logs"][0]["topics"][1].clone()).unwrap()
    }
}

pub const INITIATE_TRANSFER: &str = "initiateDVDTransfer(address,uint256,address,address,uint256)";
