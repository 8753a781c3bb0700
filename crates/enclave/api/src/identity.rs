//! Client authentication: which actor a session authenticates as, and for how long.
//!
//! The TLS handshake proves that the client holds the key of its leaf certificate. The presented chain must then lead
//! to an actor in the governance tables: see [`synod_governance::identity`]. This check runs once per session, and
//! again when a governance transaction changes the entries that it depends on. A session ends
//!
//! - when the first certificate between its leaf and its actor expires;
//! - when a governance transaction removes the actor or invalidates the chain: a replaced certificate, changed pins,
//!   a revocation, or a nearer certificate that belongs to another actor.
//!
//! This node may lag behind the leader. Each request therefore carries a [`SessionValidity`]: the seqno of the governance
//! tables used for authentication, and the time until which it is valid. If the leader knows of later changes, it
//! asks for reauthentication. The session then checks the chain against up-to-date tables and submits the request
//! again.
//!
//! An actor whose registered certificate has expired can still connect to renew it: see [`Scope`].
//!
//! # Time
//! Expiry is checked against the [`Calendar`]: the later of this enclave's clock and the latest block's time.

use std::sync::Arc;
use std::time::Duration;

use synod_crypto::Certificate;
use synod_crypto::chain::{ACTORS, ChainRefused};
use synod_governance::{AuthDependencies, Caller, IdentityRefused, Read, Scope, Tables, identify};
use synod_node::{Refusal, SessionValidity};
use synod_transport::{Calendar, Lock};
use synod_types::{ActorId, Time};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::committed::governance_tables::GovernanceSnapshot;
use crate::http::error::Failure;
use crate::service::Service;

/// The authentication of one session, with the tables to watch for changes.
pub struct Identity {
    client: Arc<AuthenticatedClient>,
    tables: watch::Receiver<Arc<GovernanceSnapshot>>,
}

/// An authenticated client, shared by the requests of its session.
pub struct AuthenticatedClient {
    presented: Vec<Vec<u8>>,
    exporter: [u8; 32],
    key_exchange: KeyExchange,
    /// The actor id of each presented certificate.
    ids: Vec<ActorId>,
    actor: ActorId,
    authentication: Lock<Authentication>,
}

/// The result of the last check.
struct Authentication {
    grounds: AuthDependencies,
    validity: SessionValidity,
    scope: Scope,
}

/// What protects a connection against a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyExchange {
    /// ML-KEM and a curve.
    Hybrid,
    /// A curve alone.
    Classical,
}

impl KeyExchange {
    fn check(self, tables: &GovernanceSnapshot) -> Result<(), Failure> {
        if self == Self::Hybrid || Tables::new(&tables.state).mode().is_ok_and(|mode| !mode.requires_hybrid_tls()) {
            return Ok(());
        }
        let message = "members require the key exchange X25519MLKEM768, which the client has not offered";
        Err(Failure::new(
            403,
            "HybridTlsRequired",
            message,
            "use OpenSSL 3.5 or later, or a gateway on the same machine",
        ))
    }
}

impl Identity {
    /// Like [`Self::authenticate_over`], with the hybrid key exchange.
    #[cfg(test)]
    pub fn authenticate(service: &Service, presented: Vec<Vec<u8>>, exporter: [u8; 32]) -> Result<Self, Failure> {
        Self::authenticate_over(service, presented, exporter, KeyExchange::Hybrid)
    }

    /// Authenticates the client that presented this chain, leaf first, on the TLS connection with this `tls-exporter` value.
    ///
    /// # Errors
    /// If the chain authenticates no actor, or members require the hybrid key exchange and the connection lacks it.
    pub fn authenticate_over(
        service: &Service,
        presented: Vec<Vec<u8>>,
        exporter: [u8; 32],
        key_exchange: KeyExchange,
    ) -> Result<Self, Failure> {
        let mut tables = service.committed.tables.subscribe();
        let snapshot = Arc::clone(&tables.borrow_and_update());
        let caller = look_up(&snapshot, &service.committed.calendar, &presented)?;
        key_exchange.check(&snapshot)?;
        // Certificates up to the actor's own are well-formed. Later ones have no effect.
        let id =
            |der: &Vec<u8>| Certificate::from_der(der.clone()).map_or_else(|_| ActorId::default(), |it| it.actor_id());
        let ids: Vec<_> = presented.iter().map(id).collect();
        let validity = SessionValidity { seqno: snapshot.txid.seqno, valid_until: caller.valid_until };
        let grounds = AuthDependencies::of(&snapshot.state, &ids);
        let authentication = Lock::new(Authentication { grounds, validity, scope: caller.scope });
        Ok(Self {
            client: Arc::new(AuthenticatedClient {
                presented,
                exporter,
                key_exchange,
                ids,
                actor: caller.actor,
                authentication,
            }),
            tables,
        })
    }

    /// The authenticated client.
    pub const fn client(&self) -> &Arc<AuthenticatedClient> {
        &self.client
    }

    /// Completes when the authentication ends, with the reason.
    pub async fn ended(mut self, service: &Service) -> &'static str {
        loop {
            let expired = expired(&service.committed.calendar, self.client.validity().valid_until);
            tokio::select! {
                biased;
                changed = self.tables.changed() => {
                    if changed.is_err() || self.client.reauthenticate(service).is_err() {
                        return "the client's certificates no longer authenticate its actor";
                    }
                }
                () = expired => return "the client's certificates have expired",
            }
        }
    }
}

