//! An approved source with a secret, and an answered question.
//!
//! The secret is bound to the source's origin, so the origin cannot contain a port that the system chooses. It has a reserved
//! name instead, and a proxy leads the nodes to the server of each run.

use std::sync::{Arc, Mutex};

use rcgen::KeyPair;
use serde_json::json;
use synod_crypto::ActorKey;
use synod_e2e::Sandbox;

use super::network::{read_notes, reconfigure, seed, write_notes};
use crate::sources::server::{Server, Trick, Tunnels, ok, proxy};
use crate::sources::world::World;

pub fn record(sandbox: Sandbox) -> Sandbox {
    let server = start_server(r#"{"USD": 1.25}"#);
    let world = World::new(connect(sandbox, &server));
    let source = Server { origin: format!("https://{HOST}"), ..server };
    let credential = world.credential(&source.origin, SECRET);
    world.decide(&[world.approval("rates", &source, &credential)]);
    assert_eq!(world.get("rates", "/v1/rates", "/USD"), "Answered 200 1.25");
    write_notes(&world.sandbox, "source", &json!({"contract": world.contract}));
    world.sandbox
}

/// The contract still has the old answer. Voters fetch a new one, and send the old secret.
pub fn check(sandbox: Sandbox) -> Sandbox {
    let notes = read_notes(&sandbox, "source");
    let server = start_server(r#"{"USD": 1.5}"#);
    let world = World::resume(connect(sandbox, &server), notes["contract"].as_str().unwrap(), 1);
    assert_eq!(world.answer(1).text, "Answered 200 1.25");
    assert_eq!(world.get("rates", "/v1/today", "/USD"), "Answered 200 1.5");

    let requests = server.requests();
    assert!(requests.len() >= 3, "three of four voters must agree: {requests:?}");
    for request in requests {
        assert!(request.starts_with("GET /v1/today "), "the old question is not repeated: {request}");
        assert!(request.contains(&format!("\r\nauthorization: {SECRET}\r\n")), "{request}");
    }
    world.sandbox
}

fn start_server(body: &'static str) -> Server {
    let authority_key = KeyPair::from_pem(&ActorKey::from_seed(&seed("source")).expose_pem()).unwrap();
    Server::named(HOST, authority_key, move |_, tls| ok(tls, body))
}

/// Restarts the nodes with a proxy that connects them to `server`.
fn connect(sandbox: Sandbox, server: &Server) -> Sandbox {
    let tunnels = Arc::new(Mutex::new(Tunnels::default()));
    tunnels.lock().unwrap().trick = Trick::Divert(server.address().into());
    reconfigure(sandbox, "source_proxy", proxy(&tunnels).into())
}

const HOST: &str = "rates.invalid";

const SECRET: &str = "Bearer recorded-credential";
