//! The contracts of a network and their rules. They are the same in both networks.

use alloy_primitives::{Address, address};
use serde_json::{Value, json};

use super::abi::{Message, arguments};
use super::chain::{Chain, Party};
use super::safe::{Operation, Safe, SafeFactory};

/// Deploys and manages the tokens, and reads everything.
pub const ISSUER: Party = Party(1);
/// Trades with the rival, and has enough for that in both networks.
pub const PARTNER: Party = Party(2);
/// Trades with the partner.
pub const BUYER: Party = Party(3);
/// Each of these has nothing in one of the networks.
pub const INVESTORS: [Party; 4] = [Party(4), Party(5), Party(6), Party(7)];
/// Owns the treasury's Safe.
pub const TREASURER: Party = Party(8);
/// Asks the questions, with a login.
pub const RIVAL: Party = Party(9);
/// Asks for the rival, without a login.
pub const ACCOMPLICE: Party = Party(10);

const REGISTRY: Address = address!("0x0000000000000000000000000000000000005052");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    Erc20,
    Erc721,
    Erc1155,
    Erc3643,
    /// The market of `Erc20`, in which the treasury's Safe has set the preset itself, with its owner as a reader.
    Safe,
}

/// The library on which the asset is built. ERC-3643 has only T-REX.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    OpenZeppelin5,
    OpenZeppelin4,
    Solady,
    Solmate,
}

impl Library {
    /// The names of its artifacts for ERC-20, ERC-721 and ERC-1155.
    pub const fn tokens(self) -> [&'static str; 3] {
        match self {
            Self::OpenZeppelin5 => ["Share", "Deed", "Fund"],
            Self::OpenZeppelin4 => ["OpenZeppelin4Share", "OpenZeppelin4Deed", "OpenZeppelin4Fund"],
            Self::Solady => ["SoladyShare", "SoladyDeed", "SoladyFund"],
            Self::Solmate => ["SolmateShare", "SolmateDeed", "SolmateFund"],
        }
    }
}

pub struct Market {
    pub preset: Preset,
    /// The token that has the preset.
    pub asset: Address,
    /// An ERC-20 that logs the recipient's new total.
    pub cash: Address,
    /// T-REX's settlement contract. It is a reader of the tokens that it settles.
    pub settlement: Address,
    /// A Safe that holds both tokens, and is their reader.
    pub treasury: Safe,
    pub rival_safe: Safe,
    pub prober: Address,
    pub rule_prober: Address,
    /// The contracts with hidden data, each with the name of an artifact whose functions it has.
    pub protected: Vec<(Address, &'static str)>,
    /// The identity contracts of the victims and then of the rival's accounts, with ERC-3643.
    pub identities: Vec<Address>,
}

impl Market {
    pub fn deploy(chain: &mut Chain, preset: Preset, library: Library) -> Self {
        let [share, deed, fund] = library.tokens();
        let (asset_name, asset_preset) = match preset {
            Preset::Erc20 | Preset::Safe => (share, "erc20"),
            Preset::Erc721 => (deed, "erc721"),
            Preset::Erc1155 => (fund, "erc1155"),
            Preset::Erc3643 => ("Token", "erc3643"),
        };
        let safes = SafeFactory::deploy(chain, ISSUER);
        let mut market = Self {
            preset,
            asset: chain.deploy(ISSUER, asset_name, &[]),
            cash: chain.deploy(ISSUER, "Cash", &[]),
            settlement: chain.deploy(ISSUER, "DVDTransferManager", &[]),
            treasury: safes.create(chain, TREASURER),
            rival_safe: safes.create(chain, RIVAL),
            prober: chain.deploy_public(RIVAL, "Prober", &[]),
            rule_prober: chain.deploy_public(RIVAL, "RuleProber", &[]),
            protected: Vec::new(),
            identities: Vec::new(),
        };
        market.protected = vec![
            (market.asset, asset_name),
            (market.cash, "Cash"),
            (market.settlement, "DVDTransferManager"),
            (market.treasury.address, "SafeL2"),
            (market.treasury.address, "CompatibilityFallbackHandler"),
        ];
        if preset == Preset::Erc3643 {
            market.deploy_suite(chain);
        }

        chain.protect(ISSUER, market.settlement, &market.settlement_rules());
        let readers = json!([ISSUER.id(), market.settlement, market.treasury.address]);
        for (token, preset) in [(market.asset, asset_preset), (market.cash, "erc20")] {
            let warnings = chain.protect(ISSUER, token, &json!({"preset": preset, "readers": readers}));
            assert!(!warnings.contains("no access rules"), "a contract is left open: {warnings}");
        }
        let_owner_read(chain, market.rival_safe);
        if preset == Preset::Safe {
            let_owner_read(chain, market.treasury);
        }
        market
    }

    /// The tokens with amounts and allowances, which the settlement contract accepts.
    pub fn fungible_tokens(&self) -> Vec<Address> {
        match self.preset {
            Preset::Erc721 | Preset::Erc1155 => vec![self.cash],
            Preset::Erc20 | Preset::Erc3643 | Preset::Safe => vec![self.asset, self.cash],
        }
    }

