//! The gateway's JSON API.

use std::fs;

use serde_json::{Value, json};
use synod_e2e::{Sandbox, wait_until};
use synod_governance::bounded::Blob;
use synod_governance::statement::pinned_seqno;
use synod_types::TxId;

use crate::gateway::Gateway;

struct Api<'s> {
    sandbox: &'s Sandbox,
    url: String,
    _gateway: Gateway,
}

impl<'s> Api<'s> {
    fn start(sandbox: &'s Sandbox, identity: &str, options: &[&str]) -> Self {
        let identity = sandbox.dir.join(identity).display().to_string();
        let (_gateway, url) = Gateway::start(sandbox, &[&["--identity", &identity], options].concat());
        Self { sandbox, url, _gateway }
    }

    /// `request` is the method and the path.
    fn send(&self, request: &str, body: &Value) -> (u16, Value) {
        self.send_with("", request, body)
    }

    /// Like [`Self::send`], with more `options` for curl.
    fn send_with(&self, options: &str, request: &str, body: &Value) -> (u16, Value) {
        let (method, path) = request.split_once(' ').unwrap();
        fs::write(self.sandbox.dir.join("body"), body.to_string()).unwrap();
        let line = format!(
            "curl -s {options} -X {method} --data-binary @$SYNOD_DIR/body -w '\\n%{{http_code}}' '{}{path}'",
            self.url
        );
        let printed = self.sandbox.shell(&line).succeeded().stdout;
        let (body, status) = printed.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), serde_json::from_str(body).unwrap())
    }

    fn ok(&self, request: &str, body: Value) -> Value {
        let (status, answer) = self.send(request, &body);
        assert_eq!(status, 200, "{request}: {answer}");
        answer
    }

    fn get(&self, path: &str) -> Value {
        self.ok(&format!("GET {path}"), Value::Null)
    }

    fn new_request_id(&self) -> String {
        self.get("/v1/expiry")["request_id"].as_str().unwrap().to_owned()
    }

    fn refuses(&self, request: &str, body: Value, status: u16, code: &str) {
        let (found, answer) = self.send(request, &body);
        assert_eq!((found, answer["error"]["code"].as_str()), (status, Some(code)), "{request}: {answer}");
    }

    /// Signs with the key of `signer`, which the gateway does not have.
    fn sign_and_submit(&self, signer: &str, mut statement: Value) -> Value {
        statement["certificates"] = fs::read_to_string(self.sandbox.dir.join(format!("{signer}.crt"))).unwrap().into();
        let prepared = self.ok("POST /v1/statements/prepare", statement);
        let sign = format!(
            "echo {} | base64 -d | openssl dgst -sha256 -sign $SYNOD_DIR/{signer}.key | base64",
            prepared["to_be_signed"]
        );
        let wrong = json!({"statement": prepared["statement"], "signature": "AAAA"});
        self.refuses("POST /v1/statements/submit", wrong, 422, "SignatureNotValid");
        let signature = self.sandbox.shell(&sign).succeeded().stdout;
        self.ok("POST /v1/statements/submit", json!({"statement": prepared["statement"], "signature": signature}))
    }

    fn first_ethereum_transaction(&self) -> String {
        // Empty blocks follow, and the gateway's node may lag.
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getBlockByNumber", "params": ["0x1", false]});
        wait_until("the first block", || {
            self.ok("POST /", call.clone())["result"]["transactions"][0].as_str().map(str::to_owned)
        })
    }

    fn verify(&self, receipt: &Value, options: &str) {
        let line = format!(
            "cd $SYNOD_DIR; echo {} | base64 -d > receipt; synod receipt verify receipt {options}",
            receipt["receipt"]
        );
        self.sandbox.shell(&line).succeeded();
    }
}

const PARTICIPANT: &str = "participants/participant-1";

