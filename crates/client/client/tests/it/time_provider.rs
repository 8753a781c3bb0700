//! Programs that give rustls a clock of their own.

use std::sync::Arc;
use std::time::Duration;

use rustls::time_provider::TimeProvider;
use rustls::{CertificateError, ClientConfig, Error};
use rustls_pki_types::UnixTime;
use synod_client::{Link, LinkError, tls_config};

use crate::common::{Reaction, Server, World};

#[derive(Debug)]
struct StoppedClock(UnixTime);

impl TimeProvider for StoppedClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.0)
    }
}

/// The certificates of the tests are valid from 1975.
#[tokio::test]
async fn certificates_are_checked_at_the_provided_time() {
    let world = World::new();
    let server = Server::start(&world, |_| Reaction::Close).await;
    let network = world.network(&[&server]);
    let tls = tls_config(&network.service, &network.identity).unwrap();
    assert!(Link::connect(server.address, &tls).await.is_ok());

    let in_1970 = UnixTime::since_unix_epoch(Duration::from_secs(1));
    let mut early = ClientConfig::clone(&tls);
    early.time_provider = Arc::new(StoppedClock(in_1970));
    let refused = Link::connect(server.address, &Arc::new(early)).await;
    let Err(LinkError::NotConnected { source, .. }) = refused else { panic!("the handshake must fail") };
    let cause = source.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(CertificateError::NotValidYetContext { time, .. })) = cause else {
        panic!("the handshake has failed for another reason: {source}")
    };
    assert_eq!(*time, in_1970);
}
