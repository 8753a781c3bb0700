//! A network with the contract `Asker.sol`.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::Value;
use synod_e2e::{Sandbox, wait_until};

use super::server::Server;
use crate::stock_tools::{account, cast};

pub struct World {
    pub sandbox: Sandbox,
    pub contract: String,
    last_tag: AtomicU64,
}

/// What a callback has logged.
#[derive(Debug)]
pub struct Got {
    pub tag: u64,
    /// The outcome's name in Solidity, the status and the value, with spaces between them.
    pub text: String,
    pub number: i128,
    pub transaction: String,
}

impl World {
    pub fn new(sandbox: Sandbox) -> Self {
        let contracts: Value =
            serde_json::from_slice(&fs::read(synod_tools::npm().join("contracts.json")).unwrap()).unwrap();
        let (key, code) = (account(&sandbox, 0).key, contracts["Asker"]["bytecode"].as_str().unwrap());
        let deployed = cast(&sandbox, &["send", "--json", "--private-key", &key, "--create", code]).succeeded().json();
        Self::resume(sandbox, deployed["contractAddress"].as_str().unwrap(), 0)
    }

    /// A network that already has the contract, whose last question had `last_tag`.
    pub fn resume(sandbox: Sandbox, contract: &str, last_tag: u64) -> Self {
        Self { sandbox, contract: contract.into(), last_tag: last_tag.into() }
    }

    /// The action that lets the contract ask `server` below `/v1/`.
    pub fn approval(&self, name: &str, Server { origin, root, .. }: &Server, more: &str) -> String {
        format!(
            "action = 'approve_source'\nname = '{name}'\norigin = '{origin}'\npaths = ['/v1/']\n\
             askers = ['evm/main/{}']\nroots = ['''{root}''']\n{more}\n",
            self.contract
        )
    }

    pub fn decide(&self, actions: &[String]) {
        self.sandbox.decide(&actions.join("[[action]]\n"));
    }

    /// The line of an approval with this secret.
    pub fn credential(&self, origin: &str, secret: &str) -> String {
        let command = format!("printf '%s\\r\\n' '{secret}' | synod source credential --origin {origin} -");
        self.sandbox.shell(&command).succeeded().stdout
    }

    /// Calls the contract.
    pub fn send(&self, call: &[&str]) {
        let key = account(&self.sandbox, 0).key;
        let options = ["send", "--async", "--gas-limit", "9000000", "--private-key", &key, &self.contract];
        cast(&self.sandbox, &[&options, call].concat()).succeeded();
    }

    /// Asks with `GET`, or with `POST` if `target` begins with that, and returns the question's tag.
    pub fn ask(&self, source: &str, target: &str, pointer: &str) -> u64 {
        let tag = self.last_tag.fetch_add(1, Ordering::Relaxed) + 1;
        let (method, path) = target.strip_prefix("POST ").map_or(("0", target), |path| ("1", path));
        self.send(&["ask(uint256,string,uint8,string,string)", &tag.to_string(), source, method, path, pointer]);
        tag
    }

    /// Posts `body` to `/v1/`, and waits for the answer.
    pub fn post(&self, source: &str, body: &str, pointer: &str) -> Got {
        let tag = self.last_tag.fetch_add(1, Ordering::Relaxed) + 1;
        self.send(&["post(uint256,string,string,string)", &tag.to_string(), source, body, pointer]);
        self.answer(tag)
    }

    pub fn answer(&self, tag: u64) -> Got {
        wait_until("the answer arrives", || self.answers().into_iter().find(|got| got.tag == tag))
    }

    pub fn get(&self, source: &str, target: &str, pointer: &str) -> String {
        self.answer(self.ask(source, target, pointer)).text
    }

    /// All answers so far; none if the gateway fails.
    pub fn answers(&self) -> Vec<Got> {
        let filter = format!(r#"{{"address": "{}", "fromBlock": "0x0"}}"#, self.contract);
        let logs: Result<Vec<Value>, _> =
            serde_json::from_str(&cast(&self.sandbox, &["rpc", "eth_getLogs", &filter]).stdout);
        logs.unwrap_or_default().iter().map(read).collect()
    }
}

fn read(log: &Value) -> Got {
    let data = &log["data"].as_str().unwrap()[2..];
    let number = |digits: &str| u128::from_str_radix(&digits[digits.len() - 32..], 16).unwrap();
    let word = |place: usize| number(&data[64 * place..][..64]);
    let byte = |place: usize| char::from(u8::from_str_radix(&data[64 * 5 + 2 * place..][..2], 16).unwrap());
    let value: String = (0..word(4) as usize).map(byte).collect();
    let interface = include_str!("../../../../../../contracts/SynodSources.sol");
    let outcome = interface.split("enum Outcome {").nth(1).unwrap().split([',', '}']).nth(word(0) as usize).unwrap();
    Got {
        tag: number(log["topics"][1].as_str().unwrap()) as u64,
        text: format!("{} {} {value}", outcome.trim(), word(1)).trim_end().into(),
        number: word(2) as i128,
        transaction: log["transactionHash"].as_str().unwrap().into(),
    }
}