#[test]
fn programs_write_read_and_prove() {
    let sandbox = Sandbox::start();
    let (api, member) =
        (Api::start(&sandbox, PARTICIPANT, &["--api"]), Api::start(&sandbox, "members/member-1", &["--api"]));
    let without_expiry = format!("PUT /v1/log/1?request_id={}", "ab".repeat(16));
    api.refuses(&without_expiry, json!({"message": "unsafe"}), 400, "RequestIdWithoutExpiry");
    let request = format!("PUT /v1/log/18446744073709551615?request_id={}", api.new_request_id().to_uppercase());
    let written = api.ok(&request, json!({"message": "grüße"}));
    assert_eq!(api.ok(&request, json!({"message": "grüße"})), written);
    api.refuses(&request, json!({"message": "other"}), 422, "RequestIdReused");
    assert_eq!(api.get("/v1/log/18446744073709551615")["message"], "grüße");
    member.refuses("GET /v1/log/18446744073709551615?author=participant-1", Value::Null, 404, "KeyNotFound");
    let txid = written["txid"].as_str().unwrap();
    assert_eq!(api.get(&format!("/v1/transactions/{txid}"))["status"], "Committed");
    api.verify(&api.get(&format!("/v1/receipts/{txid}")), "--key 18446744073709551615 --message grüße");
    api.ok("PUT /v1/log/1", json!({"message": "/wA=", "encoding": "base64"}));
    let binary = api.get("/v1/log/1");
    assert_eq!((&binary["message"], &binary["encoding"]), (&json!("/wA="), &json!("base64")));

    let [author, reader] = [&api, &member].map(|api| api.get("/v1/constitution")["actor"].clone());
    let private = format!("/v1/log/2?author={}", author.as_str().unwrap());
    api.ok("PUT /v1/log/2", json!({"message": "price", "readers": ["group:buyers"]}));
    member.refuses(&format!("GET {private}"), Value::Null, 404, "KeyNotFound");
    api.ok("PUT /v1/groups/buyers", json!({"actors": [reader]}));
    assert_eq!(member.get(&private)["message"], "price");

    // The packages of release 0.3.0 use these paths.
    api.ok("PUT /v1/private-log/3", json!({"message": "offer", "readers": [reader]}));
    assert_eq!(member.get("/v1/private-log/3?author=participant-1")["message"], "offer");
    assert_eq!(api.get("/v1/private-log/3")["message"], "offer");
    api.ok("DELETE /v1/private-log/3", Value::Null);
    api.refuses("GET /v1/log/3", Value::Null, 404, "KeyNotFound");

    let deletion = format!("DELETE /v1/log/1?request_id={}", api.new_request_id());
    let deleted = api.ok(&deletion, Value::Null);
    api.refuses("GET /v1/log/1", Value::Null, 404, "KeyNotFound");
    api.ok("PUT /v1/log/1", json!({"message": "later"}));
    assert_eq!(api.ok(&deletion, Value::Null), deleted);
    assert_eq!(api.get("/v1/log/1")["message"], "later", "a retry deletes nothing");
    member.refuses("DELETE /v1/log/2", Value::Null, 404, "KeyNotFound");
    api.ok("DELETE /v1/log/2", Value::Null);
    member.refuses(&format!("GET {private}"), Value::Null, 404, "KeyNotFound");

    let expiring = |expires_at: u64| json!({"content": "YmlsbA==", "holders": [reader], "expires_at": expires_at});
    api.refuses("POST /v1/payloads", expiring(1), 400, "PayloadExpiryNotValid");
    let stored = api.ok("POST /v1/payloads", expiring(1 << 52));
    assert_eq!(stored["payload"]["expires_at"], 1_u64 << 52);
    let id = &stored["payload"]["id"];
    assert_eq!(member.get(&format!("/v1/payloads/{id}/content"))["content"], "YmlsbA==");
    assert_eq!(sandbox.synod(&["payload", "get", &id.to_string()]).succeeded().stdout, "bill");
    assert_eq!(member.get("/v1/payloads")["payloads"], json!([stored["payload"]]));
    assert_eq!(api.ok(&format!("DELETE /v1/payloads/{id}"), Value::Null)["deleted_by"], author);
    member.refuses(&format!("GET /v1/payloads/{id}/content"), Value::Null, 410, "PayloadDeleted");

    let nodes = api.get("/v1/nodes");
    assert_eq!(nodes["nodes"].as_array().unwrap().iter().filter(|node| node["status"]["role"] == "leader").count(), 1);
    let evidence = api.get("/v1/evidence");
    assert_eq!(evidence["nodes"][2]["assurance"], "operator-vouched");
    fs::write(sandbox.dir.join("evidence.json"), evidence.to_string()).unwrap();
    sandbox.shell("synod verify bundle $SYNOD_DIR/evidence.json").succeeded();

    for (request, body, status, code) in [
        ("GET /v1/log/7", Value::Null, 404, "KeyNotFound"),
        ("GET /v1/log/-1", Value::Null, 400, "RequestNotValid"),
        ("GET /v1/log/1?key=2", Value::Null, 400, "RequestNotValid"),
        ("GET /v1/log/1?shared=true", Value::Null, 404, "KeyNotFound"),
        ("GET /v1/log/1?shared=true&author=member-1", Value::Null, 400, "RequestNotValid"),
        ("PUT /v1/log/1", json!(["hello"]), 400, "RequestNotValid"),
        ("PUT /v1/log/1", json!({"message": "x".repeat(70_000)}), 413, "MessageTooLarge"),
        ("PUT /v1/groups/a%20HTTP%2F1.1%0D%0A", json!({"actors": []}), 400, "RequestNotValid"),
        ("GET /v1/receipts/2.999999", Value::Null, 404, "NotCommitted"),
        (format!("GET /v1/receipts/{txid}?certified=true").as_str(), Value::Null, 404, "NotCertified"),
        ("GET /v1/receipts/2.2?cosigners=first", Value::Null, 400, "RequestNotValid"),
        ("POST /v1/log/1", Value::Null, 405, "MethodNotAllowed"),
        ("GET /v1/logs", Value::Null, 404, "NoSuchPath"),
    ] {
        api.refuses(request, body, status, code);
    }
}

