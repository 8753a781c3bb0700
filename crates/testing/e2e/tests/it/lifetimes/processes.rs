//! Real processes as a back end of the explorer.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod_explorer::{
    Action, Actor, Approval, Backend, Ballot, Checked, Consortium, Deletion, Dice, Founding, Knowledge, Node, Record,
    Refusal, Request, Response, Status, Stop, Survey, violated,
};
use synod_types::{ActorId, NodeId, TxId};

use super::commands::{Commands, NETWORK_FILE, PATIENCE, certificate, identity, key_file, share_key};
use super::damage::Flip;
use super::http::{Call, is_temporary};
use super::machine::Machine;
use super::recovery::Backups;

/// The machines of a network, and the folder of its operators. The application's thread only sends requests.
pub struct Processes<'a> {
    pub synod: Commands,
    pub knowledge: &'a Knowledge,
    pub founding: Founding,
    /// The ID of the network, once it is founded.
    pub id: OnceLock<String>,
    pub backups: Mutex<Backups>,
    /// The damage that a node has still to repair.
    pub damaged_record: Mutex<Option<Flip>>,
    /// When members last voted while nodes had leases.
    pub leased_at: Mutex<Option<Instant>>,
    /// How many receipts were fetched in this step.
    pub receipts: AtomicU64,
    machines: Mutex<BTreeMap<NodeId, Arc<Machine>>>,
    numbers: AtomicU64,
    dice: Mutex<Dice>,
    started: Instant,
}

impl<'a> Processes<'a> {
    pub fn new(synod: Commands, knowledge: &'a Knowledge, founding: Founding, seed: u64) -> Self {
        Self {
            synod,
            knowledge,
            founding,
            id: OnceLock::new(),
            backups: Mutex::default(),
            damaged_record: Mutex::default(),
            leased_at: Mutex::default(),
            receipts: AtomicU64::default(),
            machines: Mutex::default(),
            numbers: AtomicU64::default(),
            dice: Mutex::new(Dice::new(seed, "the processes")),
            started: Instant::now(),
        }
    }

    pub fn consortium(&self) -> Consortium {
        self.knowledge.consortium()
    }

    /// The machine in a slot, unless it is gone.
    pub fn find(&self, node: NodeId) -> Option<Arc<Machine>> {
        self.machines.lock().unwrap().get(&node).cloned()
    }

    pub fn machine(&self, node: NodeId) -> Arc<Machine> {
        self.find(node).expect("the explorer has created this node")
    }

    fn listed_machines(&self) -> Vec<(NodeId, Arc<Machine>)> {
        self.consortium().listed().into_iter().filter_map(|node| Some((node, self.find(node)?))).collect()
    }

    /// A number that no other file or request of this lifetime has.
    pub fn next_number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// A random number below `bound`.
    pub fn below(&self, bound: usize) -> usize {
        self.dice.lock().unwrap().below(bound)
    }

    /// Runs a command that must succeed, with a current network file.
    pub fn run(&self, arguments: &[&str]) -> Checked<String> {
        self.write_network_file();
        self.synod.run(arguments)
    }

    pub fn write_network_file(&self) {
        let member = self.consortium().members()[0];
        let mut nodes = Vec::new();
        for (node, machine) in self.listed_machines() {
            nodes.push(json!({"id": node, "url": format!("https://{}", machine.client_address())}));
        }
        // Commands advance this pin. The first service key endorses all later ones, whichever rotations a recovery loses.
        self.synod.write("pinned.crt", self.synod.read("net/service.crt"));
        let file = json!({
            "service_certificate": "pinned.crt",
            "identity": {"certificate": certificate(member), "key": key_file(member)},
            "nodes": nodes,
        });
        self.synod.write(NETWORK_FILE, file.to_string());
    }

    /// Writes the other listed nodes into the settings of a node.
    fn configure(&self, node: NodeId) {
        let network = self.id.get().expect("the network is founded").as_str();
        // With the lowest limits, a ledger of a few MiB has snapshots, and new nodes start from them.
        let interval = i64::from(self.founding.takes_snapshots);
        let settings = toml::toml! {
            network = network
            snapshot_interval_mib = interval
            whole_copy_mib = 1
        };
        let others = self.listed_machines().into_iter().filter(|(other, _)| *other != node);
        self.machine(node).configure(settings, others.map(|(other, machine)| (other, machine.peer_address())));
    }

    fn configure_listed(&self) {
        self.listed_machines().into_iter().for_each(|(node, _)| self.configure(node));
    }

    /// The constitution shows a suspension only in a comment.
    fn is_suspended(&self, node: NodeId) -> Checked<bool> {
        if !self.consortium().is_leased {
            return Ok(false);
        }
        let slot = format!("slot = {node}\n");
        let constitution = self.run(&["constitution", "show"])?;
        Ok(constitution.split("[[node]]").any(|table| table.contains(&slot) && table.contains("# Suspended")))
    }

