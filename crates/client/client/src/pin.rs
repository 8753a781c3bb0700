//! The pinned certificate of the service, which follows the rotations of its key.
//!
//! An earlier key endorses the current one, so a client with an old pin still connects. But a former operator may know that old key.
//! A client therefore pins the new key as soon as most nodes of its network file confirm it, and then refuses the old one. It also
//! replaces the service's file, for its next start and for the verification of receipts.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use rustls_pki_types::CertificateDer;
use synod_crypto::Certificate;
use tempfile::NamedTempFile;

use crate::client::lock;
use crate::{Service, ServiceCertificates};

/// The pin of a client, and of all clients that derive from it.
#[derive(Debug)]
pub(crate) struct ServicePin {
    certificate: Mutex<CertificateDer<'static>>,
    file: Option<PathBuf>,
    /// Counts the changes of the certificate.
    generation: AtomicU64,
    /// Whether a node has presented a later key since the nodes were last asked.
    has_seen_later_key: AtomicBool,
}

impl ServicePin {
    pub(crate) fn new(certificate: CertificateDer<'static>, file: Option<PathBuf>) -> Self {
        let certificate = Mutex::new(certificate);
        Self { certificate, file, generation: AtomicU64::new(0), has_seen_later_key: AtomicBool::new(false) }
    }

    pub(crate) fn certificate(&self) -> CertificateDer<'static> {
        lock(&self.certificate).clone()
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    pub(crate) fn note_later_key(&self) {
        self.has_seen_later_key.store(true, Ordering::Relaxed);
    }

    /// Whether a node has presented a later key since the last call.
    pub(crate) fn take_later_key(&self) -> bool {
        self.has_seen_later_key.swap(false, Ordering::Relaxed)
    }

    /// Pins `certificate`, which the user has chosen.
    pub(crate) fn set(&self, certificate: CertificateDer<'static>) {
        self.replace(lock(&self.certificate), certificate);
    }

    /// Whether the service's file makes verifiers demand the certificate of voters.
    pub(crate) fn names_voters(&self) -> bool {
        let text = self.file.as_deref().and_then(|path| synod_files::pem_text(path).ok());
        let service = text.and_then(|text| Service::from_pem(&text).ok());
        service.is_some_and(|service| !service.signers().terms.is_empty())
    }

    /// Pins the key that most nodes have `confirmed`, and stores it. Neither the pin nor the file ever returns to an earlier key.
    ///
    /// # Errors
    /// If the file cannot be replaced. The client has the new pin all the same.
    pub(crate) fn advance(&self, confirmed: &ServiceCertificates) -> Result<(), (&Path, io::Error)> {
        let pinned = lock(&self.certificate);
        if !Certificate::from_der(pinned.to_vec()).is_ok_and(|pinned| confirmed.supersedes(&pinned)) {
            return Ok(());
        }
        self.replace(pinned, confirmed.certificate.to_pki());
        let Some(path) = &self.file else { return Ok(()) };
        // Another process may have been faster.
        let stored = synod_files::certificates(path).unwrap_or_default();
        if !stored.first().is_some_and(|stored| confirmed.supersedes(stored)) {
            return Ok(());
        }
        let decided = confirmed.history.in_force().after.map(|txid| txid.to_string()).unwrap_or_default();
        // The new file refuses the receipts of transactions that a recovery has lost. Only the old one still proves them.
        let kept = path.with_added_extension(format!("before-{decided}"));
        let result = std::fs::copy(path, kept).and_then(|_| replace_file(path, confirmed.to_pem()));
        result.map_err(|error| (path.as_path(), error))
    }

    fn replace(&self, mut pinned: MutexGuard<'_, CertificateDer<'static>>, certificate: CertificateDer<'static>) {
        if *pinned != certificate {
            *pinned = certificate;
            self.generation.fetch_add(1, Ordering::Release);
        }
    }
}

/// Replaces a file in one step. It keeps its permissions, and a symbolic link stays one.
fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let path = path.canonicalize()?;
    let mut draft = NamedTempFile::new_in(path.parent().expect("the absolute path of a file has a parent"))?;
    draft.write_all(text.as_bytes())?;
    draft.as_file().set_permissions(path.metadata()?.permissions())?;
    draft.as_file().sync_all()?;
    draft.persist(&path)?;
    Ok(())
}
