//! The web console: the state of a network, its governance and its ledger, for people.
//!
//! The console is a client like any other. It has one identity, and shows only what the nodes let this identity read. The gateway
//! serves it: it owns the sockets, decides who gets in, and passes requests to [`Console::respond`].
//!
//! Pages are complete HTML from the server, and forms work without JavaScript. One small script keeps the first page moving.
//! Participants control much of what pages show, so templates escape all text, and the content security policy allows nothing
//! inline and no other origin.

mod abi;
mod audit;
mod bitcoin;
mod constitution;
mod format;
mod ledger;
mod now;
mod proposals;
mod response;
mod roster;
mod sandbox;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::request::Parts;
use http::{Method, StatusCode};
use synod_client::Client;
use tokio::sync::Semaphore;
use tokio::time::timeout;

pub use abi::{AbiRefused, Abis};
pub use audit::{AuditReport, AuditedTransaction};
pub use response::{Body, Response, is_same_origin};
use response::{Form, Problem, Reply, WayBack};
pub use sandbox::Sandbox;

/// The optional parts of a console.
#[derive(Default)]
pub struct Options {
    /// The interfaces with which calls and events are decoded.
    pub abis: Abis,
    /// The controls of a sandbox, whose visitors may load the network, kill nodes, and vote as any member.
    pub sandbox: Option<Arc<dyn Sandbox>>,
}

/// The console of one network, for one identity.
pub struct Console {
    client: Client,
    /// Has connections of its own, which the load of applications does not delay.
    governance: Client,
    /// The path of the first page, with a slash at the end.
    base: String,
    options: Options,
    live: now::Live,
    roster: roster::RosterCache,
    /// The ids of the proposals that a page has seen, ascending. Nodes list proposals from the oldest on. With these ids, the next page
    /// need not read them all again.
    proposal_ids: Mutex<Vec<u64>>,
    pages: Semaphore,
}

impl Console {
    /// A console at the path `base`, such as `/console/`. It follows the changes of the nodes and the identity of `client`.
    pub fn new(client: Client, base: String, options: Options) -> Self {
        Self {
            governance: client.governance(),
            client,
            base,
            options,
            live: now::Live::default(),
            roster: roster::RosterCache::default(),
            proposal_ids: Mutex::default(),
            pages: Semaphore::new(PAGES_AT_ONCE_MAX),
        }
    }

    /// The path of the first page.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Samples the network while pages are open. Runs until it is dropped.
    pub async fn run(&self) {
        self.live.run(self).await;
    }

    /// Responds to a request for `path`, which is relative to [`Self::base`]. The caller must have authenticated the user.
    pub async fn respond(&self, head: &Parts, path: &str, body: &[u8]) -> Response {
        let segments: Vec<_> = path.split_terminator('/').collect();
        let reply = async {
            match head.method {
                Method::GET => self.get(&segments, &Form::parse(head.uri.query().unwrap_or_default().as_bytes())).await,
                Method::POST if response::is_same_origin(&head.headers) => {
                    self.post(&segments, &Form::parse(body)).await
                }
                Method::POST => Err(Problem::new(
                    StatusCode::FORBIDDEN,
                    "another site has sent this form",
                    "use the console's own pages",
                )),
                _ => {
                    Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "the method is not supported", "use GET or POST"))
                }
            }
        };
        let reply = timeout(RESPONSE_TIME_MAX, reply).await.unwrap_or_else(|_| {
            let hint = match head.method {
                Method::GET => "the page Now shows whether there is a leader, and which nodes respond",
                _ => "the request may still take effect: check before you repeat it",
            };
            Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, "the network did not respond in time", hint))
        });
        response::secured(reply.unwrap_or_else(|problem| problem.page(self.page("error", "Error"))))
    }

    async fn get(&self, path: &[&str], query: &Form) -> Reply {
        match path {
            ["events"] => return self.live.events(),
            ["console.css"] => return Ok(response::file("text/css; charset=utf-8", STYLE)),
            ["live.js"] => return Ok(response::file("text/javascript", include_str!("../assets/live.js"))),
            ["icon.svg"] => return Ok(response::file("image/svg+xml", include_str!("../assets/icon.svg"))),
            _ => {}
        }
        self.roster.refresh(self.governance()).await;
        if path.is_empty() {
            return now::page(self).await;
        }
        let _turn = self.pages.acquire().await.expect("the semaphore is never closed");
        match path {
            ["proposals"] => proposals::list(self, query.optional("before")?).await,
            ["proposals", id] => proposals::one(self, response::parse(id)?).await,
            ["proposals", id, "actions"] => proposals::actions(self, response::parse(id)?).await,
            ["bitcoin"] => bitcoin::page(self).await,
            ["constitution"] => constitution::page(self).await,
            ["constitution.toml"] => constitution::file(self).await,
            ["transactions", txid] => ledger::transaction(self, response::parse(txid)?).await,
            ["transactions", txid, "receipt"] => ledger::receipt(self, response::parse(txid)?).await,
            ["ledger", rest @ ..] => ledger::route(self, rest, query).await,
            _ => Err(Problem::no_such_page()),
        }
    }

    async fn post(&self, path: &[&str], form: &Form) -> Reply {
        match (path, &self.options.sandbox) {
            (["proposals", id, "ballot"], _) => {
                let id = response::parse(id)?;
                proposals::vote(self, id, form).await.map_err(|problem| problem.with_way_back(WayBack::Proposal(id)))
            }
            (["ledger", instance, "transactions", hash, "audit"], _) => {
                let _turn = self.pages.acquire().await.expect("the semaphore is never closed");
                ledger::audit(self, instance, response::parse(hash)?, form).await
            }
            (["sandbox", control], Some(sandbox)) => sandbox::control(self, &**sandbox, control).await,
            _ => Err(Problem::no_such_page()),
        }
    }

    /// The client for governance and for the status of nodes.
    fn governance(&self) -> &Client {
        self.governance.adopt(&self.client);
        &self.governance
    }

    /// What the layout needs. `section` is the current entry of the navigation.
    fn page(&self, section: &'static str, title: impl Into<String>) -> Page<'_> {
        let roster = self.roster.get();
        Page {
            base: &self.base,
            section,
            title: title.into(),
            network: roster.network.clone(),
            identity: roster.organisation(&self.client),
            is_sandbox: self.options.sandbox.is_some(),
        }
    }

    fn redirect(&self, path: &str) -> Reply {
        Ok(response::redirect(&format!("{}{path}", self.base)))
    }
}

/// The data of `layout.html`.
struct Page<'c> {
    base: &'c str,
    section: &'static str,
    title: String,
    /// The name of the network. It is empty until a node has sent the constitution.
    network: String,
    /// The name of the organisation for which the console acts.
    identity: String,
    is_sandbox: bool,
}

const STYLE: &str = include_str!("../assets/console.css");

/// The largest form of the console, in bytes. A ballot has some 200.
pub const FORM_BYTES_MAX: usize = 4 << 10;

/// The pages that the console reads from the nodes at once. Others wait, so that the gateway's tools keep their connections.
const PAGES_AT_ONCE_MAX: usize = 4;

/// How long a page of the console may take: several elections.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