#[test]
fn certified_receipts_are_verified_across_a_handover() {
    let sandbox =
        Sandbox::with_arguments(&["--cosigned", "--signed-requests=false", "--nodes=5", "--policy=transparent"]);
    let api = Api::start(&sandbox, "members/member-1", &["--api"]);
    let status = sandbox.synod(&["node", "status", "--json"]).json();
    let first = status["nodes"][0]["cosigners"]["first"].as_str().unwrap();
    let write = || {
        let written = api.ok("PUT /v1/log/1", json!({"message": "sold"}));
        format!("/v1/receipts/{}", written["txid"].as_str().unwrap())
    };
    let options = format!("--cosigners {first} --key 1 --message sold --identity members/member-1");

    let before = write();
    let fetched = api.get(&format!("{before}?certified=true"));
    assert_eq!(fetched["verified"], Value::Null);
    api.verify(&fetched, &options);

    sandbox.synod(&["bench", "transfer", "--transactions", "1"]).succeeded();
    let hash = api.first_ethereum_transaction();
    let transfer = api.get(&format!("/v1/ethereum/main/receipts/{hash}?certified=true"));
    api.verify(&transfer, &format!("--cosigners {first} --transaction {hash}"));

    sandbox.decide("action = 'remove_node'\nnode = 5");
    let after = wait_until("four voters certify", || {
        Some(api.get(&format!("{}?cosigners={first}", write()))).filter(|found| found["verified"]["voters"] == 4)
    });
    // The service key rotates when an operator leaves.
    sandbox.shell("synod node service --out $SYNOD_DIR/later.crt").succeeded();
    api.verify(&after, &format!("{options} --service later.crt"));
    let later = after["verified"]["cosigners"].as_str().unwrap();
    api.refuses(&format!("GET {before}?cosigners={later}"), Value::Null, 422, "CertificateNotValid");
}

