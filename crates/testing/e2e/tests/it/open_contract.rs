//! `synod contract open`, on a sandbox without options.

use serde_json::{Value, json};
use synod_e2e::{Sandbox, wait_until};

#[test]
fn a_factory_is_opened_only_with_a_choice() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let factory = deploy_factory(&sandbox);
    let run = |verb: &str, arguments: &str| sandbox.shell(&format!("synod contract {verb} {factory} {arguments}"));
    let shown = || run("show", "--json").succeeded().json();

    let refused = run("open", "--yes");
    assert_eq!(refused.status, 1);
    assert!(refused.stderr.contains("hint: add --created public"), "{}", refused.stderr);
    assert_eq!(shown()["source"], "deployment");

    for (verb, choice) in [("open", "public"), ("unprotect", "closed")] {
        run(verb, &format!("--created {choice} --yes")).succeeded();
        let shown = shown();
        assert_eq!((&shown["rules"], &shown["createsPublicContracts"]), (&Value::Null, &json!(choice == "public")));
    }

    let rules = "[functions]\nreceive = ['everyone']\n[created]\nreaders = ['member-2']\n";
    std::fs::write(sandbox.dir.with_file_name("rules.toml"), rules).unwrap();
    run("protect", "--rules rules.toml").succeeded();
    assert!(run("show", "--rules").succeeded().stdout.contains("[created]"));
}

/// Deploys a contract that creates an empty one in each call, and returns its address.
fn deploy_factory(sandbox: &Sandbox) -> String {
    let rpc = |method: &str, params: Value| -> Value {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        sandbox.client(0).post("/app/evm/main", request.to_string()).expect("the node answers").json()
    };
    // A creation on chain 1337, with 200,000 gas. Its signature is of no known key: r and s are 1.
    let transaction = "0xdb808083030d4080808d60048060095f395ff35f5f5ff0820a950101";
    let sent = rpc("eth_sendRawTransaction", json!([transaction]));
    assert!(sent["result"].is_string(), "{sent}");
    wait_until("the contract is deployed", || {
        rpc("eth_getTransactionReceipt", json!([sent["result"]]))["result"]["contractAddress"]
            .as_str()
            .map(str::to_owned)
    })
}
