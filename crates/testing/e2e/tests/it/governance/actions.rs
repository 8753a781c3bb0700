//! Each kind of action, submitted as a file.

use std::fs;

use synod_e2e::join_node;

use super::world::World;

/// The actions that set, change and revert an entry, and the constitution's text after the first two.
struct Row {
    actions: [String; 3],
    shown: [&'static str; 2],
}

fn row(actions: [&str; 3], shown: [&'static str; 2]) -> Row {
    Row { actions: actions.map(str::to_owned), shown }
}

/// Each column is one proposal.
#[test]
fn each_kind_of_action_can_be_applied_and_reverted() {
    let world = World::with_nodes(3);
    for name in ["Delta", "Papa", "Papa, renewed", "Eve"] {
        let out = world.path(name);
        world.sandbox.synod(&["identity", "new", "--name", name, "--out", out.to_str().unwrap()]).succeeded();
    }
    let eve = world.sandbox.synod(&["identity", "show", world.path("Eve").to_str().unwrap(), "--json"]);
    let eve = eve.succeeded().json()["certificates"][0]["id"].as_str().unwrap().to_owned();
    let (_, joining) = join_node(&world.sandbox, 4, "the-new-node.example.org:7000");
    let joining = fs::read_to_string(joining).unwrap();
    let add_node = joining.split_once("[[action]]").unwrap().1.trim_start().to_owned();

    // The rules below must not refuse the nodes that run.
    let code = world.sandbox.synod(&["measure"]).succeeded().stdout;
    world.decide(&format!(
        "[[action]]\naction = 'set_tee_rule'\nplatform = 'software'\nvalue = {{ allowed = true }}\n\n\
         [[action]]\naction = 'approve_code'\nmeasurement = '{}'\n{}\n",
        code.trim(),
        BUILD.replace("1.2", "1.1")
    ));
    // The rows end by removing these settings, which a new network has.
    world.decide("[[action]]\naction = 'set_proposal_expiry'\n\n[[action]]\naction = 'set_state_quota'\n");
    let at_first = world.constitution();
    let rows = rows(&add_node, &eve);
    for column in 0..3 {
        let actions: Vec<_> =
            rows.iter().map(|row| row.actions[column].as_str()).filter(|action| !action.is_empty()).collect();
        let file: String = actions.iter().map(|action| format!("[[action]]\n{action}\n\n")).collect();
        let path = world.write("proposal.toml", &file);
        let dry = ["proposal", "submit", path.to_str().unwrap(), "--dry-run", "--json"];
        let changes = world.run(&world.member(1), &dry).succeeded().json();
        assert_eq!(changes["changes"].as_array().unwrap().len(), actions.len(), "{changes:#}\n{file}");
        world.decide(&file);
        let constitution = world.constitution();
        for row in rows.iter().filter(|row| !row.actions[column].is_empty()) {
            let action = &row.actions[column];
            match row.shown.get(column) {
                Some(shown) => assert!(constitution.contains(shown), "{action}\n{shown}\n{constitution}"),
                None => assert!(row.shown.iter().all(|shown| !constitution.contains(shown)), "{action}"),
            }
        }
    }
    assert_eq!(world.constitution(), at_first, "all is taken back");
}

#[test]
fn each_kind_of_action_has_a_row_or_its_own_test() {
    let rows = rows("action = 'add_node'", "").into_iter().chain(cloud_rows());
    let actions: String = rows.flat_map(|row| row.actions).collect();
    let world = World::with_nodes(1);
    let unknown = world.write("proposal.toml", "[[action]]\naction = 'fly'");
    let refusal = world.run(&world.member(1), &["proposal", "submit", unknown.to_str().unwrap()]).stderr;
    let (_, kinds) = refusal.split_once("expected one of `").expect("the refusal lists all actions");
    for name in kinds.split("`, `").filter_map(|rest| rest.split('`').next()) {
        assert_ne!(actions.contains(&format!("action = '{name}'")), WITH_OWN_TESTS.contains(&name), "{name}");
    }
}

#[test]
fn a_new_key_reads_the_data_of_the_old_one() {
    let world = World::start();
    let old = world.participant();
    let new = world.path("next");
    world.run(&old, &["log", "put", "--key", "1", "--message", "own", "--reader", "member-1"]).succeeded();
    let created = world.sandbox.synod(&["identity", "new", "--name", "next", "--json", "--out", new.to_str().unwrap()]);
    let key = created.succeeded().json()["certificates"][0]["id"].as_str().unwrap().to_owned();
    world.decide("[[action]]\naction = 'replace_participant'\nid = 'participant-1'\ncertificate_file = 'next.crt'");

    for author in ["participant-1", key.as_str()] {
        let read = world.run(&new, &["log", "get", "--key", "1", "--author", author]).succeeded();
        assert_eq!(read.stdout.trim(), "own");
    }
    world.refused(&old, &["proposal", "list"], "NotAuthorized");
}

#[test]
fn rules_for_clouds_are_shown_decided_and_compared() {
    let world = World::with_nodes(1);
    let run = |arguments: &[&str]| world.run(&world.member(1), arguments);
    world.decide("[[action]]\naction = 'set_tee_rule'\nplatform = 'software'\nvalue = { allowed = true }");
    let at_first = world.constitution();
    let saved = world.write("constitution.toml", &at_first);
    let diff = || run(&["constitution", "diff", saved.to_str().unwrap()]);
    let [file, signer, out] =
        [world.path("proposal.toml"), world.member(1).with_extension("crt"), world.path("unsigned")]
            .map(|path| path.display().to_string());
    let topics = ["gcp_tdx", "firmware", "operator"];
    for column in [0, 2] {
        let actions = cloud_rows().map(|row| format!("[[action]]\n{}\n", row.actions[column])).concat();
        let (id, _) = world.propose(&actions);
        run(&["proposal", "prepare", &file, "--signer", &signer, "--out", &format!("{out}-{column}")]).succeeded();
        let shown = run(&["proposal", "show", &id]).succeeded().stdout;
        assert!(topics.iter().all(|topic| shown.contains(topic)), "{shown}");
        for member in [1, 2] {
            world.run(&world.member(member), &["ballot", "submit", &id, "accept"]).succeeded();
        }
        let (constitution, changes) = (world.constitution(), diff().stdout);
        for (row, topic) in cloud_rows().iter().zip(topics) {
            assert_eq!(constitution.contains(row.shown[0]), column == 0, "{topic}\n{constitution}");
            assert_eq!(changes.contains(topic), column == 0, "{topic}\n{changes}");
        }
        world.write("current.toml", &constitution);
        run(&["constitution", "diff", world.path("current.toml").to_str().unwrap()]).succeeded();
    }
    assert_eq!(world.constitution(), at_first);
}

#[test]
fn recovery_plans_fail_for_a_withdrawn_share_key() {
    let world = World::with_nodes(1);
    let owner = world.sandbox.synod(&["identity", "show", world.member(1).to_str().unwrap(), "--json"]).json();
    // A signature, and evidence whose report only names the platform `tpm`. A plan verifies neither.
    let key = synod_crypto::NodeKey::generate_hybrid();
    let hex = |bytes: Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let encryption_key = hex(synod_governance::Admission::with_encryption_key(&key, Vec::new()));
    let evidence = encryption_key + &"00".repeat(64) + "0005000000534352310a0000000000";
    let node = format!(
        "note = ''\n[[action]]\naction = 'add_node'\nname = 'west'\naddress = '127.0.0.1:1'\n\
         public_key = '{}'\nowner = {}\nevidence = '{evidence}'",
        hex(key.verifying_key().to_spki_der()),
        owner["certificates"][0]["id"]
    );
    let plan = |out| {
        let [ledger, node, out] =
            [world.sandbox.dir.join("node-1/ledger"), world.write("node.toml", &node), world.path(out)]
                .map(|path| path.display().to_string());
        world.sandbox.synod(&["recover", "plan", "--ledger", &ledger, "--node", &node, "--out", &out])
    };
    assert!(!plan("before.json").succeeded().stderr.contains("share key"));
    world.decide("[[action]]\naction = 'set_share_key'\nid = 'member-1'");
    let refused = plan("after.json");
    assert!(refused.status == 1 && refused.stderr.contains("share key; it has none"), "{refused:?}");
}

fn cloud_rows() -> [Row; 4] {
    let tee = "action = 'set_tee_rule'\nplatform = 'gcp_tdx'";
    let firmware = |action| format!("action = '{action}'\nplatform = 'tpm'\nid = '{}'", "cd".repeat(48));
    let operator = "action = 'set_operator_key'\nnode = 1";
    let chips = "action = 'set_chips'\nplatform = 'gcp_tdx'\nids = ";
    let key = synod_crypto::ActorKey::from_seed(&[7; 32]).verifying_key().to_spki_der();
    let key: String = key.iter().map(|byte| format!("{byte:02x}")).collect();
    [
        row([&format!("{tee}\nvalue = {{ allowed = true }}"), "", tee], ["platform = \"gcp_tdx\"\nallowed = true"; 2]),
        row([&firmware("approve_firmware"), "", &firmware("remove_firmware")], ["id = \"cdcdcdcd"; 2]),
        row([&format!("{chips}['{}']", "ef".repeat(32)), "", &format!("{chips}[]")], ["ids = [\"efefefef"; 2]),
        row([&format!("{operator}\npublic_key = '{key}'"), "", operator], ["\noperator_key = "; 2]),
    ]
}

/// The actions that are tested with the features that they control.
const WITH_OWN_TESTS: [&str; 21] = [
    "set_hybrid_keys",
    "set_hybrid_tls",
    "reset_member",
    "link_actor",
    "restore_actor",
    "accept_loss",
    "approve_source",
    "remove_source",
    "set_bond",
    "settle_bond",
    "settle_bitcoin",
    "set_role",
    "begin_epoch",
    "resume_network",
    "rotate_service_identity",
    "set_adapter",
    "set_consequences",
    "set_protocol",
    "set_restart",
    "set_sample",
    "set_share_key",
];

const BUILD: &str = "framework = '1.2'\nadapter = 'log'\nadapter_version = '0.4'\nsource_commit = '0707'";

fn rows(add_node: &str, eve: &str) -> Vec<Row> {
    let release = |value: &str| {
        format!("action = 'set_release_rule'\nissuer = 'did:x509:0:sha256:A::eku:1.2'\nfeed = 'synod'\n{value}")
    };
    let measured = |action: &str| format!("action = '{action}'\nmeasurement = '{}'", "ab".repeat(48));
    let auditor =
        |part: &str| format!("action = 'grant_auditor'\nname = 'Eve'\ncertificate_file = 'Eve.crt'\npart = '{part}'");
    let revoke = format!("action = 'revoke_auditor'\nkey = '{eve}'");
    let tee = |value: &str| format!("action = 'set_tee_rule'\nplatform = 'sev_snp'\n{value}");
    let trusted = "value = { allowed = true, tcb_min = [{ component = 'snp', version_min = 23 }], \
                   advisories_denied = ['AMD-SB-3019'] }";
    vec![
        row(
            [
                "action = 'set_quorums'\nvalue = { commit = 2 }",
                "action = 'set_quorums'\nvalue = { groups = [{ name = 'eu', nodes = [1, 2] }, { name = 'us', nodes = [3] }] }",
                "action = 'set_quorums'",
            ],
            ["quorums = { commit = 2 }", "{ name = \"us\", nodes = [3] }"],
        ),
        row(
            [
                "action = 'set_speculation'\ngas_min = 0",
                "action = 'set_speculation'\ngas_min = 200000",
                "action = 'set_speculation'",
            ],
            ["speculation_gas_min = 0", "speculation_gas_min = 200000"],
        ),
        row(
            [
                "action = 'set_cosigning'\nvalue = true",
                "action = 'set_cosigning'\nvalue = false",
                "action = 'set_cosigning'",
            ],
            ["\ncosigning = true", "\ncosigning = false"],
        ),
        row(
            [
                "action = 'set_signed_requests'\nvalue = true",
                "action = 'set_signed_requests'\nvalue = false",
                "action = 'set_signed_requests'",
            ],
            ["\nsigned_requests = true", "\nsigned_requests = false"],
        ),
        row(
            [
                "action = 'set_election_timeout'\nmilliseconds = 900",
                "action = 'set_election_timeout'\nmilliseconds = 700",
                "action = 'set_election_timeout'",
            ],
            ["election_timeout_ms = 900", "election_timeout_ms = 700"],
        ),
        row(
            ["action = 'set_turn'\nseconds = 120", "action = 'set_turn'\nseconds = 900", "action = 'set_turn'"],
            ["turn_seconds = 120", "turn_seconds = 900"],
        ),
        row(
            [
                "action = 'set_segment_size'\nbytes = 65536",
                "action = 'set_segment_size'\nbytes = 32768",
                "action = 'set_segment_size'",
            ],
            ["segment_bytes = 65536", "segment_bytes = 32768"],
        ),
        row(
            [
                "action = 'set_retention'\nvalue = { period_seconds = 800_000 }",
                "action = 'set_retention'\nvalue = { period_seconds = 900_000, wait_seconds = 3600 }",
                "action = 'set_retention'",
            ],
            [
                "\nretention = { period_seconds = 800000, wait_seconds = 1209600 }",
                "\nretention = { period_seconds = 900000, wait_seconds = 3600 }",
            ],
        ),
        row(
            [
                "action = 'set_block_interval'\nmilliseconds = 7",
                "action = 'set_block_interval'\nmilliseconds = 9",
                "action = 'set_block_interval'",
            ],
            ["block_interval_ms = 7", "block_interval_ms = 9"],
        ),
        row(
            [
                "action = 'set_policy'\nvalue = { m_of_n = 2 }",
                "action = 'set_policy'\nvalue = { at_least = { k = 1, of = ['unanimous', { m_of_n = 2 }] } }",
                "action = 'set_policy'",
            ],
            ["default = { m_of_n = 2 }", "default = { at_least = { k = 1, of = [\"unanimous\", { m_of_n = 2 }] } }"],
        ),
        row(
            [
                "action = 'set_policy'\nkind = 'rotate_service_identity'\nvalue = { required = ['member-1'] }",
                "action = 'set_policy'\nkind = 'rotate_service_identity'\nvalue = { fraction = { num = 1, den = 2 } }",
                "action = 'set_policy'\nkind = 'rotate_service_identity'",
            ],
            [
                "rotate_service_identity = { required = [\"member-1\"] }",
                "rotate_service_identity = { fraction = { den = 2, num = 1 } }",
            ],
        ),
        row(
            [
                "action = 'add_member'\nname = 'Delta'\ncertificate_file = 'Delta.crt'",
                "action = 'replace_member'\nid = 'Delta'\npins = { organizational_unit = ['Desk'] }",
                "action = 'remove_member'\nid = 'Delta'",
            ],
            ["[[member]]\nname = \"Delta\"", "organizational_unit = [\"Desk\"]"],
        ),
        row(
            [
                "action = 'add_participant'\nname = 'Papa'\ncertificate_file = 'Papa.crt'",
                "action = 'replace_participant'\nid = 'Papa'\ncertificate_file = 'Papa, renewed.crt'",
                "action = 'remove_participant'\nid = 'Papa'",
            ],
            ["[[participant]]\nname = \"Papa\"", "[[participant]]\nname = \"Papa\""],
        ),
        row(
            [
                add_node,
                "action = 'replace_node'\nnode = 4\naddress = '192.0.2.7:7001'",
                "action = 'remove_node'\nnode = 4",
            ],
            ["address = \"the-new-node.example.org:7000\"", "address = \"192.0.2.7:7001\""],
        ),
        row(
            [&format!("{}\n{BUILD}", measured("approve_code")), &measured("deny_code"), &measured("forget_code")],
            ["verdict = \"approved\"\nframework = \"1.2\"", "verdict = \"denied\"\nframework = \"1.2\""],
        ),
        row(
            [&release("value = { svn_min = 3 }"), &release("value = { svn_min = 4 }"), &release("")],
            ["feed = \"synod\"\nsvn_min = 3", "feed = \"synod\"\nsvn_min = 4"],
        ),
        row(
            [&tee(trusted), &tee("value = { allowed = false }"), &tee("")],
            ["platform = \"sev_snp\"\nallowed = true", "platform = \"sev_snp\"\nallowed = false"],
        ),
        row(
            [&auditor("administration"), &auditor("both"), &revoke],
            ["name = \"Eve\"\npart = \"administration\"", "name = \"Eve\"\npart = \"both\""],
        ),
        row(
            [
                "action = 'set_proposers'\nkind = 'add_participant'\nvalue = 'actors'",
                "action = 'set_proposers'\nkind = 'add_participant'\nvalue = 'members'",
                "action = 'set_proposers'\nkind = 'add_participant'",
            ],
            ["add_participant = \"actors\"", "add_participant = \"members\""],
        ),
        row(
            [
                "action = 'set_auto_vote'\nkind = 'add_node'\nvalue = { require = ['code_is_approved'] }",
                "action = 'set_auto_vote'\nkind = 'add_node'\nvalue = { require = ['owner_is_actor'] }",
                "action = 'set_auto_vote'\nkind = 'add_node'",
            ],
            ["add_node = { require = [\"code_is_approved\"] }", "add_node = { require = [\"owner_is_actor\"] }"],
        ),
        row(
            [
                "action = 'set_blocks'\nvalue = { block_calls_max = 7, block_delay_us = 2000, blocks_uncommitted_max = 8 }",
                "action = 'set_blocks'\nvalue = { block_calls_max = 9, block_delay_us = 2000, blocks_uncommitted_max = 8 }",
                "action = 'set_blocks'",
            ],
            ["\nblocks = { block_calls_max = 7,", "\nblocks = { block_calls_max = 9,"],
        ),
        row(
            [
                "action = 'set_epochs'\nvalue = { length_seconds = 60, key_lifetime_seconds = 90 }",
                "action = 'set_epochs'\nvalue = { length_seconds = 70, key_lifetime_seconds = 90 }",
                "action = 'set_epochs'",
            ],
            [
                "\nepochs = { key_lifetime_seconds = 90, length_seconds = 60 }",
                "\nepochs = { key_lifetime_seconds = 90, length_seconds = 70 }",
            ],
        ),
        row(
            ["action = 'set_lease'\nseconds = 60", "action = 'set_lease'\nseconds = 90", "action = 'set_lease'"],
            ["\nlease_seconds = 60", "\nlease_seconds = 90"],
        ),
        row(
            [
                "action = 'set_proposal_expiry'\nseconds = 60",
                "action = 'set_proposal_expiry'\nseconds = 90",
                "action = 'set_proposal_expiry'",
            ],
            ["\nproposal_expiry_seconds = 60", "\nproposal_expiry_seconds = 90"],
        ),
        row(
            [
                "action = 'set_state_quota'\nbytes = 1000000",
                "action = 'set_state_quota'\nbytes = 2000000",
                "action = 'set_state_quota'",
            ],
            ["\nstate_quota_bytes = 1000000", "\nstate_quota_bytes = 2000000"],
        ),
        row(
            [
                "action = 'set_share_threshold'\nholders = 1",
                "action = 'set_share_threshold'\nholders = 3",
                "action = 'set_share_threshold'",
            ],
            ["\nshare_threshold = 1", "\nshare_threshold = 3"],
        ),
    ]
}
