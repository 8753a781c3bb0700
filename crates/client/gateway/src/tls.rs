//! TLS between the gateway and its users.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use synod_client::Identity;
use tokio_rustls::TlsAcceptor;

use crate::GatewayError;

/// The certificate of a gateway's ports. The gateway follows changes of its files.
#[derive(Debug)]
pub struct ServerCertificate {
    path: PathBuf,
    current: RwLock<Arc<CertifiedKey>>,
}

impl ServerCertificate {
    /// Reads `PATH.crt` and `PATH.key`, like [`Identity::load_pair`].
    ///
    /// # Errors
    /// If they are not usable.
    pub fn load(path: PathBuf) -> Result<Self, GatewayError> {
        let key =
            Identity::load_pair(&path).and_then(|identity| identity.certified_key()).map_err(GatewayError::Tls)?;
        Ok(Self { path, current: RwLock::new(Arc::new(key)) })
    }

    pub(crate) fn reload(&self) -> Result<(), GatewayError> {
        let identity = Identity::load_pair(&self.path).map_err(GatewayError::Tls)?;
        if identity.certificates() != self.current().cert {
            let key = identity.certified_key().map_err(GatewayError::Tls)?;
            *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(key);
        }
        Ok(())
    }

    pub(crate) fn acceptor(self: Arc<Self>) -> TlsAcceptor {
        let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().expect("the default provider supports them");
        Arc::new(builder.with_no_client_auth().with_cert_resolver(self)).into()
    }

    fn current(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }
}
