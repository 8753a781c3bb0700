//! Requests to the nodes' HTTP API. Polls and bulk checks use it, because a request costs far less than a command.

use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::Value;
use synod_crypto::{ActorKey, Certificate, sha256};
use synod_e2e::{Client, Identity, Response};
use synod_explorer::{Actor, Checked, Method, Request, violated};
use synod_types::NodeId;

use super::commands::{PATIENCE, certificate, key_file};
use super::processes::Processes;

/// A request of HTTP.
pub struct Call<'a> {
    pub method: &'a str,
    pub path: &'a str,
    pub headers: Vec<(&'a str, String)>,
    pub body: &'a [u8],
}

impl<'a> Call<'a> {
    fn linearizable(method: &'a str, path: &'a str, body: &'a [u8]) -> Self {
        Self { method, path, headers: vec![("synod-consistency", "linearizable".into())], body }
    }
}

impl Processes<'_> {
    /// Makes one attempt. If no response arrives, the status is 0, and the body has the error.
    pub fn call(&self, actor: Actor, node: NodeId, call: &Call<'_>) -> Response {
        let exchange = || {
            let machine = self.find(node).ok_or(std::io::ErrorKind::HostUnreachable)?;
            let idle = machine.connections.lock().unwrap().remove(&actor.key);
            let mut client = match idle {
                Some(client) => client,
                None => Client::connect(&machine.client_address(), &self.load_identity(actor))?,
            };
            let headers: Vec<_> = call.headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
            let response = client.send(call.method, call.path, &headers, call.body)?;
            machine.connections.lock().unwrap().insert(actor.key, client);
            std::io::Result::Ok(response)
        };
        exchange().unwrap_or_else(|error| Response { status: 0, headers: Vec::new(), body: error.to_string().into() })
    }

    /// Asks a node once, as a member.
    pub fn probe(&self, node: NodeId, path: &str) -> Response {
        self.call(self.consortium().members()[0], node, &Call::linearizable("GET", path, b""))
    }

    /// A linearizable read at this node, or at any.
    pub fn get(&self, actor: Actor, path: &str, node: Option<NodeId>) -> Checked<Response> {
        let call = Call::linearizable("GET", path, b"");
        let response = repeat(PATIENCE, is_temporary, || self.call(actor, node.unwrap_or(self.any_node()), &call));
        if is_temporary(&response) {
            return violated("the network answers reads", format!("{} for {path}", response.text()));
        }
        Ok(response)
    }

    /// The JSON that a member must get at `path`.
    pub fn get_json(&self, path: &str, node: Option<NodeId>) -> Checked<Value> {
        let response = self.get(self.consortium().members()[0], path, node)?;
        if response.status != 200 {
            return violated("the network answers reads", format!("{} for {path}", response.text()));
        }
        Ok(response.json())
    }

    /// Sends a request to random nodes with one ID and one expiry. Both have their own header, which all releases understand.
    pub fn call_adapter(&self, actor: Actor, request: &Request) -> Response {
        let method = match request.method {
            Method::Get => "GET",
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Delete => "DELETE",
        };
        let path = format!("/app/{}/{}", request.adapter, request.target);
        let request_id = format!("{:032x}", self.next_number());
        let mut must_sign = self.consortium().requires_signatures && request.method != Method::Get;
        // Members may just have added the adapter, or have switched signed requests on.
        let is_early = |response: &Response| ["NoSuchAdapter", "SignatureRequired"].contains(&&*response.error_code());
        let mut expiry = None;
        let attempt = || {
            if expiry.is_none() && request.method != Method::Get {
                let commit = self.probe(self.any_node(), "/node/commit");
                if commit.status != 200 {
                    return commit;
                }
                let committed: synod_types::TxId = commit.header("synod-txid").unwrap().parse().unwrap();
                expiry = Some(synod_types::Expiry::of_new_request(committed.seqno));
            }
            let mut call = Call::linearizable(method, &path, &request.body);
            call.headers.push(("synod-request-id", request_id.clone()));
            call.headers.extend(expiry.map(|expiry| ("synod-expiry", expiry.to_string())));
            if must_sign {
                call.headers.push(("synod-signature", self.signature(actor, &request_id, &call)));
            }
            let response = self.call(actor, self.any_node(), &call);
            must_sign |= response.error_code() == "SignatureRequired";
            response
        };
        repeat(RETRY_TIME_MAX, |response| is_temporary(response) || is_early(response), attempt)
    }

    /// The value of `synod-signature`, by the section "Signed requests" of the HTTP reference.
    fn signature(&self, actor: Actor, request_id: &str, call: &Call<'_>) -> String {
        let certificate = Certificate::from_pem(&self.synod.read(&certificate(actor))).unwrap();
        let now = UNIX_EPOCH.elapsed().unwrap().as_micros();
        let lines = [
            "synod signed request v1",
            self.id.get().expect("the network is founded"),
            &sha256(&[certificate.der()]).to_hex(),
            request_id,
            &now.to_string(),
            &format!("{} {}", call.method, call.path),
            &sha256(&[call.body]).to_hex(),
        ];
        let key = ActorKey::from_pem(&self.synod.read(&key_file(actor))).unwrap();
        let signature = key.sign(lines.join("\n").as_bytes());
        format!("{now}:{}", signature.0.map(|byte| format!("{byte:02x}")).concat())
    }

    fn load_identity(&self, actor: Actor) -> Identity {
        Identity::load(&self.synod.folder.join(certificate(actor)), &self.synod.folder.join(key_file(actor)))
    }

    fn any_node(&self) -> NodeId {
        let listed = self.consortium().listed();
        listed[self.below(listed.len())]
    }
}

/// Whether the manual says to try again, or to try another node.
pub fn is_temporary(response: &Response) -> bool {
    matches!(response.status, 0 | 503) || response.error_code() == "Archived"
}

/// Returns the first response that is final, or the last one within `time`.
fn repeat(time: Duration, is_open: impl Fn(&Response) -> bool, mut attempt: impl FnMut() -> Response) -> Response {
    let until = Instant::now() + time;
    let mut pause = RETRY_PAUSE_MIN;
    loop {
        let response = attempt();
        if !is_open(&response) || Instant::now() >= until {
            return response;
        }
        thread::sleep(pause);
        pause = RETRY_PAUSE_MAX.min(2 * pause);
    }
}

/// The manual's limit on retries with one request ID.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);

/// The pause between two attempts doubles from the first value to the second, so that long waits cost little.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(20);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);
