//! Which code nodes run: members decide, nodes check each other, and clients verify it.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use synod_attest::Evidence;
use synod_crypto::statement::SignedStatement;
use synod_crypto::x509::{Validity, platform_certificate};
use synod_crypto::{ActorKey, PlatformKey};
use synod_e2e::{Finished, RunningNode, Sandbox, decide, join_node, join_node_like, status, synod, wait_until};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{Scan, append_record};
use synod_types::{Decode, Encode, Time, View};

/// The output of `synod measure` for a program.
fn code_of(binary: &Path) -> String {
    Finished::from(Command::new(binary).arg("measure").output().expect("it starts")).succeeded().stdout.trim().into()
}

/// The action that approves the code of a program.
fn approval(binary: &Path) -> String {
    let build = "framework = '0.1'\nadapter = 'log'\nadapter_version = '0.1'\nsource_commit = '07'";
    format!("[[action]]\naction = 'approve_code'\nmeasurement = '{}'\n{build}\n", code_of(binary))
}

fn denial(binary: &Path) -> String {
    format!("[[action]]\naction = 'deny_code'\nmeasurement = '{}'\n", code_of(binary))
}

const ALLOW_SOFTWARE: &str =
    "[[action]]\naction = 'set_tee_rule'\nplatform = 'software'\nvalue = { allowed = true }\n\n";

fn file(sandbox: &Sandbox, name: &str, text: &str) -> PathBuf {
    let file = sandbox.dir.join(name);
    fs::write(&file, text).expect("a file can be written");
    file
}

fn vote(sandbox: &Sandbox, actions: &str) {
    decide(&sandbox.dir, &file(sandbox, "actions.toml", actions));
}

/// Why members cannot even propose this.
fn refusal(sandbox: &Sandbox, proposal: &Path) -> String {
    let member = sandbox.dir.join("members/member-1").display().to_string();
    let refused = sandbox.synod(&["proposal", "submit", &proposal.display().to_string(), "--identity", &member]);
    assert_eq!(refused.status, 1, "{}", refused.stdout);
    refused.stderr
}

/// What a member sees before its ballot on a proposal is signed. It rejects the proposal.
fn shown_to_voter(sandbox: &Sandbox, proposal: &Path) -> String {
    let member = sandbox.dir.join("members/member-1").display().to_string();
    let by_member = |arguments: &[&str]| sandbox.synod(&[arguments, &["--identity", &member]].concat()).succeeded();
    let submitted = by_member(&["proposal", "submit", &proposal.display().to_string(), "--json"]).json();
    by_member(&["ballot", "submit", &submitted["proposal"].to_string(), "reject"]).stderr
}

#[test]
fn clients_verify_the_code_of_nodes_against_the_members_rules() {
    let sandbox = Sandbox::start();
    let verify = |more: &[&str]| sandbox.synod(&[&["verify", "node", "--json"], more].concat());
    let code = code_of(synod());

    let all = verify(&[]).succeeded().json();
    assert_eq!((&all["accepted"], &all["has_rules"]), (&3.into(), &false.into()), "{all:#}");
    assert_eq!(all["assurance"], "operator-vouched");
    assert!(all["nodes"].as_array().expect("a list").iter().all(|node| node["code"] == code.as_str()), "{all:#}");
    assert_eq!(verify(&["--assurance", "hardware"]).status, 4);

    vote(&sandbox, &(ALLOW_SOFTWARE.to_owned() + &approval(synod())));
    let approved = verify(&[]).succeeded().json();
    assert_eq!((&approved["accepted"], &approved["has_rules"]), (&3.into(), &true.into()), "{approved:#}");

    // A server that passes connections on to node 1 is not node 2.
    let network = fs::read_to_string(&sandbox.network_file).expect("it can be read");
    let mut network: serde_json::Value = serde_json::from_str(&network).expect("it is JSON");
    network["nodes"][1]["url"] = network["nodes"][0]["url"].clone();
    let relayed = file(&sandbox, "relayed.json", &network.to_string());
    let refused = verify(&["--nodes", &relayed.display().to_string()]);
    let reasons = refused.json()["nodes"][1]["reasons"].to_string();
    assert!(refused.status == 1 && reasons.contains("does not have the key of node 2"), "{reasons}");

    // The user's constitution decides, not that of the nodes.
    let trusted = sandbox.synod(&["constitution", "show"]).succeeded().stdout;
    let trusted_file = file(&sandbox, "trusted.toml", &trusted).display().to_string();
    let outdated = verify(&["--nodes", &relayed.display().to_string(), "--constitution", &trusted_file]);
    assert!(outdated.stderr.contains("synod constitution diff FILE"), "{}", outdated.stderr);
    let distrusted = file(&sandbox, "distrusted.toml", &trusted.replace("\"approved\"", "\"denied\""));
    let denied = verify(&["--constitution", &distrusted.display().to_string()]);
    assert_eq!(denied.status, 1);
    let reasons = denied.json()["nodes"][0]["reasons"].to_string();
    assert!(reasons.contains("the members denied the code"), "{reasons}");
}

