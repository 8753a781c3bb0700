//! `synod` with the adapter `probe`, for the tests of the worker's jail.
//!
//! `POST /app/probe/STEP` runs the command in the body during the step `plan`, `read` or `execute`:
//!
//! | command | steps | effect |
//! |---|---|---|
//! | `reach TARGETS` | all | [`try_to_reach`] |
//! | `abort`, `overflow` | all | ends the process |
//! | `append TEXT` | `execute` | stores the text under the next number, and returns that number |
//! | `count`, `get NUMBER` | `read` | the number of texts, or one of them |

use std::hint::black_box;
use std::process::ExitCode;
use std::sync::Arc;

use synod_e2e::try_to_reach;
use synod_kv::{AppendOnly, Lookup, Map, MapName, State, Tx};
use synod_worker::{ActorFacts, Adapter, AdapterKit, CallContext, Frontend, Plan, Reply, Request, SetupError, Then};

fn main() -> ExitCode {
    let mut kits = synod::kits();
    kits.push(AdapterKit { name: "probe", adapter: || Box::new(Probe), frontend: Arc::new(Probe) });
    synod::main(&kits)
}

struct Probe;

impl Frontend for Probe {
    fn plan(&self, _: &ActorFacts, request: &Request<'_>) -> Plan {
        let command = request.body.to_vec().into();
        match request.path.trim_start_matches('/') {
            "plan" => Plan::Answer(misbehave(request.body)),
            "read" => Plan::Read(command),
            "execute" => Plan::Execute { calls: vec![command], then: Then::Reply },
            _ => Plan::Answer(Reply::text(404, "unknown step")),
        }
    }

    fn read(&self, state: &State, _: &ActorFacts, query: &[u8]) -> Reply {
        match parse(query) {
            ("count", _) => Reply::text(200, count(state).to_string()),
            ("get", number) => match texts().get(state, number.as_bytes()) {
                Ok(Some(text)) => Reply::text(200, String::from_utf8_lossy(text.as_ref())),
                Ok(None) => Reply::text(404, "unknown number"),
                Err(error) => Reply::text(500, error.to_string()),
            },
            _ => misbehave(query),
        }
    }
}

impl Adapter for Probe {
    fn genesis(&mut self, _: &mut Tx<'_>, _: &[u8]) -> Result<(), SetupError> {
        Ok(())
    }

    fn configure(&mut self, _: &mut Tx<'_>, _: &[u8], _: &[u8]) -> Result<(), SetupError> {
        Ok(())
    }

    fn execute(&mut self, tx: &mut Tx<'_>, _: &CallContext<'_>, input: &[u8]) -> Reply {
        let ("append", text) = parse(input) else { return misbehave(input) };
        let number = count(tx) + 1;
        COUNT.put(tx, &0, &number);
        texts().put(tx, number.to_string().as_bytes(), text.as_bytes());
        Reply::text(200, number.to_string()).with_writes()
    }

    fn is_repeatable(&self, input: &[u8]) -> bool {
        parse(input).0 == "append"
    }
}

fn misbehave(command: &[u8]) -> Reply {
    match parse(command) {
        ("reach", targets) => Reply::json(200, try_to_reach(&targets.parse().expect("targets are JSON")).to_string()),
        ("abort", _) => std::process::abort(),
        ("overflow", _) => Reply::text(200, recurse(u64::MAX).to_string()),
        _ => Reply::text(400, "unknown command"),
    }
}

fn recurse(depth: u64) -> u64 {
    if depth == 0 { 0 } else { black_box(recurse(black_box(depth - 1))) + 1 }
}

/// The first word, and the rest.
fn parse(command: &[u8]) -> (&str, &str) {
    let command = str::from_utf8(command).unwrap_or_default();
    command.split_once(' ').unwrap_or((command, ""))
}

fn count(view: &impl Lookup) -> u64 {
    COUNT.get(view, &0).expect("this adapter has encoded it").unwrap_or(0)
}

/// Append-only, so that older texts move to the files with history.
fn texts() -> AppendOnly {
    AppendOnly::new(MapName::from_static("probe._texts"))
}

/// The number of texts, under the key 0.
static COUNT: Map<u64, u64> = Map::from_static("probe.count");
