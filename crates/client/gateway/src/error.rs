//! The errors of a gateway at its start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use synod_client::ClientError;

/// The reason why a gateway cannot start.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The certificates or the key cannot be used to connect to the network.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The certificate for the gateway's own ports is not usable.
    #[error("the certificate for TLS is not usable: {0}")]
    Tls(ClientError),
    /// The file with the rules for users is not usable.
    #[error("the file of users {} is not usable: {reason}", path.display())]
    UsersNotValid {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// The OpenID provider does not send its keys.
    #[error("cannot get the keys of the OpenID provider: {0}")]
    Provider(String),
    /// Another program listens on the port.
    #[error("port {} of {} is in use by another program", .0.port(), .0.ip())]
    PortInUse(SocketAddr),
    /// The operating system refuses to listen on the address.
    #[error("cannot listen on port {} of {}: {error}", address.port(), address.ip())]
    CannotListen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        error: io::Error,
    },
}

impl GatewayError {
    pub(crate) fn cannot_listen(address: SocketAddr, error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::AddrInUse => Self::PortInUse(address),
            _ => Self::CannotListen { address, error },
        }
    }
}
