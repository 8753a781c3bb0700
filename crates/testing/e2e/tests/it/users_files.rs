//! Commands read files as people save them, overwrite none, and print no control sequences to a terminal.

use std::fs;

use synod_e2e::Sandbox;

fn run(sandbox: &Sandbox, script: &str) -> String {
    sandbox.shell(&format!("exec 2>&1\ncd \"$SYNOD_DIR\"\n{script}")).succeeded().stdout
}

#[test]
fn files_from_windows_give_the_same_result() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    run(
        &sandbox,
        r#"synod identity new --name Guest --out guest
synod constitution show --adapter evm | sed 's/"cap_gas": true/"cap_gas": false/' > evm.json
printf '[[action]]\naction = "add_participant"\nname = "Guest"\ncertificate_file = "guest.crt"\n' > proposal.toml
printf '[[action]]\naction = "set_adapter"\nname = "evm"\nsettings_file = "evm.json"\n' >> proposal.toml
synod constitution show > constitution.toml
synod receipt get "$(synod log put --key 1 --message x)" > receipt.txt"#,
    );
    let results = r#"synod proposal submit proposal.toml --dry-run --identity members/member-1
synod constitution diff constitution.toml
synod receipt verify receipt.txt --service service.crt --key 1 --message x
synod share show members/member-1.share --ledger node-1"#;
    let clean = run(&sandbox, results);
    let names = "guest.crt evm.json proposal.toml constitution.toml receipt.txt service.crt network.json node-1/node.toml \
                 platform.key platform.crt members/member-1.crt members/member-1.key members/member-1.share";
    for path in names.split_whitespace().map(|name| sandbox.dir.join(name)) {
        let text = format!("\u{feff}{}", fs::read_to_string(&path).unwrap().replace('\n', "\r\n"));
        fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    }
    let sandbox = sandbox.stop().resume();
    assert_eq!(run(&sandbox, results), clean);
}

#[test]
fn outputs_replace_only_older_ones() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    let (first, second) = (sandbox.put(1, "first"), sandbox.put(2, "second"));
    let key = fs::read(sandbox.dir.join("members/member-2.key")).unwrap();
    for (number, command) in [
        format!("receipt get {second} --out"),
        "node service --out".into(),
        "verify node --save".into(),
        "ledger audit node-1 --key auditor/admin.key --html".into(),
    ]
    .iter()
    .enumerate()
    {
        run(&sandbox, &format!("synod {command} out-{number}; synod {command} out-{number}"));
        let refused = sandbox.shell(&format!("cd $SYNOD_DIR; synod {command} members/member-2.key"));
        assert!(refused.status != 0 && refused.stderr.contains("already exists"), "{command}: {}", refused.stderr);
    }
    assert_eq!(fs::read(sandbox.dir.join("members/member-2.key")).unwrap(), key);
    run(
        &sandbox,
        &format!(
            "synod receipt get {first} --out r; synod receipt get {second} --out r; synod receipt get {first} --out r"
        ),
    );

    let stopped = sandbox.stop();
    fs::remove_file(stopped.dir.join("network.json")).unwrap();
    let refused =
        synod_e2e::run(["sandbox".as_ref(), "--exec=true".as_ref(), "--dir".as_ref(), stopped.dir.as_os_str()]);
    assert!(refused.stderr.contains("restore network.json"), "{}", refused.stderr);
    assert_eq!(fs::read(stopped.dir.join("members/member-2.key")).unwrap(), key);
}

#[test]
fn messages_control_no_terminal() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    let message = "\u{1b}]0;title\u{7}\u{9b}2J\r";
    sandbox.put(1, message);
    assert_eq!(run(&sandbox, "synod log get --key 1"), format!("{message}\n"), "a pipe gets the bytes");
    let shown = run(&sandbox, "script -qec 'synod log get --key 1; synod log get --key 1 --json' /dev/null");
    assert!(shown.contains(r"\u{1b}]0;title\u{7}\u{9b}2J\u{d}") && !shown.contains(['\u{1b}', '\u{9b}']), "{shown:?}");
}
