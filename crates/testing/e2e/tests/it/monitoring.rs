//! Prometheus scrapes the nodes with the certificate of a monitor, and the alert rules in `deploy/` fire.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Child;

use serde_json::Value;
use synod_e2e::{Client, Finished, Identity, Sandbox, free_ports, run, status, wait_until};

use crate::backup::ScheduledBackup;

#[test]
fn monitors_read_metrics_and_nothing_else() {
    let sandbox = Sandbox::start();
    let path = monitor(&sandbox);
    let identity = Identity::load(&path.with_extension("crt"), &path.with_extension("key"));
    let send = |method, target| {
        Client::connect(&sandbox.nodes[0].address, &identity).unwrap().send(method, target, &[], b"").unwrap()
    };
    assert!(send("GET", "/node/metrics").text().contains("\nsynod_nodes 3\n"));
    assert_eq!(send("GET", "/liveness").status, 200);
    wait("a ready node", || send("GET", "/readiness").status == 200);
    let others = ["/node/status", "/node/usage", "/node/receipt/1.1", "/gov/constitution", "/app/log/1"];
    for (method, target) in
        others.map(|target| ("GET", target)).into_iter().chain([("PUT", "/app/log/1"), ("POST", "/node/metrics")])
    {
        assert_eq!(send(method, target).error_code(), "MetricsOnly", "{method} {target}");
    }

    // Its key cannot vote either, even if the member submits the ballot.
    fs::write(sandbox.dir.join("epoch.toml"), "[[action]]\naction = 'begin_epoch'").unwrap();
    let vote = sandbox.shell(
        r#"cd "$SYNOD_DIR" && export SYNOD_IDENTITY=members/member-1 && synod proposal submit epoch.toml &&
        synod ballot prepare 1 accept --signer monitor.crt --out vote.tbs &&
        openssl dgst -sha256 -sign monitor.key -out vote.sig vote.tbs &&
        synod ballot submit --prepared vote.json --signature vote.sig"#,
    );
    assert!(vote.status != 0 && vote.stderr.contains("not for authenticating a client"), "{}", vote.stderr);
}

#[test]
fn alerts_fire_when_a_node_stops() {
    let sandbox = Sandbox::start();
    let prometheus = Prometheus::start(&sandbox);
    wait("three nodes with two peers each", || prometheus.query("synod_peers_connected==2").len() == 3);
    assert_eq!(prometheus.query("synod_role{role='leader'}==1").len(), 1);
    sandbox.synod(&["log", "put", "--key", "1", "--message", "hello"]).succeeded();
    wait("a block on all nodes", || !prometheus.query("synod_replicate_all_seconds_count>0").is_empty());
    wait("a complete backup", || !prometheus.query("synod_backup_last_success_timestamp_seconds>0").is_empty());
    wait("no alerts", || prometheus.query("ALERTS{alertstate='firing'}").is_empty());

    // Rules and panels with a misspelt metric would be silent for ever.
    let files = [deploy("prometheus/alerts.yml"), deploy("grafana/dashboard.json")].concat();
    let words = files.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
    for metric in words.filter(|word| word.starts_with("synod_")) {
        assert!(!prometheus.query(metric).is_empty(), "there is no metric {metric}");
    }
    let dashboard: Value = serde_json::from_str(&deploy("grafana/dashboard.json")).unwrap();
    for target in dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap())
    {
        let expression = target["expr"].as_str().unwrap().replace("$__rate_interval", "1m");
        wait(&expression, || !prometheus.query(&expression).is_empty());
    }

    // The sandbox would restart a killed node at once.
    let pid = status(&sandbox)[2].pid.unwrap();
    synod_tools::kill("-STOP", [pid]);
    let down =
        format!("ALERTS{{alertname='SynodNodeDown',alertstate='firing',instance='{}'}}", sandbox.nodes[2].address);
    wait("the alert for the node", || !prometheus.query(&down).is_empty());
    let last = "ALERTS{alertname='SynodNoFaultTolerance',alertstate='firing'}";
    wait("the alert for the network", || !prometheus.query(last).is_empty());
    synod_tools::kill("-CONT", [pid]);
    wait("the end of the alerts", || prometheus.query(&down).is_empty() && prometheus.query(last).is_empty());
}

#[test]
fn each_alert_can_fire() {
    let tests = synod_tools::source("alerts.test.yml");
    Finished::from(synod_tools::command("promtool").args(["test", "rules"]).arg(tests).output().unwrap()).succeeded();
}

/// Issues a certificate for a monitor of member 1. Returns its path without the extension.
fn monitor(sandbox: &Sandbox) -> PathBuf {
    let [issuer, out] = ["members/member-1", "monitor"].map(|name| sandbox.dir.join(name).display().to_string());
    run(["identity", "new", "--monitor", "--name", "Prometheus", "--issuer", &issuer, "--out", &out]).succeeded();
    out.into()
}

fn deploy(file: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy").join(file)).unwrap()
}

fn wait(what: &str, condition: impl Fn() -> bool) {
    wait_until(what, || condition().then_some(()));
}

/// A server with the files in `deploy/`, but with seconds for their minutes.
struct Prometheus {
    child: Child,
    address: String,
    _backup: ScheduledBackup,
}

impl Prometheus {
    fn start(sandbox: &Sandbox) -> Self {
        monitor(sandbox);
        let targets: Vec<_> = sandbox.nodes.iter().map(|node| &node.address).collect();
        let settings = deploy("prometheus/prometheus.yml").replace("15s", "1s").replace("10s", "1s");
        let settings =
            settings.replace(r#"["10.0.0.7:7000", "10.0.0.8:7000", "10.0.0.9:7000"]"#, &format!("{targets:?}"));
        let backup = ScheduledBackup::start(sandbox, &sandbox.dir.join("copy").to_string_lossy(), "1h", &[]);
        let settings = settings.replace("127.0.0.1:7002", &backup.address);
        fs::write(sandbox.dir.join("prometheus.yml"), settings).unwrap();
        fs::write(sandbox.dir.join("alerts.yml"), deploy("prometheus/alerts.yml").replace("for: 1m", "for: 1s"))
            .unwrap();
        let address = format!("127.0.0.1:{}", free_ports()[0]);
        let child = synod_tools::command("prometheus")
            .args(["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address", &address])
            .current_dir(&sandbox.dir)
            .stderr(File::create(sandbox.dir.join("prometheus.log")).unwrap())
            .spawn();
        Self { child: child.unwrap(), address, _backup: backup }
    }

    /// The series that the expression selects; none while the server starts.
    fn query(&self, expression: &str) -> Vec<Value> {
        let encoded: String = expression.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let Ok(mut stream) = TcpStream::connect(&self.address) else { return Vec::new() };
        write!(stream, "GET /api/v1/query?query={encoded} HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let body: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap_or_default();
        assert_ne!(body["errorType"], "bad_data", "{expression}: {body}");
        body["data"]["result"].as_array().cloned().unwrap_or_default()
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
