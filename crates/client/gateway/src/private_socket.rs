//! A Unix socket that only the gateway's own user can open. It admits clients whose protocol has no place for a token.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use tokio::net::{UnixListener, UnixSocket, UnixStream};

use crate::listener::Accept;

/// An open Unix socket of mode 600.
pub struct PrivateSocket {
    listener: UnixListener,
    pub(crate) path: PathBuf,
}

impl PrivateSocket {
    /// Listens at `path`, in place of a socket that an ended process has left there.
    ///
    /// # Errors
    /// If another process listens there, another kind of file is there, or the path is too long or not writable.
    pub async fn open(path: &Path) -> io::Result<Self> {
        let is_socket = path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket());
        if is_socket && UnixStream::connect(path).await.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            fs::remove_file(path)?;
        }
        let socket = UnixSocket::new_stream()?;
        socket.bind(path)?;
        // No client can connect before the socket listens, so the earlier mode does no harm.
        fs::set_permissions(path, Permissions::from_mode(0o600))?;
        Ok(Self { listener: socket.listen(BACKLOG)?, path: std::path::absolute(path)? })
    }
}

impl Accept for PrivateSocket {
    type Stream = UnixStream;

    async fn next_client(&self) -> io::Result<(UnixStream, SocketAddr)> {
        let (stream, _) = self.listener.accept().await?;
        // Logs name a client by its address, and these have none.
        Ok((stream, (Ipv4Addr::LOCALHOST, 0).into()))
    }
}

/// The connections that may wait for a gateway's Unix socket: more than it serves at once.
const BACKLOG: u32 = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_socket_is_for_its_owner_and_one_gateway() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("socket");
        let _socket = PrivateSocket::open(&path).await.unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(PrivateSocket::open(&path).await.err().unwrap().kind(), ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn only_a_dead_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let [dead, file] = ["dead", "file"].map(|name| dir.path().join(name));
        UnixSocket::new_stream().unwrap().bind(&dead).unwrap();
        fs::write(&file, "kept").unwrap();
        assert!(PrivateSocket::open(&dead).await.is_ok());
        assert!(PrivateSocket::open(&file).await.is_err());
        assert_eq!(fs::read_to_string(&file).unwrap(), "kept");
    }
}
