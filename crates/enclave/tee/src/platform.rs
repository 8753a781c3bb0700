//! Sealing and evidence.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use synod_attest::{Binding, Evidence, EvidenceRefused, ReportData, Roots, SoftwareReport};
use synod_crypto::{PlatformKey, SALT_SIZE, SealingKey, random_bytes};
use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Time};
use zeroize::Zeroizing;

use crate::Build;
use crate::processor::{Processor, REPORTS, derived_key};

/// The platform of this process.
#[derive(Debug)]
pub struct Platform {
    /// Seals data. On the software platform, it also signs evidence.
    key: PlatformKey,
    build: Build,
    attester: Attester,
}

/// The source of evidence.
#[derive(Debug)]
enum Attester {
    /// The platform's key signs. These are its certificate and those of its issuers, DER.
    Software { certificates: Vec<Vec<u8>> },
    /// The processor signs.
    Processor(Processor),
}

/// Why the processor's platform is not usable.
#[derive(Debug, thiserror::Error)]
pub enum PlatformError {
    /// The kernel or the firmware refused a request.
    #[error("the processor does not answer")]
    Request(#[from] io::Error),
    /// The endorsements are not those of this processor, or have expired, for example.
    #[error("the processor's report is not valid: {0}")]
    Report(#[from] EvidenceRefused),
}

/// Why sealed data cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsealError {
    /// The bytes are not sealed data.
    #[error("the sealed data is malformed")]
    Malformed(#[from] DecodeError),
    /// Another build has sealed the data.
    #[error("the data was sealed by build {sealed}, and this is build {own}")]
    OtherBuild {
        /// The build that sealed the data.
        sealed: Build,
        /// This build.
        own: Build,
    },
    /// The data was changed, or another platform has sealed it.
    #[error("the data was sealed on another platform, or changed since")]
    Refused,
}

impl Platform {
    /// The software platform with this key, which runs this build. `certificates` are those of the key and of its issuers,
    /// DER. They show which operator vouches for the platform.
    pub const fn new(key: PlatformKey, certificates: Vec<Vec<u8>>, build: Build) -> Self {
        Self { key, build, attester: Attester::Software { certificates } }
    }

    /// The platform of this virtual machine under SEV-SNP. The file `endorsements` contains the certificates VCEK, ASK and ARK
    /// of the processor.
    ///
    /// # Errors
    /// If the processor refuses, or the certificates are not its own.
    pub fn sev_snp(endorsements: PathBuf) -> Result<Self, PlatformError> {
        let key = PlatformKey::from_seed(&*derived_key()?);
        let processor = Processor::new(synod_attest::Platform::SevSnp, own_reports(), endorsements)?;
        Self::on(processor, key, &[0; 64], now())
    }

    /// The platform of this virtual machine under TDX. `key` is only in the machine's memory, so the next start cannot read what
    /// this one seals. The file `endorsements` contains the collateral of Intel's provisioning service.
    ///
    /// # Errors
    /// If the processor refuses, or the collateral is not valid for it now.
    pub fn tdx(key: PlatformKey, endorsements: PathBuf) -> Result<Self, PlatformError> {
        let processor = Processor::new(synod_attest::Platform::Tdx, own_reports(), endorsements)?;
        Self::on(processor, key, &[0; 64], now())
    }

    fn on(processor: Processor, key: PlatformKey, data: &ReportData, now: Time) -> Result<Self, PlatformError> {
        // The other nodes check this too. Here the operator learns of wrong endorsements at once.
        let claims = processor.evidence(data)?.verify(now, data, &Roots::production(Vec::new()))?;
        Ok(Self { key, build: Build(claims.code.0), attester: Attester::Processor(processor) })
    }

    /// SHA-256 of the public key that signs evidence (SubjectPublicKeyInfo, DER).
    pub fn key_digest(&self) -> Digest {
        self.key.verifying_key().digest()
    }

    /// Evidence that this build runs here, for this binding.
    ///
    /// # Errors
    /// If the processor refuses, or its endorsements are unreadable.
    pub fn evidence(&self, binding: &Binding) -> io::Result<Evidence> {
        match &self.attester {
            Attester::Software { certificates } => {
                Ok(SoftwareReport::evidence(self.build.0, binding, (&self.key, certificates), now()))
            }
            Attester::Processor(processor) => processor.evidence(&binding.report_data()),
        }
    }

    /// Encrypts `secret`, so that only this build on this platform can decrypt it. `name` says what it is, and keeps
    /// the host from passing off one secret as another.
    pub fn seal(&self, name: &str, secret: &[u8]) -> Vec<u8> {
        let salt = random_bytes();
        let ciphertext = self.sealing_key(self.build, &salt).seal(0, 0, name.as_bytes(), secret.to_vec());
        Sealed { build: self.build, salt, ciphertext }.to_bytes()
    }

    /// Decrypts data from [`Self::seal`].
    ///
    /// # Errors
    /// If another build or another platform has sealed it, under another name, or it was changed.
    pub fn unseal(&self, name: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, UnsealError> {
        let sealed = Sealed::from_bytes(sealed)?;
        if sealed.build != self.build {
            return Err(UnsealError::OtherBuild { sealed: sealed.build, own: self.build });
        }
        self.open(name, &sealed)
    }

    /// Seals data of another build for this one. Only the software platform can do this, because its key is known.
    ///
    /// # Errors
    /// If another platform has sealed it, under another name, or it was changed.
    pub fn reseal(&self, name: &str, sealed: &[u8]) -> Result<Vec<u8>, UnsealError> {
        Ok(self.seal(name, &self.open(name, &Sealed::from_bytes(sealed)?)?))
    }

    fn open(&self, name: &str, Sealed { build, salt, ciphertext }: &Sealed) -> Result<Zeroizing<Vec<u8>>, UnsealError> {
        let secret = self.sealing_key(*build, salt).open(0, 0, name.as_bytes(), ciphertext);
        secret.map(Zeroizing::new).map_err(|_| UnsealError::Refused)
    }

    fn sealing_key(&self, build: Build, salt: &[u8; SALT_SIZE]) -> SealingKey {
        SealingKey::platform(&self.key, &build.0, salt)
    }
}

/// This process's folder for reports.
fn own_reports() -> PathBuf {
    Path::new(REPORTS).join(format!("synod-{}", std::process::id()))
}

fn now() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}

/// Sealed data.
struct Sealed {
    /// The build that can open it.
    build: Build,
    /// Gives each piece of data a key of its own.
    salt: [u8; SALT_SIZE],
    ciphertext: Vec<u8>,
}

/// The version of the encoding.
const FORMAT: u8 = 1;

impl Encode for Sealed {
    fn encode(&self, out: &mut Encoder) {
        FORMAT.encode(out);
        out.raw(&self.build.0);
        out.raw(&self.salt);
        out.raw(&self.ciphertext);
    }
}

impl Decode for Sealed {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("sealed data").clone();
        if u8::decode(input)? != FORMAT {
            return Err(at.error(DecodeReason::ValueNotAllowed));
        }
        let (build, salt) = (Build(input.array()?), input.array()?);
        Ok(Self { build, salt, ciphertext: input.raw(input.rest().len())?.to_vec() })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use synod_attest::{CodeId, Operator, Purpose};
    use synod_crypto::ActorKey;
    use synod_crypto::x509::{Validity, organisation_certificate, platform_certificate};
    use synod_pki::genuine;

    fn platform(key: u8, build: u8) -> Platform {
        Platform::new(PlatformKey::from_seed(&[key; 32]), Vec::new(), Build([build; 48]))
    }

    #[test]
    fn only_the_same_build_on_the_same_platform_unseals() {
        let sealed = platform(1, 1).seal("key", b"secret");
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_eq!(platform(1, 1).unseal("key", &sealed).as_deref().map(Vec::as_slice), Ok(&b"secret"[..]));
        assert_eq!(platform(2, 1).unseal("key", &sealed), Err(UnsealError::Refused));
        assert_eq!(platform(1, 1).unseal("other key", &sealed), Err(UnsealError::Refused));
        let (old, own) = (Build([1; 48]), Build([2; 48]));
        assert_eq!(platform(1, 2).unseal("key", &sealed), Err(UnsealError::OtherBuild { sealed: old, own }));
        assert_ne!(platform(1, 1).seal("key", b"secret"), sealed, "equal secrets do not look equal");
    }

    #[test]
    fn evidence_names_the_build_and_the_binding() {
        let (bank, key) = (ActorKey::generate(), PlatformKey::generate());
        let validity = Validity { from: Time(0), until: Time(9_000_000_000_000_000) };
        let operator = organisation_certificate(&bank, "bank", validity).der().to_vec();
        let certificate = platform_certificate((&bank, "bank"), key.verifying_key(), validity);
        let platform = Platform::new(key, vec![certificate.der().to_vec()], Build([7; 48]));
        let binding =
            Binding { purpose: Purpose::Admission, network: Digest([1; 32]), key: Digest([2; 32]), nonce: [3; 32] };
        let verify = |operators| {
            platform.evidence(&binding).unwrap().verify(Time(1), &binding.report_data(), &Roots::production(operators))
        };
        let claims = verify(vec![Operator::new(operator)]).unwrap();
        assert_eq!(claims.measurements["binary"], [7; 48]);
        assert!(verify(Vec::new()).is_err(), "no operator vouches for it");
    }

    /// A platform whose kernel reports `report`, with these endorsements.
    fn reporting(
        kind: synod_attest::Platform,
        report: &[u8],
        endorsements: &[u8],
        (data, now): (&ReportData, Time),
    ) -> (tempfile::TempDir, Result<Platform, PlatformError>) {
        let folder = tempfile::tempdir().unwrap();
        let [reports, file] = ["reports", "platform.crt"].map(|name| folder.path().join(name));
        let processor = Processor::new(kind, reports.clone(), file.clone()).unwrap();
        fs::write(reports.join("outblob"), report).unwrap();
        fs::write(file, endorsements).unwrap();
        (folder, Platform::on(processor, PlatformKey::generate(), data, now))
    }

    #[test]
    fn processors_report_the_measurement() {
        let Some(report) = genuine::read("ccf_milan/report.bin") else { return };
        let certificates = ["vcek", "ask", "ark"].map(|name| genuine::read(&format!("ccf_milan/{name}.pem")).unwrap());
        let data = report[0x50..0x90].try_into().unwrap();
        let kind = synod_attest::Platform::SevSnp;
        let (folder, own) = reporting(kind, &report, &certificates.concat(), (&data, now()));
        let own = own.unwrap();
        assert_eq!(own.build.0, CodeId::new(kind, &[&report[0x90..0xc0]]).0);
        assert_eq!(own.evidence(&Binding::admission(Digest([1; 32]))).unwrap().report, report);
        let passed = fs::read(folder.path().join("reports/inblob")).unwrap();
        assert_eq!(passed, Binding::admission(Digest([1; 32])).report_data(), "the kernel gets the binding");
        let refused = |certificates: &[Vec<u8>], data| {
            let (_folder, platform) = reporting(kind, &report, &certificates.concat(), (data, now()));
            matches!(platform, Err(PlatformError::Report(_)))
        };
        assert!(refused(&certificates[..2], &data) && refused(&certificates, &[1; 64]));
    }

    #[test]
    fn quotes_need_valid_collateral() {
        let Some(quote) = genuine::read_sample("tdx_quote") else { return };
        let collateral = genuine::read_sample("tdx_quote_collateral.json").unwrap();
        let data = quote[568..632].try_into().unwrap();
        // The collateral was valid for a month from here on.
        let start = |month: u64| {
            let now = Time((1_751_000_000 + month * 2_592_000) * 1_000_000);
            reporting(synod_attest::Platform::Tdx, &quote, &collateral, (&data, now)).1
        };
        assert!(start(0).is_ok());
        assert!(matches!(start(1), Err(PlatformError::Report(_))));
    }

    #[test]
    fn changed_data_is_refused() {
        let sealed = platform(1, 1).seal("key", b"secret");
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(platform(1, 1).unseal("key", &changed).is_err(), "{at}");
            assert!(platform(1, 1).unseal("key", &sealed[..at]).is_err(), "{at}");
        }
    }

    #[test]
    fn the_next_build_gets_the_data_resealed() {
        let (old, new) = (platform(1, 1), platform(1, 2));
        let sealed = new.reseal("key", &old.seal("key", b"secret")).unwrap();
        assert_eq!(new.unseal("key", &sealed).as_deref().map(Vec::as_slice), Ok(&b"secret"[..]));
        assert_eq!(platform(2, 2).reseal("key", &sealed), Err(UnsealError::Refused));
    }
}
