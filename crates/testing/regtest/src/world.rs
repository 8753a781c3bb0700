//! The adapter with its signers, a relay, and balances that stand in for the token.

use std::collections::BTreeMap;
use std::time::Duration;

use bitcoin::bip32::{Xpriv, Xpub};
use bitcoin::block::Header;
use bitcoin::consensus::encode::{deserialize_hex, serialize};
use bitcoin::hex::DisplayHex as _;
use bitcoin::secp256k1::Secp256k1;
use bitcoin::{Network, OutPoint, ScriptBuf};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod_bitcoin::api::{Debt, Deposit, DepositAddress, RelayReport, Settlement, Status, Watched, Withdrawal};
use synod_bitcoin::{Duties, Signer, Watch, message_call};
use synod_bridge::{BURNS, Burn, MINTED, MINTS, TOKEN, next_number};
use synod_companion::custody::Mandate;
use synod_crypto::NodeKey;
use synod_frost::Message;
use synod_kv::{State, Tx};
use synod_types::{ActorId, Encode, Seqno, Time, View};
use synod_worker::voters::Voters;
use synod_worker::{ActorFacts, ActorKind, AdapterKit, BlockEnv, CallContext, Method, Plan, Reply, Request};

use crate::Chain;

/// The actor of the users and of the relay.
pub const ACTOR: ActorId = ActorId([0xac; 32]);

/// A network and its chain. The methods panic on what a test does not expect.
pub struct World {
    /// The ledger's time.
    pub now: Time,
    /// The ledger's state.
    pub state: State,
    /// Bitcoin.
    pub chain: Chain,
    /// The signers of the running nodes, by node.
    pub signers: BTreeMap<u8, Signer>,
    /// The tokens of each account. An account is one repeated byte.
    pub balances: BTreeMap<u8, u64>,
    /// The blocks that the relay has searched.
    pub scanned: Vec<Header>,
    /// What the relay of the first node's owner estimates.
    pub fee_rate: Option<u64>,
    /// The lowest fee rate that miners take.
    pub mined_from: u64,
    /// Whether the network has protocol 5, and so sends no mandates.
    pub is_released: bool,
    /// Whether the token refuses mints.
    pub token_refuses: bool,
    /// What mandates say about convictions.
    pub convictions: u64,
    /// The randomness of the test and of the nodes.
    pub rng: ChaCha20Rng,
    /// The organisation of each node that has replaced another. Otherwise it has the number of its node.
    owners: BTreeMap<u8, u8>,
    settings: Value,
    seqno: Seqno,
    kit: AdapterKit,
}

/// The private key of a member of the council.
pub fn council_key(member: u8) -> Xpriv {
    Xpriv::new_master(Network::Regtest, &[member; 32]).expect("the seed gives a key")
}

/// Settings for regtest with this token, and a council of two of three.
pub fn settings(token: &str) -> Value {
    let curve = Secp256k1::new();
    let keys = [1, 2, 3].map(|member| Xpub::from_priv(&curve, &council_key(member)).to_string());
    json!({"network": "regtest", "token": {"instance": "main", "address": token}, "council": {"threshold": 2, "keys": keys}})
}

/// The same council, with its keys in the form of hardware wallets.
pub fn hardware_council() -> Value {
    let curve = Secp256k1::new();
    let keys = [1, 2, 3].map(|member| format!("{}/<0;1>/*", Xpub::from_priv(&curve, &council_key(member))));
    json!({"threshold": 2, "keys": keys})
}

/// The script of a recipient outside the network.
pub fn recipient(number: u8) -> ScriptBuf {
    [&[0, 20][..], &[number; 20]].concat().into()
}

impl World {
    /// A network without settings.
    pub fn unconfigured(seed: u64) -> Self {
        let now = Time(1_750_000_000_000_000);
        Self {
            now,
            state: State::default(),
            chain: Chain::new(now.seconds() as u32),
            signers: BTreeMap::new(),
            balances: BTreeMap::new(),
            scanned: Vec::new(),
            fee_rate: None,
            mined_from: 0,
            is_released: false,
            token_refuses: false,
            convictions: 0,
            rng: ChaCha20Rng::seed_from_u64(seed),
            owners: BTreeMap::new(),
            settings: settings(&account_text(0xee)),
            seqno: Seqno(0),
            kit: synod_bitcoin::kit(),
        }
    }