    fn survey(&self, node: NodeId, status: &Value) -> Survey {
        let consortium = self.consortium();
        let serves = |adapter: &&str| {
            let response = self.probe(node, &format!("/app/{adapter}/"));
            !is_temporary(&response) && response.error_code() != "NoSuchAdapter"
        };
        Survey {
            voters: serde_json::from_value(status["voters"].clone()).unwrap_or_default(),
            cosigners: serde_json::from_value(status["cosigners"]["current"].clone()).unwrap(),
            has_older_records: status["missing_records"].as_u64().unwrap_or(0) == 0,
            serves_adapters: status["settings_refused"].is_null() && consortium.adapters.iter().all(serves),
        }
    }

    pub fn read_deletion(&self) -> Checked<Deletion> {
        let node = Some(self.consortium().listed()[0]);
        self.get_json("/node/commit", node)?;
        let status = self.get_json("/node/status", node)?["retention"].take();
        let horizon = synod_types::Seqno(status["horizon"].as_u64().unwrap_or(0));
        Ok(Deletion { horizon, is_confirmed: status["unconfirmed"] == json!([]) })
    }

    /// A line for each listed node, and the last lines of its log if it has ended.
    pub fn summary(&self) -> String {
        let describe = |(node, machine): (NodeId, Arc<Machine>)| {
            let facts = if machine.is_running() {
                let status = self.probe(node, "/node/status").json();
                ["role", "leader", "last", "committed", "voters"].map(|key| format!(" {key} {}", status[key])).concat()
            } else {
                let log = machine.log();
                let lines: Vec<_> = log.lines().collect();
                format!(" has ended:\n{}", lines[lines.len().saturating_sub(5)..].join("\n"))
            };
            format!("\n  node {node} on {}{facts}", machine.name)
        };
        self.listed_machines().into_iter().map(describe).collect()
    }
}

