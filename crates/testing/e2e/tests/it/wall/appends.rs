//! A load of numbered writes. A lost write makes a number appear twice, and a repeated one leaves a gap.

use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use synod_e2e::{Client, Response, Sandbox, wait_until};

/// Two writers for each node. They also end when this is dropped.
pub struct Appends {
    progress: Receiver<()>,
    writers: Vec<JoinHandle<Vec<Append>>>,
}

/// A write with its final response.
pub struct Append {
    text: String,
    pub response: Response,
}

impl Appends {
    pub fn start(sandbox: &Sandbox) -> Self {
        let (report, progress) = channel();
        let writers = (0..2 * sandbox.nodes.len()).map(|writer| {
            let (mut client, report) = (sandbox.client(writer / 2), report.clone());
            thread::spawn(move || {
                let mut appends = Vec::new();
                while report.send(()).is_ok() {
                    let text = format!("{:.<TEXT_BYTES$}", format!("text {} of writer {writer}", appends.len()));
                    appends.push(Append { response: execute(&mut client, &format!("append {text}")), text });
                    thread::sleep(PAUSE);
                }
                appends
            })
        });
        Self { writers: writers.collect(), progress }
    }

    /// Waits for more responses than can be on their way.
    pub fn wait_for_progress(&self) {
        self.progress.try_iter().for_each(drop);
        for _ in 0..30 {
            self.progress.recv().expect("a writer still runs");
        }
    }

    pub fn stop(self) -> Vec<Append> {
        drop(self.progress);
        self.writers.into_iter().flat_map(|writer| writer.join().expect("each write gets a response")).collect()
    }
}

/// Sends a command under one request ID until the response is final. The connection must outlive the workers.
pub fn execute(client: &mut Client, command: &str) -> Response {
    let id = wait_until("the node names a transaction", || client.new_request_id().ok());
    wait_until("the response is final", || {
        let response = client.send("POST", "/app/probe/execute", &[("synod-request-id", &id)], command.as_bytes());
        Some(response.expect("the connection stays open")).filter(|it| ![429, 503, 504].contains(&it.status))
    })
}

/// Every node has these writes, each of them once, and no others.
pub fn assert_stored_once(sandbox: &Sandbox, mut appends: Vec<Append>) {
    for Append { response, .. } in &appends {
        assert_eq!(response.status, 200, "{}", response.text());
    }
    appends.sort_by_cached_key(|append| append.response.text().parse::<u64>().unwrap());
    let [first, last] = [0, appends.len() - 1].map(|at| appends[at].response.header("synod-txid").unwrap());
    for node in 0..sandbox.nodes.len() {
        let mut client = sandbox.client(node);
        let mut read = |command: &str| {
            client.send("POST", "/app/probe/read", &[("synod-at-least", last)], command.as_bytes()).unwrap()
        };
        let count = wait_until("the node has the last write", || Some(read("count")).filter(|it| it.status == 200));
        assert_eq!(count.text(), appends.len().to_string());
        for (number, append) in (1..).zip(&appends) {
            assert_eq!(append.response.text(), number.to_string());
            assert_eq!(read(&format!("get {number}")).text(), append.text);
        }
        assert_eq!(client.get(&format!("/node/receipt/{first}")).unwrap().status, 200);
    }
}

/// Fills the smallest interval between snapshots, 1 MiB, with 128 writes at most.
const TEXT_BYTES: usize = 8 << 10;

/// Between two writes of a writer. It leaves processor time to other tests.
const PAUSE: Duration = Duration::from_millis(10);