impl AuthenticatedClient {
    /// The actor that the client authenticates as.
    pub const fn actor(&self) -> ActorId {
        self.actor
    }

    /// The certificates that the client has presented, leaf first.
    pub fn presented(&self) -> &[Vec<u8>] {
        &self.presented
    }

    /// The connection's `tls-exporter` value (RFC 9266).
    pub const fn exporter(&self) -> [u8; 32] {
        self.exporter
    }

    /// The validity to submit with requests.
    pub fn validity(&self) -> SessionValidity {
        self.authentication.lock().validity
    }

    /// Checks that the client may access more than governance and the node's status.
    ///
    /// # Errors
    /// If its actor's registered certificate has expired.
    pub fn check_scope(&self) -> Result<(), Failure> {
        match self.authentication.lock().scope {
            Scope::Full => Ok(()),
            Scope::Renewal => Err(failure(&ChainRefused::Expired { whose: ACTORS }.into())),
        }
    }

    /// Repeats the authentication with the current tables and time.
    ///
    /// # Errors
    /// If the client no longer authenticates as its actor.
    pub fn reauthenticate(&self, service: &Service) -> Result<SessionValidity, Failure> {
        let mut authentication = self.authentication.lock();
        let snapshot = service.committed.tables.latest();
        self.key_exchange.check(&snapshot)?;
        let grounds = AuthDependencies::of(&snapshot.state, &self.ids);
        // Skip the chain validation if nothing that it depends on has changed.
        if grounds != authentication.grounds || authentication.validity.valid_until < service.committed.calendar.now() {
            let caller = look_up(&snapshot, &service.committed.calendar, &self.presented)?;
            if caller.actor != self.actor {
                return Err(Refusal::NotAuthorized.into());
            }
            authentication.validity.valid_until = caller.valid_until;
            authentication.scope = caller.scope;
            authentication.grounds = grounds;
        }
        authentication.validity.seqno = snapshot.txid.seqno;
        Ok(authentication.validity)
    }

    /// A client that is authenticated without certificates.
    #[cfg(test)]
    pub fn known(actor: ActorId) -> Arc<Self> {
        let validity = SessionValidity { valid_until: Time(u64::MAX), ..SessionValidity::default() };
        let grounds = AuthDependencies::of(&synod_kv::State::default(), &[]);
        let authentication = Lock::new(Authentication { grounds, validity, scope: Scope::Full });
        Arc::new(Self {
            presented: Vec::new(),
            exporter: [0; 32],
            key_exchange: KeyExchange::Hybrid,
            ids: Vec::new(),
            actor,
            authentication,
        })
    }
}

fn look_up(snapshot: &GovernanceSnapshot, calendar: &Calendar, presented: &[Vec<u8>]) -> Result<Caller, Failure> {
    identified(identify(Tables::new(&snapshot.state), presented, calendar.now()))
}

/// Converts the errors of an authentication into responses.
pub fn identified<T>(found: Read<Result<T, IdentityRefused>>) -> Result<T, Failure> {
    let unreadable = |_| Failure::new(500, "InternalError", "the governance tables cannot be read", "report this");
    found.map_err(unreadable)?.map_err(|refused| failure(&refused))
}

/// Completes after `until`, or slightly later if the clock is behind the ledger.
async fn expired(calendar: &Calendar, until: Time) {
    let left = until.since(calendar.now());
    let Some(end) = Instant::now().checked_add(left) else { return std::future::pending().await };
    while Instant::now() < end && calendar.now() <= until {
        sleep_until(end.min(Instant::now() + LOOK_AGAIN_AFTER)).await;
    }
}

/// The error response. Its status is the same as for unknown actors.
fn failure(refused: &IdentityRefused) -> Failure {
    let (code, hint) = match refused {
        IdentityRefused::UnknownActor => return Refusal::NotAuthorized.into(),
        IdentityRefused::Pin { .. } => (
            "CertificatePinned",
            "use a certificate that matches the actor's pins, or ask the members to change the pins",
        ),
        IdentityRefused::Chain(ChainRefused::Expired { whose: ACTORS }) => (
            "CertificateExpired",
            "create a new certificate for the same key with `synod identity renew`, and ask the members to accept it",
        ),
        IdentityRefused::Chain(ChainRefused::Expired { .. }) => (
            "CertificateExpired",
            "issue a new certificate under the actor's certificate; this needs no decision by the members",
        ),
        IdentityRefused::Chain(ChainRefused::NotValidYet { .. }) => {
            ("CertificateNotValidYet", "wait until it is valid, or ask the operator to check the node's clock")
        }
        IdentityRefused::Chain(ChainRefused::Revoked) => {
            ("CertificateRevoked", "use another certificate of the actor; they are not affected")
        }
        IdentityRefused::Chain(ChainRefused::Usage { .. }) => {
            ("CertificateUsage", "use a certificate for digital signatures and client authentication")
        }
        _ => (
            "CertificateRefused",
            "use a leaf that the actor issued, with a key on P-256 or P-384, or Ed25519; RSA is for authorities only",
        ),
    };
    Failure::new(403, code, refused.to_string(), hint)
}

/// The interval between checks of the ledger time, which can be ahead of the clock.
const LOOK_AGAIN_AFTER: Duration = Duration::from_mins(1);

#[cfg(test)]
#[path = "identity_tests.rs"]
mod tests;
