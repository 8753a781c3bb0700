//! Receipts of single events: with the command, and with the packages in `clients/`, which use the JSON API.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, shell, status, wait_within};
use tempfile::TempDir;

use crate::confidential::quoted;
use crate::gateway::Gateway;

/// Participant 2 pays an account of participant 1 with a protected token. Member 1 is the rival.
#[test]
fn a_payee_proves_its_payment_offline() {
    let workspace = Workspace::new();
    let sandbox = Sandbox::with_arguments(&["--nodes", "1", "--participants", "2"]);
    let (payer_gateway, payer_url) = start_gateway(&sandbox, "participants/participant-2");
    let pay = format!("node {} {} {payer_url}", script("pay.mjs"), quoted(synod_tools::npm()));
    let payment = sandbox.shell(&pay).succeeded().json();
    let hash = payment["hash"].as_str().unwrap();
    let login = payment["login"].as_str().unwrap();

    check_that_others_get_nothing(&sandbox, &workspace, hash, login);
    let mut receipts = vec![sandbox.synod(&["receipt", "event", hash, "--login", login]).succeeded().json()];
    for fetched in workspace.call_packages(&format!("fetch {} {hash} {login}", sandbox.rpc_url)) {
        assert_eq!(fetched[1], "TransactionNotFound", "the payee gets no receipt of the whole transaction");
        receipts.push(fetched[0].clone());
    }
    for fetched in workspace.call_packages(&format!("fetch {payer_url} {hash}")) {
        assert!(fetched[1].is_u64(), "the payer gets the receipt of the whole transaction: {fetched}");
    }
    drop(payer_gateway);
    let stopped = sandbox.stop();
    fs::copy(stopped.dir.join("service.crt"), workspace.0.path().join("service.crt")).unwrap();

    let event = &receipts[0]["event"];
    let payee = payment["payee"].as_str().unwrap().trim_start_matches("0x");
    assert_eq!(event["transaction_hash"], hash);
    assert_eq!(event["address"], payment["token"]);
    assert_eq!(event["topics"][2], format!("0x{payee:0>64}"));
    assert_eq!(event["data"], format!("{:#066x}", 700));

    let mut genuine: Vec<String> = receipts.iter().map(Value::to_string).collect();
    genuine.push(format!("\u{feff}{:#}\n", receipts[0]).replace('\n', "\r\n"));
    workspace.check_accepted(&genuine, event);
    workspace.check_refused(&alterations(&receipts[0], &receipts[1]));
}

/// Neither the rival nor the payee with a wrong request gets a receipt, or causes a write.
fn check_that_others_get_nothing(sandbox: &Sandbox, workspace: &Workspace, hash: &str, login: &str) {
    let (_gateway, rival_url) = start_gateway(sandbox, RIVAL);
    let rival = sandbox.dir.join(RIVAL).display().to_string();
    // Empty blocks and elections write too, so one round without any write is enough.
    wait_within(Duration::from_secs(180), "refused requests leave the ledger unchanged", || {
        let before = status(sandbox)[0].last;
        for options in [&["--identity", &rival][..], &[], &["--login", login, "--log-index", "1"]] {
            let refused = sandbox.synod(&[&["receipt", "event", hash][..], options].concat());
            assert!(refused.status == 1 && refused.stderr.contains("no such restricted event"), "{refused:?}");
        }
        for fetched in workspace.call_packages(&format!("fetch {rival_url} {hash}")) {
            assert_eq!(fetched, json!(["TransactionNotFound", "TransactionNotFound"]));
        }
        (before.is_some() && status(sandbox)[0].last == before).then_some(())
    });
}

