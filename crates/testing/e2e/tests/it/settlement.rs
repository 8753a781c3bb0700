//! Access rules as banks use them: the example `settlement`, and the command `synod contract`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, shell, wait_until};

/// A valid rules file for the contract of [`Vault`].
const RULES: &str = r#"# Holders read their own amounts.
readers = ["member-2"]

[functions]
"lockedOf(address holder)" = ["holder"]
"#;

/// The example asserts each step itself. The table at its end also shows that all steps have run.
#[test]
fn the_example_hides_a_trade_from_a_rival() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let told = shell("./run", &root.join("examples/settlement"), &[]).succeeded().stdout;
    let (_, table) = told.split_once("== What each organisation sees\n").unwrap_or_else(|| panic!("no table: {told}"));
    assert!(table.contains("991250"), "{told}");
    let guide = fs::read_to_string(root.join("docs/src/develop/settlement.md")).unwrap();
    assert!(guide.contains(table), "the guide does not show this table:\n{table}");

    // In the same test, because both runs install into one folder.
    let tested = shell("./run test", &root.join("examples/settlement"), &[]).succeeded().stdout;
    assert!(tested.contains("an auditor's right ends at its date"), "{tested}");
}

#[test]
fn the_command_sets_rules_and_refuses_faults() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let vault = Vault::deploy(&sandbox);
    protects_from_a_windows_file(&vault);
    refuses_each_fault_with_its_line(&vault);
    adds_to_the_rules_and_reads_them_back(&vault);
    allows_the_account_in_a_parameter(&vault);
    compares_events_with_the_abi(&vault);
    obeys_only_the_manager(&vault);
}

#[test]
fn the_command_fails_under_the_transparent_policy() {
    let sandbox = Sandbox::with_arguments(&["--policy", "transparent", "--nodes", "1"]);
    let vault = Vault::deploy(&sandbox);
    assert_failed(&vault.command("protect", "--reader member-2"), "the policy is transparent");
    assert_eq!(vault.protection()["rules"], Value::Null);
}

#[test]
fn rules_hold_with_cosignatures_and_after_a_restart() {
    let sandbox = Sandbox::with_arguments(&["--cosigned", "--signed-requests=false", "--nodes", "4"]);
    let vault = Vault::deploy(&sandbox);
    vault.write("rules.toml", RULES);
    vault.command("protect", "--rules rules.toml --replace").succeeded();
    wait_until("the first node has the rules", || vault.is_refused(LOCKED_OF).then_some(()));
    let before = vault.protection();
    let address = vault.address;

    let sandbox = sandbox.stop().resume();
    let vault = Vault { sandbox: &sandbox, address };
    wait_until("the first node has the rules again", || vault.is_refused(LOCKED_OF).then_some(()));
    assert_eq!(vault.protection(), before);
    vault.command("unprotect", "--yes").succeeded();
    wait_until("the first node has removed the rules", || (!vault.is_refused(LOCKED_OF)).then_some(()));
}

fn protects_from_a_windows_file(vault: &Vault<'_>) {
    vault.write("rules.toml", &format!("\u{feff}{}", RULES.replace('\n', "\r\n")));
    let preview = vault.command("protect", "--rules rules.toml --dry-run").succeeded().stdout;
    assert!(preview.contains("would have these rules"), "{preview}");
    assert_eq!(vault.protection()["source"], "deployment");
    assert_failed(&vault.command("protect", ""), "follows no standard");

    vault.command("protect", "--rules rules.toml").succeeded();
    assert!(!vault.is_refused(LOCKED_OF), "the managing organisation stays a reader");
    vault.command("protect", "--rules rules.toml --replace").succeeded();
    assert!(vault.is_refused(LOCKED_OF));
    let shown = vault.command("show", &as_member(3)).succeeded().stdout;
    for line in
        ["manager    participant-1\n", "  member-2\n", "  lockedOf(address holder): holder\n", "A rival sees:\n"]
    {
        assert!(shown.contains(line), "{line:?} is not in {shown}");
    }
}

