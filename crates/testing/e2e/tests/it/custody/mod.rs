//! Bitcoin in the custody of real nodes, with the token and the gateway's relay.

mod council;
mod rpc;

use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use bitcoin::{Address, Network, ScriptBuf};
use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, decide, leader, wait_until, wait_within};
use synod_regtest::{Chain, recipient, settings};

use crate::gateway::Gateway;
use crate::stock_tools::{account, cast};
use crate::unresponsive_nodes::PausedProcess;

/// A network with the adapter `bitcoin`, and the chain that its relay follows.
pub struct Custody {
    pub sandbox: Sandbox,
    pub chain: Arc<Mutex<Chain>>,
}

impl Custody {
    /// Deploys the token, has members name it in the adapter's settings, and returns its address.
    pub fn deploy_token(&self) -> String {
        let token = self.deploy_contract();
        self.sandbox.decide(&format!("action = 'set_adapter'\nname = 'bitcoin'\nsettings = '{}'", settings(&token)));
        token
    }

    /// Deploys the token, and returns its address.
    fn deploy_contract(&self) -> String {
        let contracts: Value =
            serde_json::from_slice(&fs::read(synod_tools::npm().join("contracts.json")).unwrap()).unwrap();
        let code = contracts["SynodBitcoin"]["bytecode"].as_str().unwrap();
        self.send(&["--create", code]).succeeded().json()["contractAddress"].as_str().unwrap().to_owned()
    }

    /// Starts the relay of the first member. It stops when the result is dropped.
    pub fn start_relay(&self) -> Gateway {
        let cookie = self.sandbox.dir.join("cookie");
        fs::write(&cookie, "user:password\r\n").unwrap();
        let url = rpc::serve(Arc::clone(&self.chain));
        let member = self.sandbox.dir.join("members/member-1").display().to_string();
        let options = ["--bitcoind", &url, "--bitcoind-cookie", cookie.to_str().unwrap(), "--identity", &member];
        Gateway::start(&self.sandbox, &options).0
    }

    /// Pays the reserve for fees, which becomes the vault.
    pub fn fund_vault(&self) {
        self.pay(&self.wait_for("status", "/keys/0/vault_address"), 1_000_000);
        self.mine(6);
        self.wait_for("status", "/vault");
    }

    /// Sends an Ethereum transaction from the first account.
    pub fn send(&self, arguments: &[&str]) -> Finished {
        let key = account(&self.sandbox, 0).key;
        cast(&self.sandbox, &[&["send", "--json", "--private-key", &key], arguments].concat())
    }

    /// The first account's balance of `token`, in satoshis.
    pub fn balance(&self, token: &str) -> u64 {
        let owner = account(&self.sandbox, 0).address;
        let word = cast(&self.sandbox, &["call", "--from", &owner, token, "balanceOf(address)", &owner]).succeeded();
        u64::from_str_radix(word.stdout.trim().trim_start_matches("0x"), 16).unwrap()
    }

    pub fn bitcoin(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.sandbox.synod(&[&["bitcoin", "--json"], arguments].concat()).stdout)
            .unwrap_or_default()
    }

    /// Waits until the value at `pointer` in the output of a command is not null.
    pub fn wait_for(&self, command: &str, pointer: &str) -> Value {
        wait_until(pointer, || self.bitcoin(&[command]).pointer(pointer).filter(|value| !value.is_null()).cloned())
    }

    pub fn pay(&self, address: &Value, value: u64) {
        self.chain.lock().unwrap().pay(&[(script_of(address), value)]);
    }

    pub fn mine(&self, count: usize) {
        (0..count).for_each(|_| self.chain.lock().unwrap().mine(now(), |_, _| true));
    }

    /// Mines the transaction in flight until it is final.
    pub fn confirm(&self) {
        let before = self.bitcoin(&["status"])["vault"]["outpoint"].clone();
        let signed = self.wait_for("status", "/transaction/signed");
        let txid = bitcoin::consensus::encode::deserialize_hex::<bitcoin::Transaction>(signed.as_str().unwrap())
            .unwrap()
            .compute_txid();
        wait_until("the relay broadcasts", || self.chain.lock().unwrap().has_seen(txid).then_some(()));
        self.mine(6);
        wait_until("the vault moves", || {
            self.bitcoin(&["status"])["vault"]["outpoint"].as_str().filter(|now| before != *now).map(drop)
        });
    }

    /// What a dry run of this action prints on standard error.
    fn dry_run(&self, action: &str) -> String {
        fs::write(self.sandbox.dir.join("tried.toml"), format!("[[action]]\n{action}")).unwrap();
        self.sandbox.shell("synod proposal submit net/tried.toml --dry-run --identity net/members/member-1").stderr
    }

    pub fn paid_to(&self, script: &ScriptBuf) -> Vec<u64> {
        self.chain.lock().unwrap().paid_to(script)
    }
}

