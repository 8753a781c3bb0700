//! A network that was founded with the log alone gets all other adapters by vote, while its nodes run.

use std::fs;

use synod_e2e::{Finished, Sandbox, shell, wait_until};

/// Co-signatures make each voter execute the new adapters too.
const CONSTITUTION: &str = r#"
[network]
name = "later"

[settings]
cosigning = true

[[member]]
name = "north"
certificate_file = "north.crt"

[[adapter]]
name = "log"
settings = ""
"#;

fn run(sandbox: &Sandbox, line: &str) -> Finished {
    sandbox.shell(&format!("cd $SYNOD_DIR && {line}"))
}

fn propose(sandbox: &Sandbox, adapters: &[(&str, &str)]) -> Finished {
    let action = |(name, settings): &(&str, &str)| {
        format!("[[action]]\naction = 'set_adapter'\nname = '{name}'\nsettings = '{settings}'\n")
    };
    fs::write(sandbox.dir.join("add.toml"), adapters.iter().map(action).collect::<String>()).unwrap();
    run(sandbox, "synod proposal submit add.toml")
}

/// Checks that each node answers for Ethereum.
fn check_ethereum(sandbox: &Sandbox) {
    for node in 0..sandbox.nodes.len() {
        wait_until("the node serves the chain", || {
            let request = r#"{"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}"#;
            let response = sandbox.client(node).post("/app/evm/main", request).ok()?;
            (response.json()["result"] == "0x539").then_some(())
        });
    }
}

#[test]
fn added_adapters_serve_at_once_and_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    shell("synod identity new --name north --out north", folder.path(), &[]).succeeded();
    let [file, north] = ["constitution.toml", "north"].map(|name| folder.path().join(name).display().to_string());
    fs::write(&file, CONSTITUTION).unwrap();
    let sandbox = Sandbox::with_arguments(&["--constitution", &file, "--identity", &north, "--nodes", "4"]);

    assert_eq!(sandbox.rpc_url, "");
    for (name, settings, reason) in [("evn", "", "no adapter \"evn\""), ("corda", "[", "refuses the settings")] {
        let refused = propose(&sandbox, &[(name, settings)]);
        assert!(refused.status != 0 && refused.stderr.contains(reason), "{refused:?}");
    }
    let adapters = [
        ("evm", r#"{"instances": [{"name": "main", "chain_id": 1337}]}"#),
        ("payloads", r#"{"quota_mib": 16}"#),
        ("sawtooth", r#"{"families": {}}"#),
        ("corda", r#"{"notaries": []}"#),
        ("bitcoin", ""),
    ];
    propose(&sandbox, &adapters).succeeded();
    let shown = run(&sandbox, "synod proposal show 1").succeeded().stdout;
    assert!(shown.contains("approve_code") && shown.contains("cannot be removed"), "{shown}");
    run(&sandbox, "synod ballot submit 1 accept").succeeded();

    check_ethereum(&sandbox);
    run(&sandbox, "synod bench erc20 --transactions 20").succeeded();
    let stored = run(&sandbox, "printf invoice > file && synod payload put file --holder north --json").succeeded();
    let id = &stored.json()["id"];
    let name = format!("ledger/payloads/{id}.sealed");
    wait_until("the new companions have copied the payload", || {
        sandbox.nodes.iter().all(|node| node.dir.join(&name).exists()).then_some(())
    });

    let sandbox = sandbox.stop().resume();
    assert!(sandbox.rpc_url.starts_with("http://127.0.0.1:"), "{:?}", sandbox.rpc_url);
    check_ethereum(&sandbox);
    assert_eq!(run(&sandbox, &format!("synod payload get {id}")).succeeded().stdout, "invoice");
    let stopped = sandbox.stop();
    shell("synod ledger replay node-1", &stopped.dir, &[]).succeeded();
}
