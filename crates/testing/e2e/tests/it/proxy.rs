//! Encapsulated requests through a proxy that ends TLS.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};

use serde_json::{Value, json};
use synod_e2e::{Finished, Sandbox, Tls};

use crate::secrets::Haystack;

const MARKER: &str = "planted-behind-a-proxy-51c7e0";

/// A sandbox behind a proxy, which ends when its standard input does.
struct Proxied {
    proxy: Child,
    address: String,
    sandbox: Sandbox,
}

impl Proxied {
    fn start() -> Self {
        let sandbox = Sandbox::start();
        let certificate = "openssl req -x509 -newkey rsa:2048 -nodes -keyout proxy.key -out proxy.crt -subj /CN=proxy \
                           -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
        sandbox.shell(&format!("cd $SYNOD_DIR && {certificate}")).succeeded();
        let mut node = synod_tools::command("node");
        node.arg(synod_tools::proxy()).arg(&sandbox.dir).args(sandbox.nodes.iter().map(|node| &node.address));
        let (mut proxy, mut port) = (node.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap(), String::new());
        BufReader::new(proxy.stdout.take().unwrap()).read_line(&mut port).unwrap();
        let address = format!("127.0.0.1:{}", port.trim());

        let mut network: Value = serde_json::from_slice(&fs::read(&sandbox.network_file).unwrap()).unwrap();
        network["encapsulate"] = true.into();
        network["nodes"] = (1..=3).map(|id| json!({"id": id, "url": format!("https://{address}/{id}")})).collect();
        fs::write(sandbox.dir.join("proxied.json"), network.to_string()).unwrap();
        Self { proxy, address, sandbox }
    }

    fn shell(&self, line: &str) -> Finished {
        self.sandbox
            .shell(&format!("cd $SYNOD_DIR && export SSL_CERT_FILE=proxy.crt SYNOD_NODES=proxied.json && {line}"))
    }
}

impl Drop for Proxied {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.proxy.wait();
    }
}

#[test]
fn a_proxy_reads_nothing_and_cannot_repeat_a_request() {
    let net = Proxied::start();
    net.shell(&format!("synod log put --key 1 --message {MARKER}")).succeeded();
    net.sandbox.synod(&["log", "put", "--key", "1", "--message", &format!("{MARKER} again")]).succeeded();
    let mut replaying = Tls::connect(&net.address, None, &[]).unwrap();
    replaying.write_all(b"GET /last HTTP/1.0\r\n\r\n").unwrap();
    let replayed = String::from_utf8(replaying.read_rest()).unwrap();
    assert!(replayed.starts_with("HTTP/1.1 409") && replayed.contains("Replayed"), "{replayed}");
    assert_eq!(net.shell("synod log get --key 1").succeeded().stdout, format!("{MARKER} again\n"));

    let actor = fs::read_to_string(net.sandbox.dir.join("participants/participant-1.crt")).unwrap();
    let log = fs::read(net.sandbox.dir.join("proxy.log")).unwrap();
    let memory = Haystack::memory_of(net.proxy.id()).map(|held| ("memory", held));
    for (place, held) in [("log", Haystack::new(log))].into_iter().chain(memory) {
        assert!(held.form_of(b"POST /1/encapsulated").is_some(), "what the proxy sees is in its {place}");
        for hidden in [MARKER, "/app/log", "participant-1", actor.lines().nth(1).unwrap()] {
            assert_eq!(held.form_of(hidden.as_bytes()), None, "its {place} contains {hidden}");
        }
    }
}

#[test]
fn commands_work_through_a_proxy_and_notice_its_changes() {
    let net = Proxied::start();
    net.shell("synod verify node --assurance operator-vouched").succeeded();
    assert_eq!(net.shell("synod bench log --transactions 2000 --json").succeeded().json()["errors"], 0);
    fs::write(net.sandbox.dir.join("epoch.toml"), "[[action]]\naction = 'begin_epoch'").unwrap();
    net.shell("synod proposal submit epoch.toml --identity members/member-1").succeeded();
    let events = net.shell("synod gov watch --after 0 --once 1").succeeded();
    assert!(!events.stdout.is_empty(), "{}", events.stderr);

    let unknown =
        net.shell("synod identity new --name unknown --out unknown && synod log get --key 1 --identity unknown");
    assert!(unknown.stderr.contains("NotAuthorized"), "{}", unknown.stderr);
    let verify = |before: &str, why: &str| {
        let Finished { status, stdout, stderr } = net.shell(&format!("{before} synod node status --json"));
        assert!(status != 0 && (stdout.contains(why) || stderr.contains(why)), "{why}: {stdout}{stderr}");
    };
    verify("echo flip > attack &&", "was changed");
    verify("echo cut > attack &&", "ends early");
    verify("rm attack && cp proxy.crt service.crt &&", "not that of a node");
}