fn script_of(address: &Value) -> ScriptBuf {
    address.as_str().unwrap().parse::<Address<_>>().unwrap().assume_checked().script_pubkey()
}

pub fn now() -> u32 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as u32
}

#[test]
fn a_deposit_is_minted_and_withdrawn_under_two_keys() {
    let sandbox = Sandbox::with_arguments(&["--cosigned", "--bitcoin", "--nodes", "5", "--policy", "transparent"]);
    let it = Custody { sandbox, chain: Arc::new(Mutex::new(Chain::new(now()))) };
    let sandbox = &it.sandbox;
    assert!(sandbox.synod(&["bitcoin", "status"]).stderr.contains("members have not configured"));

    let owner = account(sandbox, 0);
    // These contracts revert on every call, and accept every call.
    for (code, words) in [("0x625f5ffd5f526003601df3", "does not mint"), ("0x60015ff3", "from any account")] {
        let wrong = it.send(&["--create", code]).succeeded().json()["contractAddress"].as_str().unwrap().to_owned();
        let refusal =
            it.dry_run(&format!("action = 'set_adapter'\nname = 'bitcoin'\nsettings = '{}'", settings(&wrong)));
        assert!(refusal.contains(words), "{refusal}");
    }
    let token = it.deploy_token();
    let _relay = it.start_relay();

    it.fund_vault();
    assert!(sandbox.synod(&["bitcoin", "address", &owner.address.replacen('f', "F", 1)]).stderr.contains("checksum"));
    it.bitcoin(&["address", &owner.address]);
    let address = it.bitcoin(&["address", &owner.address]);
    it.pay(&address["address"], 5_000_000);
    it.mine(1);
    it.wait_for("deposits", "/deposits/1");
    it.chain.lock().unwrap().undo(1);
    it.mine(2);
    it.confirm();
    wait_until("the mint", || (it.bitcoin(&["deposits"])["deposits"][0]["status"] == "minted").then_some(()));
    assert_eq!(it.balance(&token), 5_000_000 - 5 * 169);

    // The leader's successor goes on, and the restarted node opens its share from the ledger.
    let killed = leader(sandbox);
    killed.kill();
    wait_until("another leader", || (leader(sandbox).view > killed.view).then_some(()));
    assert_ne!(it.send(&[&token, "mint(address,uint64,uint64)", &owner.address, "1", "9"]).status, 0);
    assert_ne!(it.send(&[&token, "withdraw(bytes,uint64,uint64)", "0x6a00", "10000", "1000"]).status, 0);
    let script = it.bitcoin(&["script", &Address::from_script(&recipient(1), Network::Regtest).unwrap().to_string()]);
    for fee_max in ["1", "1000"] {
        it.send(&[&token, "withdraw(bytes,uint64,uint64)", script["script"].as_str().unwrap(), "2000000", fee_max])
            .succeeded();
    }
    it.confirm();
    assert_eq!(it.paid_to(&recipient(1)), [2_000_000 - 5 * 142]);
    let statuses = it.bitcoin(&["withdrawals"])["withdrawals"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["status"].clone())
        .collect::<Value>();
    assert_eq!(statuses, json!(["paid", "returned"]));
    assert_eq!(it.balance(&token), 3_000_000 - 5 * 169);

    let treasury = Address::from_script(&recipient(2), Network::Regtest).unwrap();
    let payout = |amount: u64| {
        format!("action = 'settle_bitcoin'\ndebt = 'reserve'\namount = {amount}\nremedy = 'pay'\nto = '{treasury}'")
    };
    assert!(it.dry_run(&format!("{0}\n[[action]]\n{0}", payout(600_000))).contains("can spare only"));
    sandbox.decide(&payout(300_000));
    it.confirm();
    assert_eq!(it.paid_to(&recipient(2)), [300_000 - 5 * 142]);
    assert_eq!(it.bitcoin(&["settlements"]), json!({"settlements": []}), "a participant reads none");

    let warns_of_removal = || it.dry_run("action = 'remove_node'\nnode = 3").contains("has no spare share");
    assert!(!warns_of_removal(), "four organisations would remain");
    sandbox.decide(&format!("action = 'remove_node'\nnode = {}", if leader(sandbox).id == 5 { 4 } else { 5 }));
    let second = it.wait_for("status", "/keys/1");
    it.confirm();
    assert_eq!(
        (&second["holders"], &it.bitcoin(&["status"])["vault"]["address"]),
        (&json!(4), &second["vault_address"])
    );
    assert!(warns_of_removal());

    fs::write(sandbox.dir.join("address.json"), address.to_string()).unwrap();
    let told = sandbox.shell(
        r#"set -e; cd "$SYNOD_DIR"; synod bitcoin reserves --json > reserves.json
        curl -sf -X POST "$SYNOD_RPC_URL/v1/bitcoin/vault" > vault.json
        for name in address reserves vault; do
            synod receipt get $(jq -r .txid $name.json) --certified --out $name.receipt
            synod receipt verify $name.receipt --bitcoin $name.json --genesis node-1/ledger
        done
        jq '.supply += 1' reserves.json > changed.json
        if synod receipt verify reserves.receipt --bitcoin changed.json; then exit 1; fi
        synod ledger replay node-1"#,
    );
    assert!(told.succeeded().stdout.contains("for 0.02999155 BTC of tokens and 0.00000000 BTC of unpaid withdrawals"));

    let console = sandbox.shell(&format!("curl -sf {0}/console/bitcoin", sandbox.rpc_url)).succeeded().stdout;
    assert!(
        ["<b>minted</b>", "<b>paid</b>", "<b>returned</b>", "3 of 4 organisations"]
            .iter()
            .all(|part| console.contains(part)),
        "{console}"
    );

    // Half of the holders lose their keys. The vault keeps its own, and still sweeps a payment.
    let renew = |node: u64| sandbox.shell(&format!("synod node renew --dir net/node-{node} > {node}.toml")).succeeded();
    let accept = |node: u64| decide(&sandbox.dir, &sandbox.dir.with_file_name(format!("{node}.toml")));
    let wait_for_shares = |key: usize| {
        wait_within(Duration::from_secs(120), "the node has its shares", || {
            let status = it.bitcoin(&["status"]);
            (status["keys"][key].is_object() && status["repair_awaits"].is_null()).then_some(())
        });
    };
    let follower = if leader(sandbox).id == 3 { 2 } else { 3 };
    renew(follower);
    renew(1);
    let paused = PausedProcess::new(sandbox.nodes[follower as usize - 1].pid());
    accept(follower);
    it.wait_for("status", "/repair_awaits");
    let early = sandbox.shell("synod proposal submit 1.toml --dry-run --identity net/members/member-1").stderr;
    assert!(early.contains("the vault may be locked"), "{early}");
    // It has missed the decision, and learns of it at its next start.
    paused.kill();
    wait_for_shares(2);
    accept(1);
    wait_for_shares(3);
    assert_eq!(it.bitcoin(&["status"])["keys"][3]["descriptor"], second["descriptor"]);
    it.pay(&second["vault_address"], 200_000);
    wait_within(Duration::from_secs(120), "the payment is in the vault", || {
        it.mine(1);
        thread::sleep(Duration::from_millis(500));
        (it.paid_to(&script_of(&second["vault_address"])).len() == 1).then_some(())
    });
}