/// Copies of `receipt` with one change each. `other` is another genuine receipt of the same event.
fn alterations(receipt: &Value, other: &Value) -> Vec<String> {
    let event = &receipt["event"];
    let text = |pointer: &str| receipt.pointer(pointer).unwrap().as_str().unwrap();
    let number = |field: &str| event[field].as_u64().unwrap();
    let topics = event["topics"].as_array().unwrap();
    let path = event["path"].as_array().unwrap();
    let mut changes = vec![
        ("/txid", other["txid"].clone()),
        ("/receipt", other["receipt"].clone()),
        ("/receipt", json!(text("/receipt")[4..])),
        ("/event/instance", json!("other")),
        ("/event/instance", json!("")),
        ("/event/block_number", json!(number("block_number") + 1)),
        ("/event/block_number", json!(number("block_number").to_string())),
        ("/event/block_number", json!(-1)),
        ("/event/timestamp", json!(number("timestamp") + 1)),
        ("/event/timestamp", json!(1e20)),
        ("/event/topics", json!(topics[..2])),
        ("/event/topics", json!([&topics[0], &topics[2], &topics[1]])),
        ("/event/topics", json!([&topics[..], &topics[..2]].concat())),
        ("/event/path", json!(path[1..])),
        ("/event/path", json!([&path[..], &path[..1]].concat())),
        ("/event/path", json!([])),
    ];
    for pointer in BYTE_FIELDS {
        let digits = &text(pointer)[2..];
        let other_digit = if digits.starts_with('0') { '1' } else { '0' };
        changes.push((pointer, json!(format!("0x{other_digit}{}", &digits[1..]))));
        changes.push((pointer, json!(format!("0x{digits}00"))));
        changes.push((pointer, json!(format!("0X{digits}"))));
    }
    let mut altered = Vec::new();
    let mut alter = |change: &dyn Fn(&mut Value)| {
        let mut copy = receipt.clone();
        change(&mut copy);
        altered.push(copy.to_string());
    };
    for (pointer, value) in changes {
        alter(&|copy| *copy.pointer_mut(pointer).unwrap() = value.clone());
    }
    alter(&|copy| copy["event"]["salt"] = json!(format!("0x{}", text("/event/salt")[2..].to_uppercase())));
    alter(&|copy| copy["amount"] = json!(7_000));
    alter(&|copy| copy["event"]["amount"] = json!(7_000));
    // The bytes stay in their order here. Only the count of the topics tells this event from the genuine one.
    alter(&|copy| {
        copy["event"]["topics"] = json!([&topics[..], &[event["data"].clone()]].concat());
        copy["event"]["data"] = json!("0x");
    });
    altered
}

/// A folder in which both packages are ready to run.
struct Workspace(TempDir);

impl Workspace {
    fn new() -> Self {
        let workspace = Self(tempfile::tempdir().unwrap());
        let tools = quoted(&synod_tools::clients());
        let clients = quoted(&repository().join("clients"));
        let build = format!(
            "{tools}/venv/bin/python -m pip install --quiet --no-index --no-deps --no-compile --target site {tools}/wheels/*.whl
            cp -r {clients}/python/src/synod site
            cp -r {clients}/typescript/src {clients}/typescript/package.json {clients}/typescript/tsconfig.json .
            ln -s {tools}/node_modules node_modules
            node_modules/.bin/tsc --noCheck"
        );
        workspace.shell(&build).succeeded();
        workspace
    }

    /// The command and both packages return `event` for each of these receipts.
    fn check_accepted(&self, receipts: &[String], event: &Value) {
        let files = self.write(receipts);
        for file in &files {
            assert_eq!(&self.verify(file).succeeded().json()["proves"]["event"], event);
        }
        for outcomes in self.call_packages(&format!("verify service.crt {}", files.join(" "))) {
            assert_eq!(outcomes, json!(vec![event; files.len()]));
        }
    }

    /// The command and both packages refuse each of these receipts.
    fn check_refused(&self, receipts: &[String]) {
        let files = self.write(receipts);
        let outcomes = self.call_packages(&format!("verify service.crt {}", files.join(" ")));
        for (index, receipt) in receipts.iter().enumerate() {
            let refused = self.verify(&files[index]);
            assert!(refused.status == 1 && refused.stderr.contains("do not rely on it"), "{refused:?} for {receipt}");
            for outcome in outcomes.iter().map(|outcomes| &outcomes[index]) {
                assert!(outcome == "ReceiptNotValid" || outcome == "OtherClaims", "{outcome} for {receipt}");
            }
        }
    }

    /// Returns the names of the files.
    fn write(&self, receipts: &[String]) -> Vec<String> {
        let files: Vec<String> = (0..receipts.len()).map(|index| format!("receipt-{index}.json")).collect();
        for (file, receipt) in files.iter().zip(receipts) {
            fs::write(self.0.path().join(file), receipt).unwrap();
        }
        files
    }

    fn verify(&self, file: &str) -> Finished {
        self.shell(&format!("synod receipt verify --json --service service.crt {file}"))
    }

    /// The outputs of `package.py` and `package.mjs`.
    fn call_packages(&self, arguments: &str) -> [Value; 2] {
        let python = format!("PYTHONPATH=site python3 {} {arguments}", script("package.py"));
        let typescript = format!("node {} {arguments}", script("package.mjs"));
        [python, typescript].map(|line| self.shell(&line).succeeded().json())
    }

    fn shell(&self, line: &str) -> Finished {
        shell(line, self.0.path(), &[])
    }
}

fn start_gateway(sandbox: &Sandbox, identity: &str) -> (Gateway, String) {
    Gateway::start(sandbox, &["--identity", &sandbox.dir.join(identity).display().to_string()])
}

/// The quoted path of a script of this test.
fn script(name: &str) -> String {
    quoted(&synod_tools::source("event-receipts").join(name))
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

const RIVAL: &str = "members/member-1";

/// The fields of a receipt with hexadecimal digits, as JSON pointers.
const BYTE_FIELDS: [&str; 8] = [
    "/event/transaction_hash",
    "/event/address",
    "/event/topics/0",
    "/event/topics/1",
    "/event/topics/2",
    "/event/data",
    "/event/salt",
    "/event/path/0",
];