#[test]
fn members_vote_with_their_own_keys_or_the_gateways() {
    let sandbox = Sandbox::start();
    let first = Api::start(&sandbox, "members/member-1", &["--api", "governance"]);
    let second = Api::start(&sandbox, "members/member-2", &["--api", "governance,signing"]);
    let proposal = json!({"actions": [{"action": "set_proposal_expiry", "seconds": 604_800}], "note": "a week"});
    assert_eq!(first.ok("POST /v1/dry-run", proposal.clone())["changes"].as_array().unwrap().len(), 1);
    first.refuses("POST /v1/proposals", proposal.clone(), 403, "PartDisabled");
    first.refuses("POST /v1/dry-run", json!({"actions": [{"action": "abdicate"}]}), 422, "StatementNotValid");
    let (status, refused) = first.send("POST /v1/dry-run", &json!({"actions": [{"action": "remove_node", "node": 9}]}));
    assert_eq!((status, &refused["error"]["reasons"][0]["action"]), (422, &json!(0)));
    let other = fs::read_to_string(sandbox.dir.join("members/member-2.crt")).unwrap();
    first.refuses(
        "POST /v1/statements/prepare",
        json!({"certificates": other, "withdrawal": 1}),
        403,
        "SignerIsNotCaller",
    );

    let before = second.get("/v1/events")["next"].clone();
    assert_eq!(first.sign_and_submit("members/member-1", json!({"proposal": proposal}))["proposal"], 1);
    let digest = second.get("/v1/proposals?status=awaiting")["proposals"][0]["digest"].clone();
    let ballot = json!({"proposal": 1, "choice": "accept", "digest": digest});
    assert_eq!(first.sign_and_submit("members/member-1", json!({"ballot": ballot}))["status"], "Open");
    second.refuses(
        "POST /v1/ballots",
        json!({"proposal": 1, "choice": "accept", "digest": "0".repeat(64)}),
        409,
        "OtherProposal",
    );
    assert_eq!(second.ok("POST /v1/ballots", ballot.clone())["status"], "Accepted");
    second.refuses("POST /v1/ballots", ballot, 409, "ProposalClosed");
    assert_eq!(first.get("/v1/proposals/1")["ballots"].as_array().unwrap().len(), 2);
    let events = second.get(&format!("/v1/events?wait=20&after={}", before.as_str().unwrap_or("0")));
    assert_eq!(events["events"][0]["event"], "proposed");

    let once = format!("POST /v1/proposals?request_id={}", second.new_request_id());
    let expiring_after = |seconds: u64| json!({"actions": [{"action": "set_proposal_expiry", "seconds": seconds}]});
    let submitted = second.ok(&once, expiring_after(86_400));
    assert_eq!(submitted["proposal"], 2);
    // The nonce names the settings that the gateway has read, so that a decision before the submission makes the proposal fail.
    let shown = sandbox.synod(&["proposal", "show", "2", "--json"]).succeeded().json();
    let nonce = Blob::<16>::from_hex(shown["nonce"].as_str().unwrap()).unwrap();
    let txid: TxId = submitted["txid"].as_str().unwrap().parse().unwrap();
    assert!(pinned_seqno(&nonce).unwrap() < txid.seqno, "{shown}");
    assert_eq!(second.ok(&once, expiring_after(86_400)), submitted);
    second.refuses(&once, expiring_after(90_000), 422, "RequestIdReused");
    assert_eq!(second.sign_and_submit("members/member-2", json!({"withdrawal": 2}))["status"], "Withdrawn");
    assert_eq!(first.get("/v1/rules")["rules"], json!([]));

    // The packages of release 0.3.0 send a later expiry with each repetition of their caller's ID.
    let bare = format!("POST /v1/proposals?request_id={}", "cd".repeat(16));
    let propose_after = |latest: TxId| {
        second.send_with(&format!("-H 'synod-expiry: {}+60'", latest.seqno.0), &bare, &expiring_after(100_000))
    };
    let (status, submitted) = propose_after(sandbox.put(1, "a recent transaction").parse().unwrap());
    assert_eq!((status, &submitted["proposal"]), (200, &json!(3)), "{submitted}");
    assert_eq!(propose_after(submitted["txid"].as_str().unwrap().parse().unwrap()), (200, submitted));
}

#[test]
fn without_the_option_a_gateway_adds_only_receipts_of_ethereum() {
    let sandbox = Sandbox::start();
    let api = Api::start(&sandbox, PARTICIPANT, &[]);
    let document = api.get("/openapi.json");
    assert_eq!((&document["openapi"], &document["servers"][0]["url"]), (&json!("3.1.0"), &json!(api.url)));
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, _) in methods.as_object().unwrap().iter().filter(|(_, operation)| operation["tags"][0] != "always")
        {
            api.refuses(
                &format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], "")),
                Value::Null,
                403,
                "PartDisabled",
            );
        }
    }

    sandbox.synod(&["bench", "transfer", "--transactions", "1"]).succeeded();
    let hash = api.first_ethereum_transaction();
    fs::write(sandbox.dir.join("keys.pem"), api.get("/v1/service")["pem"].as_str().unwrap()).unwrap();
    api.verify(
        &api.get(&format!("/v1/ethereum/main/receipts/{hash}")),
        &format!("--service keys.pem --transaction {hash}"),
    );
    api.refuses(
        &format!("GET /v1/ethereum/main/receipts/0x{}", "0".repeat(64)),
        Value::Null,
        404,
        "TransactionNotFound",
    );
}