/// Others verify the same evidence without the network.
#[test]
fn saved_evidence_shows_what_ran_when_it_was_signed() {
    let sandbox = Sandbox::start();
    let saved = sandbox.dir.join("evidence.json");
    let path = saved.display().to_string();
    let mut fresh = sandbox.synod(&["verify", "node", "--json", "--save", &path]).succeeded().json();
    // This is what running nodes say, and no part of their evidence.
    assert_eq!(fresh.as_object_mut().unwrap().remove("hybrid_keys").unwrap()["protected_from"], 1);
    let verify = |more: &[&str]| sandbox.synod(&[&["verify", "bundle", &path, "--json"], more].concat());
    let reason = |refused: &Finished| refused.json()["nodes"][0]["reasons"][0].to_string();
    let current = verify(&[]).succeeded();
    assert_eq!(current.json(), fresh);
    assert!(!current.stderr.contains("older"), "{}", current.stderr);

    let signed_at = fresh["nodes"][0]["signed_at"].as_u64().expect("software states the time");
    let later = verify(&["--at", &(signed_at + 3 * 86_400).to_string()]).succeeded();
    assert!(later.stderr.contains("the evidence from node 1, 2, 3 is more than a day older"), "{}", later.stderr);
    for (time, why) in [("2001-01-01T00:00:00Z", "was signed at"), ("2099-01-01T00:00:00Z", "certificate has expired")]
    {
        let refused = verify(&["--at", time]);
        assert!(refused.stderr.contains(&format!("as of {}", time.replace('Z', ".000Z"))), "{}", refused.stderr);
        assert!(reason(&refused).contains(why), "{}", reason(&refused));
        assert_eq!((refused.status, &refused.json()["accepted"]), (1, &0.into()), "{time}");
    }

    let genuine = fs::read_to_string(&saved).expect("it can be read");
    let bundle: serde_json::Value = serde_json::from_str(&genuine).expect("it is JSON");
    let write = |text: &str| fs::write(&saved, text).expect("it can be written");

    // An operator issues a certificate for his platform himself, and states an old time.
    let mut forged = bundle.clone();
    let key = fs::read_to_string(sandbox.dir.join("platform.key")).expect("it can be read");
    let key = PlatformKey::from_pem(&key).expect("it is a key");
    for node in forged["nodes"].as_array_mut().expect("a list") {
        node["evidence"] = antedated(node["evidence"].as_str().expect("hexadecimal digits"), &key).into();
    }
    write(&forged.to_string());
    for time in ["2002-01-01T00:00:00Z", "2099-01-01T00:00:00Z"] {
        let refused = verify(&["--at", time]);
        assert!(reason(&refused).contains("no operator vouches for the software"), "{}", reason(&refused));
        assert_eq!((refused.status, &refused.json()["accepted"]), (1, &0.into()), "{time}");
    }

    // The constitution is newer than the evidence: node 1 has the key of node 2.
    let mut renewed = bundle.clone();
    renewed["nodes"][0]["binding"] = bundle["nodes"][1]["binding"].clone();
    write(&renewed.to_string());
    let constitution = bundle["constitution"].as_str().expect("a text");
    let trusted = file(&sandbox, "trusted.toml", constitution).display().to_string();
    let outdated = verify(&["--constitution", &trusted]);
    assert!(outdated.stderr.contains("synod ledger audit DIR --at TXID"), "{}", outdated.stderr);

    let (without_nodes, _) = constitution.split_once("[[node]]").expect("there are nodes");
    write(&serde_json::json!({"constitution": without_nodes, "nodes": []}).to_string());
    let empty = verify(&[]);
    assert_eq!(empty.status, 3, "{}", empty.stderr);
    assert!(empty.stderr.contains("lists no nodes"), "{}", empty.stderr);
    write(&genuine[..genuine.len() / 2]);
    assert_eq!(verify(&["--at", "2026-12-31T12:00:00Z"]).status, 3);
}

