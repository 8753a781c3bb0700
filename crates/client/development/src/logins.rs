//! Real logins, which live by the machine's clock and outside the chain's state.
//!
//! Tools sign their messages with that clock, and keep a token while tests travel in time or revert to a snapshot. So the adapter
//! checks each login in a preview, and its records are kept here. A read then gets a copy of the state with the sessions of its tokens.

use std::collections::HashMap;

use serde_json::Value;
use synod_evm::LOGIN_TOKEN_DIGITS;
use synod_evm::development::Session;
use synod_kv::{State, WriteSet};
use synod_types::{Decode as _, Seqno, Time};
use synod_worker::ActorFacts;

use crate::ledger::Ledger;
use crate::rpc::Answer;

/// The logins so far.
#[derive(Default)]
pub(crate) struct Logins {
    /// All that the adapter has written for logins and revocations.
    writes: WriteSet,
    /// A state with these writes.
    records: State,
    /// The seqno of the chain at each token's login. A later `endLogins` of its account ends it.
    begun_at: HashMap<String, Seqno>,
}

impl Logins {
    /// Answers `synod_login` or `synod_revoke`. `credential` is the end of the adapter's path.
    pub(crate) fn change(
        &mut self,
        ledger: &mut Ledger,
        actor: ActorFacts,
        credential: &str,
        request: (&str, &[Value]),
        wall: Time,
    ) -> Answer {
        let planned = ledger.plan(actor, credential, request, wall);
        let result = ledger.preview(|ledger| {
            if !self.writes.is_empty() {
                ledger.apply(&self.writes);
            }
            let outcomes = ledger.execute(planned.calls(), wall);
            for writes in outcomes.iter().filter_map(|outcome| outcome.write_set.as_ref()) {
                self.writes.merge(WriteSet::from_bytes(writes).expect("the worker has encoded them"));
            }
            ledger.respond(planned, ledger.state(), &outcomes)
        })?;
        self.records = State::default();
        self.records.apply(&self.writes, Seqno(1));
        if let Value::String(token) = &result {
            self.begun_at.insert(token.clone(), ledger.seqno());
        }
        Ok(result)
    }

    /// The sessions of joined tokens, each with the seqno of its login. `None` if a token is not valid.
    pub(crate) fn sessions(&self, tokens: &str, actor: ActorFacts, wall: Time) -> Option<Vec<(Session, Seqno)>> {
        let session = |token: &[u8]| {
            let token = str::from_utf8(token).ok()?.to_ascii_lowercase();
            Some((Session::of_token(&self.records, &token, actor.id, wall)?, *self.begun_at.get(&token)?))
        };
        tokens.as_bytes().chunks(LOGIN_TOKEN_DIGITS).map(session).collect()
    }

    /// Notes that the chain has gone back to `seqno`, so that all its further transactions come after the logins.
    pub(crate) fn on_revert(&mut self, seqno: Seqno) {
        for begun_at in self.begun_at.values_mut() {
            *begun_at = seqno.min(*begun_at);
        }
    }
}
