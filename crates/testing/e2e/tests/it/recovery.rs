//! Organisations lose all nodes of a network, and continue it from a copy.

use std::path::Path;
use std::process::Command;

use synod_e2e::{Finished, RunningNode, Sandbox, free_ports, synod, wait_until};

/// The script checks most of it itself.
#[test]
fn the_recovery_example_continues_the_ledger() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/recovery/story.sh");
    let [client, peer] = free_ports().map(|port| port.to_string());
    let path = std::env::var("PATH").expect("there is a path");
    let bin = synod().parent().expect("a program is in a directory").display().to_string();
    let output = Command::new("bash")
        .arg(script)
        .envs([("RECOVERY_CLIENT_PORT", client), ("RECOVERY_PEER_PORT", peer), ("PATH", format!("{bin}:{path}"))])
        .output();
    let story: Finished = output.expect("bash runs").into();
    assert_eq!(story.status, 0, "{}\n{}", story.stdout, story.stderr);
    for line in ["node 4 continues the ledger with transaction 1", "the price is 42", "approved by \"member-"] {
        assert!(story.stdout.contains(line), "{line} in\n{}", story.stdout);
    }
}

/// Members replace the key of the second one. The first one then plans and approves a recovery.
const REPLACE_AND_PLAN: &str = r#"set -e; cd "$SYNOD_DIR"
synod identity new --ca --name successor --out successor
printf '[[action]]\naction = "replace_member"\nid = "member-2"\ncertificate_file = "successor.crt"\n' > replace.toml
id=$(synod proposal submit replace.toml --identity members/member-2 --json | jq .proposal)
synod constitution show > earlier.toml
for n in 1 3; do synod ballot submit $id accept --identity members/member-$n; done
synod constitution show > in-force.toml
synod backup copy --node node-1
synod node vouch --dir rescue --issuer members/member-1
synod node init --dir rescue --name rescue --owner members/member-1.crt --address rescue.test:7000 \
    --client-address 127.0.0.1:0 --peer-address 127.0.0.1:0 > rescue.toml
synod recover plan --ledger copy --node rescue.toml --out plan.json
synod recover approve plan.json --ledger copy --identity members/member-1 --share-key members/member-1.share --out 1.json --yes"#;

#[test]
fn approvals_of_retired_keys_are_refused_by_name() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    sandbox.shell(REPLACE_AND_PLAN).succeeded();
    let recover = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && synod recover {line} --ledger copy"));
    let approve = |options: &str| recover(&format!("approve plan.json --yes {options}"));

    let refused = approve("--identity members/member-2 --constitution in-force.toml --out old.json");
    assert!(refused.status == 1 && refused.stderr.contains("is retired"), "{refused:?}");
    let unchecked = approve("--identity members/member-2 --out old.json").succeeded();
    assert!(unchecked.stderr.contains("your key   not checked"), "{unchecked:?}");
    let refused = recover("finish plan.json --dir rescue 1.json old.json");
    assert!(refused.status == 1 && refused.stderr.contains("error: old.json: "), "{refused:?}");

    // An outdated constitution must not prevent a recovery.
    let warned = approve("--identity successor --constitution earlier.toml --out new.json").succeeded();
    assert!(warned.stderr.contains("does not list your key"), "{warned:?}");
    recover("finish plan.json --dir rescue 1.json new.json").succeeded();
}

/// All members must approve code. A plan then approves the code of its node, and the first member signs it.
const PLAN_WITH_CHANGES: &str = r#"set -e; cd "$SYNOD_DIR"
printf '[[action]]\naction = "set_policy"\nkind = "approve_code"\nvalue = "unanimous"\n' > policy.toml
id=$(synod proposal submit policy.toml --identity members/member-1 --json | jq .proposal)
for n in 1 2; do synod ballot submit $id accept --identity members/member-$n; done
synod constitution show > saved.toml
synod backup copy --node node-1
synod node vouch --dir rescue --issuer members/member-1
synod node init --dir rescue --name rescue --owner members/member-1.crt --address $address \
    --client-address $address --peer-address $peer > rescue.toml
printf '%s\n' '[[action]]' 'action = "approve_code"' "measurement = '$(synod measure)'" 'framework = "2"' 'adapter = "log"' \
    'adapter_version = "2"' 'source_commit = "00"' > code.toml
synod recover plan --ledger copy --node rescue.toml --changes code.toml --out plan.json
synod recover approve plan.json --ledger copy --constitution saved.toml --accept-changes \
    --identity members/member-1 --share-key members/member-1.share --out 1.json --yes"#;

#[test]
fn changes_in_a_plan_are_shown_counted_and_audited() {
    let sandbox = Sandbox::with_arguments(&["--nodes=1"]);
    let [client, peer] = free_ports();
    sandbox.shell(&format!("address=127.0.0.1:{client} peer=127.0.0.1:{peer}; {PLAN_WITH_CHANGES}")).succeeded();
    let synod = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && synod {line}"));
    let refused = |line: &str, text: &str| {
        let refused = synod(line);
        assert!(refused.status == 1 && refused.stderr.contains(text), "{refused:?}");
    };
    refused(
        "recover plan --ledger copy --node rescue.toml --changes policy.toml --out no.json",
        "cannot be part of a recovery",
    );
    for member in [2, 3] {
        let approve = format!(
            "recover approve plan.json --yes --constitution saved.toml --identity members/member-{member} --out {member}.json"
        );
        refused(&approve, "changes    approve code");
        refused(&approve, "policy     unanimous");
        synod(&format!("{approve} --accept-changes")).succeeded();
    }
    let finish = "recover finish plan.json --ledger copy --dir rescue 1.json 2.json";
    refused(finish, "the policy for its action approve_code");
    synod(&format!("{finish} 3.json")).succeeded();
    let _rescue = RunningNode::start(&sandbox.dir.join("rescue"));
    let export = || (synod("node auditor-key --dir rescue --out auditor.key").status == 0).then_some(());
    wait_until("the recovered node exports the auditor's keys", export);
    let audit = synod("ledger audit rescue --key auditor.key").succeeded().stdout;
    assert!(audit.contains("the recovery changes the rules: approve code"), "{audit}");
}
