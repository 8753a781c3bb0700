//! The test kit runs a correct adapter, and finds the mistakes that would get an honest leader accused.

use std::sync::Arc;
use std::time::Duration;

use synod_adapter::testing::{TestNetwork, member, participant};
use synod_adapter::{
    ActorFacts, Adapter, AdapterKit, Bytes, CallContext, Due, Frontend, Map, Method, Plan, Reply, Request, SetupError,
    State, Then, Time, Tx,
};

static COUNT: Map<(), u64> = Map::from_static("counter.count");

/// Each segment of a request's path is a call. Some calls wrongly use the field.
#[derive(Default)]
struct Counter {
    calls_seen: u64,
}

impl Adapter for Counter {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        let refused = |_| SetupError { adapter: "counter", reason: "not a number".into() };
        COUNT.put(tx, &(), &String::from_utf8_lossy(settings).parse().map_err(refused)?);
        Ok(())
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        self.calls_seen += 1;
        let count = match input {
            b"add" => COUNT.get(tx, &()).ok().flatten().unwrap_or(0) + 1,
            b"store-field" | b"unrepeatable" => self.calls_seen,
            b"show-field" => return Reply::text(200, self.calls_seen.to_string()),
            _ => return Reply::text(400, self.calls_seen.to_string()),
        };
        COUNT.put(tx, &(), &count);
        Reply::text(200, format!("{:?}", context.actor.kind)).with_writes()
    }

    fn is_repeatable(&self, input: &[u8]) -> bool {
        input != b"unrepeatable"
    }
}

impl Frontend for Counter {
    fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
        if request.method == Method::Get {
            return Plan::Read(request.query.to_owned().into());
        }
        let calls = request.path.split('/').map(|call| call.to_owned().into()).collect();
        Plan::Execute { calls, then: Then::Finish(Bytes::new()) }
    }

    fn read(&self, state: &State, _actor: &ActorFacts, unit: &[u8]) -> Reply {
        let count = COUNT.get(state, &()).ok().flatten().unwrap_or(0);
        Reply::text(200, format!("{count}{}", String::from_utf8_lossy(unit)))
    }

    fn verify(&self, input: &[u8]) -> bool {
        input != b"doubted"
    }

    fn due(&self, _state: &State, _now: Time) -> Vec<Due> {
        vec![Due { actor: member("north").id, call: "add".into() }]
    }

    fn may_be_due(&self, input: &[u8]) -> bool {
        input == b"add"
    }
}

fn kit() -> AdapterKit {
    AdapterKit { name: "counter", adapter: || Box::<Counter>::default(), frontend: Arc::new(Counter::default()) }
}

/// A network after a request to each path.
fn after(paths: &[&str]) -> TestNetwork {
    let mut network = TestNetwork::new(kit(), "10").expect("it is a number");
    for path in paths {
        network.request(member("north"), Method::Post, path, "");
    }
    network
}

#[test]
fn reads_see_the_genesis_and_all_calls() {
    assert_eq!(after(&["add/add", "add"]).get(participant("south"), "?kg").body, "13kg");
}

#[test]
fn refused_settings_have_no_effect() {
    assert!(TestNetwork::new(kit(), "ten").is_err());
    let mut network = after(&[]);
    network.configure("20").unwrap();
    assert_eq!(network.configure("thirty").unwrap_err().reason, "not a number");
    assert_eq!(COUNT.get(network.state(), &()).unwrap(), Some(20));
}

#[test]
fn scheduled_calls_run_and_leave_a_fork_alone() {
    let mut network = after(&["add"]);
    let fork = network.fork();
    assert_eq!(network.advance(Duration::from_secs(5))[0].body, "Member");
    assert_eq!(network.now(), fork.now().after(Duration::from_secs(5)));
    assert_eq!(network.seqno(), fork.seqno().next());
}

#[test]
fn refusals_and_unrepeatable_calls_may_differ() {
    after(&["add", "refused"]).without_cosigners().request(member("north"), Method::Post, "unrepeatable", "");
}

#[test]
#[should_panic = "co-signers refuse this call"]
fn calls_must_be_repeatable_by_default() {
    after(&["unrepeatable"]);
}

#[test]
#[should_panic = "differs in the map counter.count"]
fn a_write_must_not_depend_on_a_field() {
    after(&["add", "store-field"]);
}

#[test]
#[should_panic = "another node gets other writes"]
fn a_call_without_writes_must_not_affect_the_next() {
    after(&["show-field/store-field"]);
}

#[test]
#[should_panic = "another node gets another reply"]
fn a_reply_without_writes_must_repeat_too() {
    after(&["add", "add/show-field"]);
}

#[test]
#[should_panic = "denies a genuine call"]
fn the_frontend_must_accept_its_own_calls() {
    after(&["doubted"]);
}