fn refuses_each_fault_with_its_line(vault: &Vault<'_>) {
    let before = vault.protection();
    for (right, wrong, message) in [
        ("lockedOf", "lokedOf", "line 5: lokedOf(address holder): the contract's code has no such function"),
        ("[\"holder\"]", "[\"owner\"]", "line 5: lockedOf(address holder): no parameter is named \"owner\""),
        ("address holder", "uint256 holder", "line 5: lockedOf(uint256 holder): "),
        ("member-2", "member-9", "line 2: \"member-9\" is neither an address nor an actor"),
    ] {
        vault.write("faulty.toml", &RULES.replace(right, wrong).replace('\n', "\r\n"));
        assert_failed(&vault.command("protect", "--rules faulty.toml"), &format!("faulty.toml, {message}"));
        assert_eq!(vault.protection(), before, "{wrong}");
    }
}

fn adds_to_the_rules_and_reads_them_back(vault: &Vault<'_>) {
    assert!(vault.is_refused(LOCK));
    vault.command("protect", "--open 'lock(uint256)' --reader member-3").succeeded();
    assert!(!vault.is_refused(LOCK));
    let added = vault.protection();
    let functions = json!({"lock(uint256)": ["everyone"], "lockedOf(address holder)": ["holder"]});
    assert_eq!(added["rules"]["functions"], functions);
    assert_eq!(added["rules"]["readers"].as_array().unwrap().len(), 2);

    // A file that lacks a right in force could mean either.
    assert_failed(&vault.command("protect", "--rules rules.toml"), "that the file lacks");
    vault.command("protect", "--rules rules.toml --add").succeeded();
    assert_eq!(vault.protection(), added);

    vault.write("printed.toml", &vault.command("show", "--rules").succeeded().stdout);
    vault.command("unprotect", "--yes").succeeded();
    assert!(!vault.is_refused(LOCKED_OF));
    vault.command("protect", "--rules printed.toml --replace").succeeded();
    assert_eq!(vault.protection(), added);
}

fn allows_the_account_in_a_parameter(vault: &Vault<'_>) {
    let before = vault.protection();
    vault.command("protect", "--replace --reader member-2 --allow 'lockedOf(address holder)=holder'").succeeded();
    assert_eq!(vault.protection()["rules"]["functions"], json!({"lockedOf(address holder)": ["holder"]}));
    assert!(vault.is_refused(LOCKED_OF));

    vault.command("protect", "--add --open 'lock(uint256)' --reader member-3").succeeded();
    assert_eq!(vault.protection(), before);
}

/// Both forms of the event have two topics, so only the ABI can show the mistake.
fn compares_events_with_the_abi(vault: &Vault<'_>) {
    let inputs = json!([
        {"name": "payer", "type": "address", "indexed": true},
        {"name": "payee", "type": "address", "indexed": false},
    ]);
    vault.write("Vault.json", &json!({"abi": [{"type": "event", "name": "Paid", "inputs": inputs}]}).to_string());
    vault.write("events.toml", &format!("{RULES}[events]\n'Paid(address payer, address indexed payee)' = ['payee']"));
    let has_finding = |options: &str| {
        let arguments = format!("--rules events.toml --add --allow-missing --dry-run --json {options}");
        let finished = vault.command("protect", &arguments);
        let result: Value = serde_json::from_str(&finished.stdout).unwrap();
        let has_finding = result["check"]["findings"][0]["kind"] == "indexed";
        assert_eq!(finished.status, i32::from(has_finding), "{finished:?}");
        has_finding
    };
    assert!(!has_finding(""));
    assert!(has_finding("--abi Vault.json"));

    let before = vault.protection();
    assert_failed(&vault.command("protect", "--reader member-2 --abi events.toml"), "events.toml contains no ABI");
    assert_eq!(vault.protection(), before);
}