    /// The accounts whose holdings are hidden.
    pub fn victims(&self) -> Vec<Address> {
        let parties = [PARTNER, BUYER].into_iter().chain(INVESTORS);
        parties.map(Party::address).chain([self.treasury.address]).collect()
    }

    /// The accounts through which the rival holds tokens.
    pub fn rival_accounts(&self) -> [Address; 3] {
        [RIVAL.address(), self.prober, self.rival_safe.address]
    }

    fn settlement_rules(&self) -> Value {
        let tokens = self.fungible_tokens();
        json!({
            "readers": [ISSUER.id()],
            "functions": {
                "initiateDVDTransfer(address token1, uint256, address, address token2, uint256)":
                    {"allow": ["everyone"], "only": {"token1": tokens, "token2": tokens}},
                "takeDVDTransfer(bytes32)": ["everyone"],
                "cancelDVDTransfer(bytes32)": ["everyone"],
            },
            "events": {
                "DVDTransferInitiated(bytes32 indexed id, address maker, address indexed token1, uint256 amount1, \
                 address taker, address indexed token2, uint256 amount2)": ["maker", "taker"],
                "DVDTransferExecuted(bytes32 indexed id)": ["transaction sender"],
            },
        })
    }

    /// Deploys the other contracts of an ERC-3643 token. Each is closed to all but the issuer and the contracts that call it.
    fn deploy_suite(&mut self, chain: &mut Chain) {
        let token = self.asset;
        let issuers = chain.deploy(ISSUER, "TrustedIssuersRegistry", &[]);
        let topics = chain.deploy(ISSUER, "ClaimTopicsRegistry", &[]);
        let storage = chain.deploy(ISSUER, "IdentityRegistryStorage", &[]);
        let registry = chain.deploy(ISSUER, "IdentityRegistry", &[]);
        let compliance = chain.deploy(ISSUER, "ModularCompliance", &[]);
        // This module keeps a copy of each balance.
        let initialize = Message::new(chain.deploy(ISSUER, "MaxBalanceModule", &[]), "initialize()", &[]);
        let module = chain.deploy(ISSUER, "ModuleProxy", &arguments![initialize.to, initialize.input]);

        // A limit that a transfer can reach would show balances, as the manual says.
        let set_limit = Message::new(module, "setMaxBalance(uint256)", &arguments![u64::MAX]);
        let token_arguments = arguments![registry, compliance, "Bond", "BND", 0, Address::ZERO];
        let setup = [
            Message::new(issuers, "init()", &[]),
            Message::new(topics, "init()", &[]),
            Message::new(storage, "init()", &[]),
            Message::new(compliance, "init()", &[]),
            Message::new(registry, "init(address,address,address)", &arguments![issuers, topics, storage]),
            Message::new(storage, "bindIdentityRegistry(address)", &arguments![registry]),
            Message::new(registry, "addAgent(address)", &arguments![ISSUER.address()]),
            Message::new(token, "init(address,address,string,string,uint8,address)", &token_arguments),
            Message::new(token, "addAgent(address)", &arguments![ISSUER.address()]),
            Message::new(token, "unpause()", &[]),
            Message::new(compliance, "addModule(address)", &arguments![module]),
            Message::new(compliance, "callModuleFunction(bytes,address)", &arguments![set_limit.input, module]),
        ];
        for message in setup {
            chain.send(ISSUER, message);
        }

        let suite: [(_, _, &[Address]); 6] = [
            (issuers, "TrustedIssuersRegistry", &[registry]),
            (topics, "ClaimTopicsRegistry", &[registry]),
            (storage, "IdentityRegistryStorage", &[registry]),
            (registry, "IdentityRegistry", &[token, module]),
            (compliance, "ModularCompliance", &[token, module]),
            (module, "MaxBalanceModule", &[compliance]),
        ];
        for (contract, name, callers) in suite {
            let readers: Vec<_> = callers.iter().map(Address::to_string).chain([ISSUER.id()]).collect();
            chain.protect(ISSUER, contract, &json!({"readers": readers}));
            self.protected.push((contract, name));
        }
        for holder in self.victims().into_iter().chain(self.rival_accounts()) {
            let identity = chain.deploy(ISSUER, "Identity", &arguments![holder, 0]);
            chain.protect(ISSUER, identity, &json!({"readers": [ISSUER.id(), registry]}));
            let signature = "registerIdentity(address,address,uint16)";
            chain.send(ISSUER, Message::new(registry, signature, &arguments![holder, identity, 276]));
            self.identities.push(identity);
        }
        self.protected.push((self.identities[0], "Identity"));
    }
}

/// A Safe manages itself, so it sets its rules with a transaction of its own.
fn let_owner_read(chain: &mut Chain, safe: Safe) {
    let rules = json!({"preset": "safe", "readers": [safe.owner.id()]});
    let rules = chain.prepare_rules(safe.owner, safe.address, &rules)["rules"].to_string();
    let arguments = arguments![safe.address, rules.as_str()];
    chain.send(
        safe.owner,
        safe.execute(Operation::Call, Message::new(REGISTRY, "setRules(address,string)", &arguments)),
    );
}