    /// A network whose nodes from 1 to `nodes` hold a vault of 0.01 BTC.
    pub fn funded(seed: u64, nodes: u8) -> Self {
        Self::fund(Self::unconfigured(seed), nodes)
    }

    /// The same with protocol 5.
    pub fn released(seed: u64, nodes: u8) -> Self {
        Self::fund(Self { is_released: true, ..Self::unconfigured(seed) }, nodes)
    }

    fn fund(mut world: Self, nodes: u8) -> Self {
        world.configure(&json!({})).expect("the settings are valid");
        world.set_voters(1..=nodes);
        world.run();
        let vault = world.vault_script();
        world.chain.pay(&[(vault, 1_000_000)]);
        world.mine(6);
        world
    }

    /// Changes some settings, as a vote would.
    ///
    /// # Errors
    /// If the adapter refuses them.
    pub fn configure(&mut self, changes: &Value) -> Result<(), String> {
        let mut settings = self.settings.clone();
        changes.as_object().into_iter().flatten().for_each(|(name, value)| settings[name] = value.clone());
        let mut tx = Tx::new(&self.state);
        (self.kit.adapter)().configure(&mut tx, b"", settings.to_string().as_bytes()).map_err(|error| error.reason)?;
        self.state.apply(&tx.into_write_set(), self.seqno);
        self.settings = settings;
        Ok(())
    }

    /// Makes these nodes the voters, and starts the new ones.
    pub fn set_voters(&mut self, nodes: impl IntoIterator<Item = u8>) {
        let mut voters = Voters::default();
        for node in nodes {
            voters.0.push((ActorId([self.owner(node); 32]), *Self::key(node).verifying_key().point()));
            self.signers.entry(node).or_insert_with(|| Signer::new(Self::key(node)));
        }
        let mandate = Mandate { voters, convictions: self.convictions, settlement: None };
        self.execute(ACTOR, &if self.is_released { mandate.voters.to_call() } else { mandate.to_call() });
    }

    /// Passes an action `settle_bitcoin` with these fields to the adapter. A leader may send it twice.
    pub fn settle(&mut self, order: Value) {
        let Duties { voters, next_settlement, .. } = self.duties(&self.state);
        let settlement = Some((next_settlement, serde_json::from_value(order).expect("it is an order")));
        let call = Mandate { voters, convictions: self.convictions, settlement }.to_call();
        for _ in 0..2 {
            self.execute(ACTOR, &call);
            self.run();
        }
    }

    /// Stops the node `old` for good, and gives its organisation the node `new`, which still has to become a voter.
    pub fn replace_node(&mut self, old: u8, new: u8) {
        self.signers.remove(&old);
        self.owners.insert(new, self.owner(old));
    }

    fn owner(&self, node: u8) -> u8 {
        self.owners.get(&node).copied().unwrap_or(node)
    }

    /// The key of a node.
    pub fn key(node: u8) -> NodeKey {
        NodeKey::from_seed(&[node; 32])
    }

    /// Executes a call.
    pub fn execute(&mut self, actor: ActorId, input: &[u8]) -> Reply {
        self.seqno = self.seqno.next();
        let block = BlockEnv { view: View(1), first_seqno: self.seqno, time: self.now, seed: [0; 32] };
        let context = CallContext { block: &block, seqno: self.seqno, actor: &facts(actor), request_gas: 0 };
        let mut tx = Tx::new(&self.state);
        let reply = (self.kit.adapter)().execute(&mut tx, &context, input);
        if reply.writes {
            self.state.apply(&tx.into_write_set(), self.seqno);
        }
        reply
    }

    /// Sends a request: a `POST` if it has a body.
    ///
    /// # Errors
    /// The code of the refusal.
    pub fn request(&mut self, actor: ActorId, target: &str, body: Option<&[u8]>) -> Result<Value, String> {
        let reply = self.reply(actor, target, body);
        let json: Value = serde_json::from_slice(&reply.body).expect("the adapter speaks JSON");
        if reply.status == 200 { Ok(json) } else { Err(json["error"]["code"].as_str().unwrap_or_default().into()) }
    }