fn obeys_only_the_manager(vault: &Vault<'_>) {
    let before = vault.protection();
    // A reader is not a manager.
    let reader = as_member(2);
    for (verb, arguments) in [("protect", "--reader member-2"), ("unprotect", "--yes"), ("hand-over", "member-2 --yes")]
    {
        let refused = vault.command(verb, &format!("{arguments} {reader}"));
        assert_failed(&refused, "only the contract's manager, participant-1, or a vote");
    }
    let dry_run = vault.command("protect", &format!("--reader member-2 --dry-run {reader}"));
    assert!(dry_run.status == 1 && dry_run.stdout.contains("would have these rules"), "{dry_run:?}");
    assert!(dry_run.stderr.contains("only the contract's manager, participant-1, or a vote"), "{dry_run:?}");
    // Without a terminal, even the manager must confirm on the command line.
    for (verb, arguments) in [("unprotect", ""), ("hand-over", "member-2"), ("renounce", "--json")] {
        assert_failed(&vault.command(verb, arguments), "add --yes");
    }
    assert_eq!(vault.protection(), before);

    vault.command("hand-over", "member-2 --yes").succeeded();
    assert_failed(&vault.command("unprotect", "--yes"), "only the contract's manager, member-2, or a vote");
    vault.command("renounce", &format!("--yes {reader}")).succeeded();
    assert_failed(&vault.command("unprotect", &format!("--yes {reader}")), "has no manager");
    let after = vault.protection();
    assert_eq!(after["manager"], "none");
    assert_eq!(after["rules"], before["rules"]);
}

/// The selectors of `lockedOf(address)` and `lock(uint256)`.
const LOCKED_OF: &str = "a5f1e282";
const LOCK: &str = "dd467064";

/// A contract whose code compares both selectors and stops. The sandbox's participant has deployed it, and so manages it.
struct Vault<'a> {
    sandbox: &'a Sandbox,
    address: String,
}

impl<'a> Vault<'a> {
    fn deploy(sandbox: &'a Sandbox) -> Self {
        // The constructor returns the 14 bytes that follow it.
        let code = format!("600e8060095f395ff35f63{LOCKED_OF}1463{LOCK}1400");
        // A creation on chain 1337, with 200,000 gas. Its signature is of no known key: r and s are 1.
        let transaction = format!("0xe5808083030d40808097{code}820a950101");
        let sent = rpc(sandbox, "eth_sendRawTransaction", json!([transaction]));
        assert!(sent["result"].is_string(), "{sent}");
        let address = wait_until("the contract is deployed", || {
            let receipt = rpc(sandbox, "eth_getTransactionReceipt", json!([sent["result"]]));
            receipt["result"]["contractAddress"].as_str().map(str::to_owned)
        });
        Self { sandbox, address }
    }

    /// Runs `synod contract` for this contract.
    fn command(&self, verb: &str, arguments: &str) -> Finished {
        self.sandbox.shell(&format!("synod contract {verb} {} {arguments}", self.address))
    }

    fn protection(&self) -> Value {
        self.command("show", "--json").succeeded().json()
    }

    /// Writes a file into the directory in which commands run.
    fn write(&self, name: &str, text: &str) {
        fs::write(self.sandbox.dir.with_file_name(name), text).unwrap();
    }

    /// Whether a call by the participant, which is not a reader, is refused.
    fn is_refused(&self, selector: &str) -> bool {
        let call = json!({"to": self.address, "data": format!("0x{selector}{}", "00".repeat(32))});
        let answer = rpc(self.sandbox, "eth_call", json!([call, "latest"]));
        if answer["result"] == "0x" {
            return false;
        }
        assert!(answer["error"]["message"].as_str().unwrap().contains("access rules: "), "{answer}");
        true
    }
}

fn rpc(sandbox: &Sandbox, method: &str, params: Value) -> Value {
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    sandbox.client(0).post("/app/evm/main", request.to_string()).expect("the node answers").json()
}

fn as_member(number: u32) -> String {
    format!("--identity \"$SYNOD_DIR/members/member-{number}\"")
}

#[track_caller]
fn assert_failed(finished: &Finished, message: &str) {
    assert_eq!((finished.status, finished.stdout.as_str()), (1, ""), "{}", finished.stderr);
    assert!(finished.stderr.contains(message) && finished.stderr.contains("hint: "), "{}", finished.stderr);
}