impl Backend for Processes<'_> {
    const PATIENCE: Duration = PATIENCE;
    /// An operation takes some seconds, so several writes fall into it.
    const WRITE_PAUSE_MS: Range<usize> = 400..1_000;
    const LEDGER_FILE_BYTES: usize = 33 << 20;

    fn takes_snapshots(&self) -> bool {
        self.founding.takes_snapshots
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn date(&self) -> synod_types::Time {
        synod_types::Time(0).after(std::time::UNIX_EPOCH.elapsed().unwrap())
    }

    async fn sleep(&self, time: Duration) {
        thread::sleep(time);
    }

    fn create_key(&self, organisation: usize, key: usize) -> Checked<ActorId> {
        self.synod.create_key(organisation, key)
    }

    fn create_node(&self, slot: NodeId, owner: Actor, node: Node) -> Checked {
        let machine = Machine::create(&self.synod, format!("machine-{}", self.next_number()), owner, node)?;
        self.machines.lock().unwrap().insert(slot, Arc::new(machine));
        Ok(())
    }

    fn start(&self, node: NodeId) -> Checked {
        self.configure_listed();
        let machine = self.machine(node);
        if !machine.is_running() {
            machine.check_log()?;
            self.configure(node);
            machine.start();
        }
        Ok(())
    }

    async fn stop(&self, node: NodeId, how: Stop) -> Checked {
        let machine = self.machine(node);
        self.synod.note(&format!("node {node} on {} stops: {how:?}", machine.name));
        match how {
            Stop::NewKey => return machine.await_end("a node stops when members replace its key"),
            Stop::Shutdown => machine.signal("-TERM"),
            Stop::Crash | Stop::ForGood => machine.signal("-KILL"),
        }
        machine.await_end("a node stops on a signal")?;
        if how == Stop::ForGood {
            self.machines.lock().unwrap().remove(&node);
            self.backups.lock().unwrap().last_lost_ledger = machine.ledger();
            // In a recovery, the listed nodes go too.
            if !self.consortium().nodes.contains_key(&node) {
                self.configure_listed();
            }
        }
        Ok(())
    }

    async fn status(&self, node: NodeId) -> Checked<Status> {
        if !self.machine(node).is_running() {
            return Ok(if self.is_suspended(node)? { Status::Suspended } else { Status::Stopped });
        }
        let is_current = ["/readiness", "/node/commit"].iter().all(|path| self.probe(node, path).status == 200);
        let status = self.probe(node, "/node/status");
        Ok(match status.json() {
            json if json["role"] == "removed" => Status::Removed,
            json if is_current && status.status == 200 => Status::Current(self.survey(node, &json)),
            _ => Status::Behind,
        })
    }

    fn payloads(&self, node: NodeId) -> BTreeSet<u64> {
        self.machine(node).payloads()
    }

    fn damage(&self, node: NodeId, payload: Option<u64>) -> Checked {
        self.flip_bits(&self.machine(node), payload);
        Ok(())
    }

    fn give_archive(&self, node: NodeId) {
        let machine = self.machine(node);
        let folder = machine.folder.join("node/archive");
        std::fs::create_dir_all(&folder).unwrap();
        let folder = folder.to_str().unwrap();
        let settings = toml::toml! {
            archive = folder
            unarchived_mib = 0
        };
        // Its start lists the peers again.
        machine.configure(settings, std::iter::empty());
    }

    async fn deletion(&self) -> Checked<Deletion> {
        self.read_deletion()
    }

    async fn propose(&self, member: Actor, actions: &[Action]) -> Checked<Result<u64, Refusal>> {
        let file = self.write_proposal(actions)?;
        let submitted = self.govern(member, &["proposal", "submit", &file]);
        Ok(submitted.map(|submitted| submitted["proposal"].as_u64().unwrap()))
    }

    async fn accept(&self, member: Actor, proposal: u64) -> Checked<Ballot> {
        let id = proposal.to_string();
        Ok(match self.govern(member, &["ballot", "submit", &id, "accept"]) {
            Ok(voted) if voted["status"] == "Open" => Ballot::Counted,
            Ok(voted) if voted["status"] == "Accepted" => Ballot::Accepted,
            Ok(_) => Ballot::Failed(self.run(&["proposal", "show", &id])?),
            Err(refusal) => Ballot::Refused(refusal),
        })
    }

    async fn withdraw(&self, proposer: Actor, proposal: u64) -> Checked {
        self.run(&["proposal", "withdraw", &proposal.to_string(), "--identity", &identity(proposer.key)]).map(drop)
    }

    async fn send(&self, actor: Actor, request: &Request) -> Checked<Response> {
        let response = self.call_adapter(actor, request);
        let status = if is_temporary(&response) { 503 } else { response.status };
        let txid = response.header("synod-txid").map(|txid| txid.parse().unwrap()).unwrap_or_default();
        Ok(Response { status, body: response.text(), txid })
    }

    async fn upload(&self, author: Actor, node: NodeId, record: &Record, id: u64) -> Checked<bool> {
        let path = format!("/node/payloads/{id}");
        let headers = vec![("synod-at-least", record.txid.to_string())];
        let call = Call { method: "PUT", path: &path, headers, body: record.content.as_bytes() };
        let response = self.call(author, node, &call);
        let has_left = ["HolderWithoutNode", "NotAHolder"].contains(&response.error_code().as_str());
        if response.status != 200 && !is_temporary(&response) && !has_left {
            return violated("a valid write succeeds", format!("{} for {record:?}", response.text()));
        }
        Ok(response.status == 200)
    }

    async fn download(&self, reader: Actor, node: NodeId, id: u64) -> Checked<Option<Vec<u8>>> {
        let response = self.get(reader, &format!("/node/payloads/{id}"), Some(node))?;
        Ok((response.status == 200).then_some(response.body))
    }

    async fn is_committed(&self, txid: TxId) -> Checked<bool> {
        Ok(self.get_json(&format!("/node/tx/{txid}"), None)?["status"] == "Committed")
    }

    async fn verify_receipt(&self, author: Actor, record: &Record) -> Checked {
        self.check_receipt(author, record)
    }

    async fn back_up(&self, node: NodeId, last: &Record) -> Checked {
        self.copy_ledger(node, last)
    }

    /// Tests the share key of one holder with the ledger of a running node.
    async fn verify_shares(&self, holders: &[Actor], lost: Option<Actor>) -> Checked {
        let holder = holders[self.below(holders.len())];
        let mut machines = self.listed_machines();
        machines.retain(|(_, machine)| machine.is_running());
        let (node, machine) = &machines[self.below(machines.len())];
        self.get_json("/node/commit", Some(*node))?;
        let shares = self.synod.json(&["share", "show", &share_key(holder), "--ledger", &machine.home()])?;
        if shares["holder"] != holder.id.to_hex() || shares["holders"] != holders.len() {
            return violated("each owner of a node has a share", format!("{holder:?} of {}: {shares}", holders.len()));
        }
        if lost.is_some() && shares["needed"].as_u64().unwrap() >= holders.len() as u64 {
            return violated("members can recover without one organisation", shares.to_string());
        }
        Ok(())
    }

    fn recover(&self, node: NodeId, approvals: &[Approval], holders: &[Actor]) -> Checked<Result<(), String>> {
        self.continue_ledger(node, approvals, holders)
    }
}