    /// The status.
    pub fn status(&mut self) -> Status {
        self.get("status")
    }

    /// The latest deposits, newest first.
    pub fn deposits(&mut self) -> Vec<Deposit> {
        self.get("deposits")
    }

    /// The latest withdrawals, newest first.
    pub fn withdrawals(&mut self) -> Vec<Withdrawal> {
        self.get("withdrawals")
    }

    /// The open debts.
    pub fn debts(&mut self) -> Vec<Debt> {
        self.get("debts")
    }

    /// The latest settlements, newest first.
    pub fn settlements(&mut self) -> Vec<Settlement> {
        self.get("settlements")
    }

    /// The script of the vault under the newest key.
    pub fn vault_script(&mut self) -> ScriptBuf {
        script(&self.status().keys.pop().expect("there is a key").vault_address)
    }

    /// The script of an account's deposit address.
    pub fn address(&mut self, account: u8) -> ScriptBuf {
        let body = json!({"account": account_text(account)}).to_string();
        let answer = self.request(ACTOR, "addresses", Some(body.as_bytes())).expect("there is a key");
        script(&serde_json::from_value::<DepositAddress>(answer).expect("it is an address").address)
    }

    /// Pays to an account's address.
    pub fn deposit(&mut self, account: u8, value: u64) -> OutPoint {
        let script = self.address(account);
        self.chain.pay(&[(script, value)])
    }

    /// Burns tokens, as the token's contract does.
    pub fn withdraw(&mut self, account: u8, script: ScriptBuf, amount: u64, fee_max: u64) {
        *self.balances.get_mut(&account).expect("the account has tokens") -= amount;
        let (account, script) = ([account; 20], script.into_bytes().into());
        let mut tx = Tx::new(&self.state);
        BURNS.put(
            &mut tx,
            &next_number(&BURNS, &self.state),
            &Burn { actor: ACTOR, transaction: [0; 32], account, script, amount, fee_max },
        );
        self.state.apply(&tx.into_write_set(), self.seqno);
    }

    /// Mines blocks, ten minutes apart, and lets everything run after each.
    pub fn mine(&mut self, count: u32) {
        for _ in 0..count {
            self.wait(600);
            self.chain.mine(self.now.seconds() as u32, |_, rate| rate >= self.mined_from);
            self.run();
        }
    }

    /// Lets time pass.
    pub fn wait(&mut self, seconds: u64) {
        self.now = self.now.after(Duration::from_secs(seconds));
    }

    /// Runs the relay, the leader and the signers until they are idle.
    pub fn run(&mut self) {
        self.relay();
        while self.advance() | self.sign() {}
        self.broadcast();
    }

    /// Does what the leader schedules. Returns whether anything was due.
    pub fn advance(&mut self) -> bool {
        let due = self.kit.frontend.due(&self.state, self.now);
        due.iter().for_each(|due| assert_eq!(self.execute(due.actor, &due.call).status, 200));
        while let Some(mint) = MINTS.get(&self.state, &next_number(&MINTED, &self.state)).expect("it decodes")
            && TOKEN.get(&self.state, &()).expect("it decodes").is_some_and(|token| !token.is_paused)
        {
            let mut tx = Tx::new(&self.state);
            MINTED.put(&mut tx, &next_number(&MINTED, &self.state), &!self.token_refuses);
            self.state.apply(&tx.into_write_set(), self.seqno);
            if !self.token_refuses {
                *self.balances.entry(mint.account[0]).or_default() += mint.amount;
            }
        }
        !due.is_empty()
    }

    /// Lets each running node send what it owes. Returns whether the ledger has taken a message.
    pub fn sign(&mut self) -> bool {
        let (duties, nodes) = (self.duties(&self.state), Vec::from_iter(self.signers.keys().copied()));
        let messages: Vec<_> = nodes.into_iter().flat_map(|node| self.messages(node, &duties)).collect();
        messages.into_iter().fold(false, |any, message| self.submit(message) | any)
    }

