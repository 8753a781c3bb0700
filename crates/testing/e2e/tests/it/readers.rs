//! Reader sets on a running network: messages, their receipts, and logins.

use synod_e2e::Sandbox;

#[test]
fn private_messages_and_receipts_reach_only_readers() {
    let sandbox = Sandbox::start();
    let as_member = |number: u8, command: &str| {
        sandbox.shell(&format!(r#"synod {command} --identity "$SYNOD_DIR/members/member-{number}""#))
    };
    let get = |member| as_member(member, "log get --key 7 --author member-1");
    let absent = get(3);
    let group = as_member(1, "log group banks member-2 member-1 --json").succeeded().json();
    let txid = as_member(1, "log put --key 7 --message secret --group banks").succeeded().stdout;
    assert_eq!(get(2).succeeded().stdout, "secret\n");
    let hidden = get(3);
    assert_eq!((hidden.status, hidden.stderr.lines().last()), (1, absent.stderr.lines().last()));

    let receipt = format!(r#"receipt get {} --out "$SYNOD_DIR/receipt""#, txid.trim());
    let refused = as_member(3, &receipt).stderr;
    assert!(refused.contains("only the actor that has sent"), "{refused}");
    as_member(1, &receipt).succeeded();
    let verify = r#"synod receipt verify "$SYNOD_DIR/receipt" --key 7 --message secret --author"#;
    sandbox.shell(&format!("{verify} {}", group["actors"][1])).succeeded();
    assert_eq!(sandbox.shell(&format!("{verify} {}", group["actors"][0])).status, 1);

    as_member(1, "log group banks member-3").succeeded();
    assert_eq!([get(2).status, get(3).status], [1, 0]);

    let txid = as_member(1, "log put --key 7 --message published --reader everyone").succeeded().stdout;
    assert_eq!(get(2).succeeded().stdout, "published\n");
    as_member(2, &format!("receipt get {}", txid.trim())).succeeded();
    as_member(1, "log put --key 7 --message own").succeeded();
    as_member(2, "log put --key 7 --message forged").succeeded();
    assert_eq!(as_member(1, "log get --key 7").succeeded().stdout, "own\n");
    assert_eq!([get(2).status, get(3).status], [1, 1]);
}

#[test]
fn benchmarks_run_on_a_confidential_network() {
    let sandbox = Sandbox::start();
    for workload in ["erc20", "call", "history"] {
        sandbox.synod(&["bench", workload, "--transactions", "100"]).succeeded();
    }
}

#[test]
fn members_are_warned_before_they_add_readers() {
    let sandbox = Sandbox::start();
    let mut settings = sandbox.synod(&["constitution", "show", "--adapter", "evm"]).succeeded().json();
    settings["policy"] = "transparent".into();
    settings["auditors"] = sandbox.synod(&["log", "group", "a", "member-2", "--json"]).json()["actors"].take();
    let proposal = format!("[[action]]\naction = 'set_adapter'\nname = 'evm'\nsettings = '{settings}'\n");
    std::fs::write(sandbox.dir.join("proposal.toml"), proposal).expect("a file can be written");
    let submit = r#"cd "$SYNOD_DIR" && synod proposal submit proposal.toml --dry-run --identity members/member-1"#;
    let shown = sandbox.shell(submit).succeeded().stdout;
    for warning in ["every actor can then read all data", "\"member-2\" can then read all data"] {
        assert!(shown.contains(warning), "{shown}");
    }
}