/// The same evidence, signed in 2001 with a certificate that is valid from 1990 to 2100, but from an unknown organisation.
fn antedated(evidence: &str, key: &PlatformKey) -> String {
    let bytes: Vec<u8> = (0..evidence.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&evidence[at..at + 2], 16).expect("hexadecimal digits"))
        .collect();
    let mut evidence = Evidence::from_bytes(&bytes).expect("it is evidence");
    let mut statement = SignedStatement::read(&evidence.report, 5).expect("it is a statement").unsigned;
    let validity = Validity { from: Time(631_152_000_000_000), until: Time(4_102_444_800_000_000) };
    let certificate = platform_certificate((&ActorKey::generate(), "member-1"), key.verifying_key(), validity);
    (statement.chain, statement.created_at) = (vec![certificate.der().to_vec()], Time(1_000_000_000_000_000));
    evidence.report = statement.assemble(&key.sign(&statement.to_be_signed()).0);
    evidence.to_bytes().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Another build: the same program with one more byte at its end.
fn build_like(program: &Path, to: PathBuf) -> PathBuf {
    fs::copy(program, &to).expect("a file can be copied");
    let mut end = OpenOptions::new().append(true).open(&to).expect("it can be written");
    end.write_all(b"\n").expect("it can be written");
    to
}

#[test]
fn only_builds_that_members_admit_join() {
    let sandbox = Sandbox::start();
    vote(&sandbox, &(ALLOW_SOFTWARE.to_owned() + &approval(synod())));
    let refused = refusal(&sandbox, &file(&sandbox, "denial.toml", &denial(synod())));
    assert!(refused.contains("node \"node-1\" violates the rules"), "all nodes run it: {refused}");

    let other_build = build_like(synod(), sandbox.dir.join("synod-2"));
    let reseal = |binary: &Path, dir: &Path| {
        let resealed = Command::new(binary).args(["node", "reseal", "--dir"]).arg(dir).output();
        Finished::from(resealed.expect("it starts")).succeeded();
    };
    // An operator upgrades the program beside a node that still runs the old one.
    let copy = Command::new("cp").arg("-r").arg(sandbox.dir.join("node-1")).arg(sandbox.dir.join("upgraded")).status();
    assert!(copy.expect("cp starts").success());
    reseal(&other_build, &sandbox.dir.join("upgraded"));
    let (dir, proposal) = join_node_like(&sandbox, &other_build, "upgraded", 4, "node-4.example.org:7000");
    let refused = refusal(&sandbox, &proposal);
    assert!(refused.contains("it needs the members' approval"), "{refused}");

    vote(&sandbox, &approval(&other_build));
    decide(&sandbox.dir, &proposal);
    let role =
        |wanted: &str| status(&sandbox).into_iter().find(|node| node.id == 4)?.role.filter(|role| role == wanted);
    let mut node = RunningNode::with(&other_build, &dir);
    wait_until("the new build takes part", || role("follower"));
    node.stop();

    // Its operator lets a build read the key that members have denied.
    let denied = build_like(&other_build, sandbox.dir.join("synod-3"));
    vote(&sandbox, &denial(&denied));
    reseal(&denied, &dir);
    let mut node = RunningNode::with(&denied, &dir);
    wait_until("its peers refuse it", || node.said().contains("the members denied the code").then_some(()));
    node.stop();
    reseal(&other_build, &dir);
    let mut node = RunningNode::with(&other_build, &dir);
    wait_until("the new build is accepted again", || role("follower"));

    vote(&sandbox, &denial(&other_build));
    wait_until("the denied build is out", || role("removed"));
    node.stop();
    let (_, proposal) = join_node(&sandbox, 5, "node-5.example.org:7000");
    let shown = shown_to_voter(&sandbox, &proposal);
    let code = format!("code       {}, approved by the members, framework", code_of(synod()));
    for part in [&code, "\"member-1\" vouches for the machine", "; the node follows the members' rules"] {
        assert!(shown.contains(part), "{part} in\n{shown}");
    }
    decide(&sandbox.dir, &proposal);
}