    /// What `state` asks of holders.
    pub fn duties(&self, state: &State) -> Duties {
        synod_bitcoin::duties(state, self.now).expect("custody is configured")
    }

    /// The messages of a node, if it runs.
    pub fn messages(&mut self, node: u8, duties: &Duties) -> Vec<Message> {
        let mut entropy = [0; 32];
        self.rng.fill_bytes(&mut entropy);
        let results = self.signers.get_mut(&node).map(|signer| signer.step(duties, &duties.voters, &entropy));
        results.into_iter().flatten().flatten().collect()
    }

    /// Returns whether the ledger takes the message.
    pub fn submit(&mut self, message: Message) -> bool {
        self.execute(ACTOR, &message_call(message)).status == 200
    }

    /// Sends the new headers and proofs, if the chain is the best that the network knows.
    pub fn relay(&mut self) {
        let (tip, blocks) = (self.status().tip, &self.chain.blocks);
        let known = blocks.iter().zip(&self.scanned).take_while(|(block, scanned)| block.header == **scanned).count();
        let new = blocks[known.max(1)..].to_vec();
        if blocks.len() <= tip.height as usize + 1 && blocks[blocks.len() - 1].block_hash().to_string() != tip.hash {
            return;
        }
        if new.is_empty() {
            return;
        }
        self.scanned = blocks.iter().map(|block| block.header).collect();
        self.post("headers", &Vec::from_iter(new.iter().flat_map(|block| serialize(&block.header))));
        let Watched { scripts, outpoints } = self.get("watched");
        let scripts = scripts.iter().flat_map(|script| ScriptBuf::from_hex(script)).collect();
        let mut watch = Watch { scripts, outpoints: outpoints.iter().flat_map(|outpoint| outpoint.parse()).collect() };
        new.iter().flat_map(|block| watch.scan(block)).for_each(|proof| self.post("proofs", &proof.to_bytes()));
        let report = json!(RelayReport { fee_rate: self.fee_rate, scanned: self.scanned.len() as u32 - 1 }).to_string();
        let owner = match self.duties(&self.state).voters.0.first() {
            Some((owner, _)) if !self.is_released => *owner,
            _ => ActorId([1; 32]),
        };
        self.request(owner, "relay", Some(report.as_bytes())).expect("the report is valid");
    }

    /// Passes the signed transaction to the miners.
    pub fn broadcast(&mut self) {
        if let Some(signed) = self.status().transaction.and_then(|transaction| transaction.signed) {
            self.chain.broadcast(deserialize_hex(&signed).expect("it is a transaction"));
        }
    }

    fn post(&mut self, target: &str, body: &[u8]) {
        let reply = self.reply(ACTOR, target, Some(body));
        assert_eq!(reply.status, 200, "{target}: {}", String::from_utf8_lossy(&reply.body));
    }

    fn get<T: DeserializeOwned>(&mut self, target: &str) -> T {
        serde_json::from_slice(&self.reply(ACTOR, target, None).body).expect("the answer has this type")
    }

    fn reply(&mut self, actor: ActorId, target: &str, body: Option<&[u8]>) -> Reply {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let method = if body.is_some() { Method::Post } else { Method::Get };
        match self
            .kit
            .frontend
            .plan(&facts(actor), &Request { method, path, query, body: body.unwrap_or_default(), now: self.now })
        {
            Plan::Answer(reply) => reply,
            Plan::Read(query) => self.kit.frontend.read(&self.state, &facts(actor), &query),
            Plan::Execute { calls, .. } => self.execute(actor, &calls[0]),
        }
    }
}

const fn facts(id: ActorId) -> ActorFacts {
    ActorFacts { id, kind: ActorKind::Member }
}

fn account_text(account: u8) -> String {
    format!("0x{}", [account; 20].as_hex())
}

/// The script of an address.
///
/// # Panics
/// If it is malformed.
pub fn script(address: &str) -> ScriptBuf {
    address.parse::<bitcoin::Address<_>>().expect("it is an address").assume_checked().script_pubkey()
}
