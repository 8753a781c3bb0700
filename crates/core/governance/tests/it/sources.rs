//! Sources in the constitution.

use synod_governance::document::{Document, to_toml};
use synod_governance::entries::AdapterEntry;
use synod_governance::protocol::{SHARED_WORK, WIDE_AREA};
use synod_governance::*;

use crate::world::*;

fn network(org: &Org, protocol: u32) -> World {
    let mut constitution = constitution(&[org]);
    constitution.adapters.push(AdapterEntry { name: name("evm"), settings: Default::default() });
    set_rules(&mut constitution);
    World::of(&Constitution { protocol: Some(protocol), ..constitution })
}

/// A valid approval, in which the lines of `changes` replace those with the same keys.
fn approval(org: &Org, changes: &str) -> Action {
    let text =
        "action = 'approve_source'\nname = 'rates'\norigin = 'https://a.example'\npaths = ['/v1/']\naskers = ['evm']";
    let mut fields: toml::Table = text.parse().unwrap();
    fields.insert("roots".into(), toml::Value::try_from([org.add().certificate]).unwrap());
    fields.extend(changes.parse::<toml::Table>().unwrap());
    fields.try_into().unwrap()
}

fn refusal(world: &mut World, org: &Org, action: Action) -> String {
    let Err(Refused::Actions { reasons }) = world.propose(org, vec![action]) else { panic!("it is not refused") };
    reasons.iter().map(ToString::to_string).collect()
}

#[test]
fn a_source_is_approved_shown_and_removed() {
    let org = Org::new("Alpha");
    let mut world = network(&org, SHARED_WORK);
    let all = format!(
        "methods = ['post']\nactors = ['{}']\nagreement = 'median'\ncredential = {{ header = 'x-key', encrypted = '00' }}",
        org.id().to_hex()
    );
    for changes in ["", &all] {
        assert_eq!(world.decide(&[&org], vec![approval(&org, changes)]), Status::Accepted);
        let shown = Constitution::from_state(&world.state).unwrap().unwrap();
        assert_eq!(Vec::from_iter(shown.sources.iter().cloned().map(Action::ApproveSource)), [approval(&org, changes)]);
        assert_eq!(Document::parse(&to_toml(&shown)).unwrap().constitution(), &shown);
    }
    let remove = || Action::RemoveSource(RemoveSource { name: name("rates") });
    assert_eq!(world.decide(&[&org], vec![remove()]), Status::Accepted);
    assert!(refusal(&mut world, &org, remove()).contains("source"));
}

#[test]
fn a_flawed_source_is_refused_with_its_reason() {
    let org = Org::new("Alpha");
    assert!(refusal(&mut network(&org, WIDE_AREA), &org, approval(&org, "")).contains("protocol 5"));
    let mut world = network(&org, SHARED_WORK);
    for (change, reason) in [
        ("origin = 'http://a.example'", "its origin"),
        ("origin = 'https://a.example/'", "its origin"),
        ("paths = []", "paths"),
        ("paths = ['/v1/../']", "paths"),
        ("paths = ['/v1?a']", "paths"),
        ("paths = ['/v1/*']", "paths"),
        ("actors = []", "actors"),
        ("methods = []", "a method"),
        ("askers = ['0xab']", "askers"),
        ("askers = ['evm/']", "askers"),
        ("roots = []", "roots"),
        ("credential = { header = 'host', encrypted = '00' }", "credential"),
        ("timeout_ms = 30001", "timeout_ms"),
        ("requests_per_minute = 0", "requests_per_minute"),
        ("response_bytes_max = 65537", "response_bytes_max"),
    ] {
        let refused = refusal(&mut world, &org, approval(&org, change));
        assert!(refused.contains(reason), "{change}: {refused}");
    }
}

#[test]
fn several_secrets_need_protocol_6() {
    let org = Org::new("Alpha");
    let line = |label, purpose| {
        format!(
            "credential.{label} = {{ origin = 'https://a.example', purpose = {{ {purpose} }}, encrypted = '00' }}\n"
        )
    };
    let lines = line("a", "oauth = { token_url = 'https://b.example/token', client_id = 'c' }")
        + &line("b", "query = '$$app.key'");
    assert!(refusal(&mut network(&org, SHARED_WORK), &org, approval(&org, &lines)).contains("protocol 6"));
    let mut world = network(&org, protocol::LIFETIMES);
    for purpose in
        ["query = '$$app.key'", "query = 'a=b'", "header = 'authorization'", "header = 'host'", "certificate = []"]
    {
        let flawed = approval(&org, &(line("c", purpose) + &lines));
        assert!(refusal(&mut world, &org, flawed).contains("credential"), "{purpose}");
    }
    assert_eq!(world.decide(&[&org], vec![approval(&org, &lines)]), Status::Accepted);
    let shown = Constitution::from_state(&world.state).unwrap().unwrap();
    assert_eq!(Document::parse(&to_toml(&shown)).unwrap().constitution(), &shown);
}