/// A majority of the shares opens the whole ledger.
#[test]
fn members_send_their_shares_only_to_nodes_that_follow_the_rules() {
    let sandbox = Sandbox::start();
    vote(&sandbox, &(ALLOW_SOFTWARE.to_owned() + &approval(synod())));
    sandbox.synod(&["log", "put", "--key", "1", "--message", "in the ledger"]).succeeded();
    let shell = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}"));
    let init = "node init --owner members/member-1.crt --client-address 127.0.0.1:0 --peer-address 127.0.0.1:0";
    let other_build = build_like(synod(), sandbox.dir.join("synod-2"));
    for (program, name) in [(synod(), "rescue"), (other_build.as_path(), "other")] {
        let program = program.display();
        shell(&format!(
            "{program} {init} --dir {name} --name {name} --address {name}.example.org:7000 > {name}.toml &&
             synod recover plan --ledger node-1 --node {name}.toml --out {name}.json"
        ))
        .succeeded();
    }
    shell("synod constitution show > constitution.toml").succeeded();

    let approve = |plan: &str, more: &str| {
        let member = "--identity members/member-1 --share-key members/member-1.share --out 1.json --yes";
        shell(&format!("synod recover approve {plan}.json {member} {more}"))
    };
    let unchecked = approve("rescue", "");
    assert!(unchecked.stderr.contains("nothing shows which nodes"), "{}", unchecked.stderr);
    let operator_unknown = approve("rescue", "--ledger node-2");
    assert_eq!(operator_unknown.status, 1);
    assert!(operator_unknown.stderr.contains("set --constitution"), "{}", operator_unknown.stderr);
    let other = approve("other", "--constitution constitution.toml");
    assert!(other.stderr.contains("neither approved by the members"), "{}", other.stderr);
    assert_eq!(other.status, 1);
    let approved = approve("rescue", "--constitution constitution.toml --ledger node-2").succeeded();
    assert!(approved.stderr.contains("the node follows the members' rules"), "{}", approved.stderr);

    // The second member's key signs elsewhere, as an HSM does.
    shell("synod recover prepare rescue.json --signer members/member-2.crt --out sign.tbs").succeeded();
    shell("openssl dgst -sha256 -sign members/member-2.key -out signature sign.tbs").succeeded();
    let signed = "--prepared sign.json --signature signature --share-key members/member-2.share --out 2.json --yes";
    shell(&format!("synod recover approve rescue.json --constitution constitution.toml {signed}")).succeeded();
    shell("cp -r node-1/ledger copy").succeeded();
    forge_end(&sandbox.dir.join("copy"), View(u64::MAX));
    let finish = |ledger: &str, approvals: &str| {
        shell(&format!("synod recover finish rescue.json --ledger {ledger} --dir rescue {approvals}"))
    };
    let refused = finish("copy", "1.json");
    assert!(refused.stderr.contains("more organisations"), "{}", refused.stderr);
    let refused = finish("node-1", "1.json 2.json");
    assert!(refused.stderr.contains("that no node uses"), "{}", refused.stderr);
    let continued = finish("copy", "1.json 2.json").succeeded().stdout;
    assert!(continued.starts_with("node 4 continues the ledger with transaction "), "{continued}");
    shell("rm -r rescue/ledger").succeeded();
    let again = finish("copy", "1.json 2.json");
    assert!(again.stderr.contains("a new node continues this ledger"), "{}", again.stderr);
}

/// Appends an engine entry of `view` to a copy of a ledger. These entries have no signature.
fn forge_end(ledger: &Path, view: View) {
    let files = fs::read_dir(ledger).expect("it is a directory").map(|file| file.expect("it is readable").path());
    let file = files.filter(|file| file.extension().is_some_and(|name| name == "chunk")).max().expect("it has files");
    let bytes = fs::read(&file).expect("it is readable");
    let last = Scan::new(bytes.clone().into()).expect("it has a header").last().expect("it has records");
    let LogRecord { index, first_seqno, count, .. } = last.expect("it is complete").record;
    let first_seqno = first_seqno.plus(count.into());
    let record = LogRecord {
        index: index.next(),
        view,
        kind: EntryKind::Engine,
        first_seqno,
        count: 0,
        payload: Vec::new().into(),
    };
    let mut forged = bytes;
    append_record(&record, &mut forged);
    fs::write(&file, forged).expect("it is writable");
}

#[test]
fn nodes_missing_in_the_network_file_are_not_called_refused() {
    let sandbox = Sandbox::start();
    let text = fs::read_to_string(&sandbox.network_file).expect("there is a network file");
    let mut network: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
    network["nodes"].as_array_mut().expect("it lists nodes").pop();
    let file = sandbox.dir.join("outdated.json").display().to_string();
    fs::write(&file, network.to_string()).expect("a file can be written");
    let verified = synod_e2e::run(["verify", "node", "--nodes", &file]);
    assert!(verified.stdout.contains("unknown") && !verified.stdout.contains("refused"), "{}", verified.stdout);
    assert!(verified.status == 1 && verified.stderr.contains("add node 3"), "{}", verified.stderr);
}
