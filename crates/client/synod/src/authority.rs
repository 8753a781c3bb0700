//! An organisation's CA whose key is at hand: in a file of any format, or in an HSM.

use std::path::Path;

use rustls::SignatureScheme;
use rustls::sign::Signer;
use synod_client::{ClientError, Identity, IdentityFiles, now};
use synod_crypto::Certificate;
use synod_crypto::chain::check_can_issue;
use synod_crypto::issue::{NewLeaf, Scheme};

use crate::failure::{Failure, Hint};

/// A CA that can issue leaves.
pub struct Authority {
    /// Its certificate, and then its issuers.
    chain: Vec<Certificate>,
    signer: Box<dyn Signer>,
    scheme: Scheme,
}

impl Authority {
    /// Reads the [files](files_of) of `path`.
    ///
    /// # Errors
    /// If a file is unusable, or nodes would refuse the leaves of this certificate.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let files = files_of(path);
        let identity = Identity::load(&files.certificate, &files.key).map_err(|error| {
            if error.is_about_encryption() { error.into() } else { Failure::new(error, WITHOUT_KEY) }
        })?;
        let chain = identity.certificates().iter().map(|der| Certificate::from_der(der.to_vec()));
        let chain: Vec<_> = chain.collect::<Result<_, _>>().hint(WITHOUT_KEY)?;
        check_can_issue(chain[0].der()).hint("use another CA")?;
        if !chain[0].is_authority() {
            return Err(Failure::new(
                format!("{} cannot issue certificates: it is not a CA", path.display()),
                WITHOUT_KEY,
            ));
        }
        if chain[0].valid_until() < now() {
            let hint = "renew it first, such as with synod identity renew";
            return Err(Failure::new(format!("the certificate of {} has expired", path.display()), hint));
        }
        let key = identity.certified_key().map_err(|error| match error {
            ClientError::CertificatesRefused(_) => {
                Failure::new(format!("the key {} does not match its certificate", files.key.display()), WITHOUT_KEY)
            }
            ClientError::Device(error) => error.into(),
            other => Failure::new(other, WITHOUT_KEY),
        })?;
        let signer = |(offered, scheme): &(_, Scheme)| Some((key.key.choose_scheme(&[*offered])?, *scheme));
        let signer = SCHEMES.iter().find_map(signer).ok_or("the type of the authority's key is not supported");
        let (signer, scheme) = signer.hint(WITHOUT_KEY)?;
        Ok(Self { chain, signer, scheme })
    }

    /// Its common name.
    pub fn name(&self) -> &str {
        self.chain[0].common_name().unwrap_or("the authority")
    }

    /// Issues a certificate. Returns it with its issuers.
    ///
    /// # Errors
    /// If an HSM does not sign.
    pub fn issue(&self, leaf: &NewLeaf<'_>) -> Result<Vec<Certificate>, Failure> {
        let issued = leaf.issue(&self.chain[0], self.scheme, |message| self.signer.sign(message));
        Ok([&[issued.hint("check that the authority's key may sign")?], &self.chain[..]].concat())
    }
}

/// PATH.crt and PATH.key. The key may also be in the directory [`SAFE`] beside the certificate.
pub fn files_of(path: &Path) -> IdentityFiles {
    let files = IdentityFiles::of(path);
    let Some(name) = files.key.file_name() else { return files };
    let in_safe = files.key.with_file_name(SAFE).join(name);
    if files.key.exists() || !in_safe.exists() {
        return files;
    }
    IdentityFiles { key: in_safe, ..files }
}

/// The directory in which `synod network apply` puts the keys that belong in a safe.
pub const SAFE: &str = "safe";

const SCHEMES: [(SignatureScheme, Scheme); 5] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, Scheme::P256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, Scheme::P384),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Scheme::P521),
    (SignatureScheme::ED25519, Scheme::Ed25519),
    (SignatureScheme::RSA_PKCS1_SHA256, Scheme::Rsa),
];

const WITHOUT_KEY: &str = "set --issuer to a CA with its key, as PATH.crt and PATH.key; if the CA keeps its key, \
                           use --csr instead, which writes a certificate signing request for it";
