//! A gateway with restricted access.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use synod_e2e::{Sandbox, decide, synod, wait_until};
use synod_tools::kill;

use crate::confidential::quoted;
use crate::share_keys::{hsm_uri, softhsm};

#[test]
fn a_gateway_serves_its_token_and_hosts_only() {
    let sandbox = Sandbox::start();
    let file = sandbox.dir.join("token");
    let (_gateway, url) =
        Gateway::start(&sandbox, &["--allow-host", "wallet.example", "--token-file", &file.display().to_string()]);

    let token = fs::read_to_string(&file).unwrap();
    let path = format!("/{}", token.trim());
    let address = url.trim_start_matches("http://").trim_end_matches(&path);
    for (path, host, expected) in [
        (path.as_str(), address, "200"),
        (&path, "wallet.example:8545", "200"),
        (&path, "evil.example", "403"),
        ("/", address, "403"),
        ("/0123456789abcdef", address, "403"),
    ] {
        let answer = ask(address, path, host);
        assert!(answer.starts_with(&format!("HTTP/1.1 {expected} ")), "{path} at {host}: {answer}");
        assert_eq!(answer.contains(r#""result":"0x"#), expected == "200", "{path} at {host}: {answer}");
    }
    for (request, end) in [("GET /liveness", "\"UP\"}"), ("GET /readiness", "\"UP\"}"), ("HEAD /readiness", "\r\n\r\n")]
    {
        let answer = exchange(address, &format!("{request} HTTP/1.1\r\nhost: balancer.example"), "");
        assert!(answer.starts_with("HTTP/1.1 200 ") && answer.ends_with(end), "{request}: {answer}");
    }
}

#[test]
fn a_token_is_for_one_identity_and_its_rights() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let member = sandbox.dir.join("members/member-1").display().to_string();
    let options = [&[][..], &["--manage"], &["--identity", &member], &["--identity", &member, "--api", "signing"]];
    let gateways = options.map(|options| Gateway::start(&sandbox, options));
    let (_again, url_again) = Gateway::start(&sandbox, &[]);
    assert_eq!(split(&url_again).1, split(&gateways[0].1).1, "the next start has the same token");

    for (_, url) in &gateways {
        let (address, own_path) = split(url);
        for path in gateways.iter().map(|(_, url)| split(url).1).chain(["/"]) {
            let expected = if path == own_path { "HTTP/1.1 200 " } else { "HTTP/1.1 403 " };
            assert!(ask(address, path, address).starts_with(expected));
        }
    }
    let paths = BTreeSet::from_iter(gateways.iter().map(|(_, url)| split(url).1));
    assert_eq!(paths.len(), gateways.len());

    let set_rules = json!({"jsonrpc": "2.0", "id": 1, "method": "access_setRules", "params": []}).to_string();
    for ((_, url), may_manage) in gateways.iter().zip([false, true, false, false]) {
        let (address, path) = split(url);
        let answer = exchange(address, &format!("POST {path} HTTP/1.1"), &set_rules);
        assert_eq!(answer.starts_with("HTTP/1.1 200 "), may_manage, "{answer}");
        assert_eq!(answer.contains("synod gateway --manage"), !may_manage, "{answer}");
    }
}

#[test]
fn a_gateway_sends_requests_to_proven_nodes_only() {
    let sandbox = Sandbox::start();
    let refused = sandbox.synod(&["gateway", "--rpc-port", "0", "--assurance", "hardware"]);
    assert!(refused.status == 1 && refused.stderr.contains("no node meets the requirement"), "{}", refused.stderr);

    let (_gateway, url) = Gateway::start(&sandbox, &["--assurance", "operator-vouched"]);
    let answer = ask_at(&url);
    assert!(answer.contains(r#""result":"0x"#), "{answer}");
}

/// First the gateway can raise its limit on open files, and then it cannot.
#[test]
fn forgotten_connections_do_not_use_up_open_files() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    for (limit, has_room_for_all) in [("-Sn 128", true), ("-n 128", false)] {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!(r#"ulimit {limit} && exec "$0" "$@""#)]).arg(synod());
        let (_gateway, url) = Gateway::start_with(shell, &sandbox, &[]);
        let (address, _) = split(&url);
        let mut forgotten: Vec<_> = (0..200).map(|_| TcpStream::connect(address).unwrap()).collect();
        assert!(ask_at(&url).contains(r#""result":"0x"#), "{limit}");
        assert!(exchange(address, "GET /liveness HTTP/1.1", "").starts_with("HTTP/1.1 200 "), "{limit}");

        let oldest = &mut forgotten[0];
        let asked = oldest.write_all(b"GET /liveness HTTP/1.1\r\n\r\n").and_then(|()| oldest.read_exact(&mut [0]));
        assert_eq!(asked.is_ok(), has_room_for_all, "{limit}");
    }
}

/// A pipe without data takes the place of each file, so that its next read hangs.
#[test]
fn a_gateway_serves_and_stops_while_its_files_hang() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let shell = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}")).succeeded();
    shell("cp network.json gateway.json && synod identity new --name gateway --out tls");
    let [nodes, tls] = ["gateway.json", "tls"].map(|name| sandbox.dir.join(name).display().to_string());
    let (mut gateway, url) = Gateway::start(&sandbox, &["--nodes", &nodes, "--tls", &tls]);
    let _writers = ["tls.crt", "gateway.json"].map(|name| {
        shell(&format!("mkfifo pipe && mv pipe {name}"));
        // This returns once the gateway has opened the other end.
        fs::File::options().write(true).open(sandbox.dir.join(name)).unwrap()
    });

    let call = r#"{"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}"#;
    let answer = shell(&format!("curl --silent --insecure --noproxy '*' --max-time 60 --data '{call}' {url}")).stdout;
    assert!(answer.contains(r#""result":"0x"#), "{answer}");
    kill("-TERM", [gateway.0.id()]);
    assert!(wait_until("the end of the gateway", || gateway.0.try_wait().unwrap()).success());
}

#[test]
fn users_log_in_with_openid_connect() {
    let tools = quoted(&synod_tools::openid());
    Sandbox::start().shell(&format!("cd {tools} && node --test-reporter spec logins.test.mjs")).succeeded();
}

#[test]
fn a_gateway_uses_a_key_in_an_hsm_and_then_the_next_one() {
    let sandbox = Sandbox::start();
    let shell = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {} && {line}", softhsm(&sandbox)));
    let new_key = |name: &str| {
        let uri = hsm_uri(&sandbox, name);
        shell(&format!("synod identity new --name {name} --issuer bank --hsm '{uri}' --out {name}")).succeeded();
    };
    shell("synod identity new --name bank --ca --out bank").succeeded();
    let proposal = sandbox.dir.join("bank.toml");
    fs::write(&proposal, "[[action]]\naction = 'add_participant'\nname = 'bank'\ncertificate_file = 'bank.crt'")
        .unwrap();
    decide(&sandbox.dir, &proposal);
    new_key("first");
    assert!(fs::read_to_string(sandbox.dir.join("first.key")).unwrap().starts_with("pkcs11:"));

    // The gateway begins with another actor, so that the change shows.
    shell("for end in crt key; do cp participants/participant-1.$end gateway.$end; done").succeeded();
    let (_gateway, url) = Gateway::start(&sandbox, &["--identity", &sandbox.dir.join("gateway").display().to_string()]);
    let switch = |name: &str, expected: &str| {
        shell(&format!("for end in crt key; do cp {name}.$end gateway.$end; done")).succeeded();
        wait_until(expected, || ask_at(&url).contains(expected).then_some(()));
    };
    shell("synod identity new --name unknown --out unknown").succeeded();
    switch("unknown", "NotAuthorized");
    switch("first", r#""result":"0x"#);
    new_key("second");
    switch("unknown", "NotAuthorized");
    switch("second", r#""result":"0x"#);

    let other_key = shell("cp second.key first.key && synod log get --key 1 --identity first");
    assert!(other_key.stderr.contains("certificate and key match"), "{}", other_key.stderr);
    let wrong_pin = shell("echo 0000 > pin && synod log get --key 1 --identity second");
    assert!(wrong_pin.stderr.contains("refuses the PIN"), "{}", wrong_pin.stderr);
}

/// Like [`ask`], at a URL with a token.
pub fn ask_at(url: &str) -> String {
    let (address, path) = split(url);
    ask(address, path, address)
}

/// The address and the path of a URL with a token.
fn split(url: &str) -> (&str, &str) {
    let rest = url.trim_start_matches("http://");
    rest.split_at(rest.find('/').expect("the URL has a token"))
}

/// The answer to a request as any Ethereum tool makes it.
pub fn ask(address: &str, path: &str, host: &str) -> String {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_chainId", "params": []}).to_string();
    exchange(address, &format!("POST {path} HTTP/1.1\r\nhost: {host}\r\ncontent-type: application/json"), &body)
}

fn exchange(address: &str, head: &str, body: &str) -> String {
    let mut socket = TcpStream::connect(address).unwrap();
    write!(socket, "{head}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).unwrap();
    answer
}

pub struct Gateway(Child);

impl Gateway {
    /// Returns it with its URL.
    pub fn start(sandbox: &Sandbox, options: &[&str]) -> (Self, String) {
        Self::start_with(Command::new(synod()), sandbox, options)
    }

    /// Like [`Self::start`], with a command that runs `synod`.
    fn start_with(mut gateway: Command, sandbox: &Sandbox, options: &[&str]) -> (Self, String) {
        gateway.args(["gateway", "--json", "--rpc-port", "0"]).args(options);
        gateway.env("SOFTHSM2_CONF", sandbox.dir.join("softhsm.conf"));
        gateway.env("SYNOD_NODES", &sandbox.network_file).stdout(Stdio::piped());
        let mut gateway = Self(gateway.spawn().unwrap());
        let mut line = String::new();
        BufReader::new(gateway.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let started: Value = serde_json::from_str(&line).unwrap();
        (gateway, started["url"].as_str().unwrap().to_owned())
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
