//! Trust anchors.

use synod_crypto::sha256;
use synod_types::Digest;

/// The trust anchors of all platforms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roots {
    /// The makers of processors, and the clouds.
    pub vendors: VendorRoots,
    /// The organisations that may vouch for software, such as the owner of the node.
    pub operators: Vec<Operator>,
    /// Keys of software platforms that need no operator, because members admitted them: SHA-256 of the public key
    /// (SubjectPublicKeyInfo, DER).
    pub platform_keys: Vec<Digest>,
}

/// The root certificates of processors and clouds, pinned by digest. The evidence contains the certificates.
///
/// The fields are private, so that everything but tests uses [`VendorRoots::PRODUCTION`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VendorRoots {
    /// AMD's root (ARK) for each processor family: the family's name, and SHA-256 of the certificate.
    amd: [(&'static str, Digest); 3],
    /// Intel's root: SHA-256 of the certificate.
    intel: Digest,
    /// AMD's current signing keys (ASK), likewise.
    asks: [Digest; 3],
    google: Digest,
    aws: Digest,
    azure: Digest,
    microsoft: Digest,
}

/// An organisation that runs nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operator {
    /// Its registered certificate, DER.
    pub certificate: Vec<u8>,
    /// Its revocation list in DER, as accepted by [`synod_crypto::crl::RevocationList`].
    pub crl: Option<Vec<u8>>,
    /// The lists of its sub-CAs, by the digests of their keys.
    pub sub_ca_crls: std::collections::BTreeMap<Digest, Vec<u8>>,
}

impl Operator {
    /// An operator that has revoked nothing.
    pub const fn new(certificate: Vec<u8>) -> Self {
        Self { certificate, crl: None, sub_ca_crls: std::collections::BTreeMap::new() }
    }

    /// The lists that count for `chain`, one after another. A sub-CA is found by its key, so it cannot revoke in another's name.
    pub(crate) fn lists_for(&self, chain: &[Vec<u8>]) -> Option<Vec<u8>> {
        let issuers = chain.iter().skip(1).filter_map(|der| synod_crypto::Certificate::from_der(der.clone()).ok());
        let of_issuers = issuers.filter_map(|issuer| self.sub_ca_crls.get(&issuer.spki_digest()));
        self.crl.iter().chain(of_issuers).cloned().reduce(|all, list| [all, list].concat())
    }
}

impl Roots {
    /// The vendors' production roots, and these operators.
    pub const fn production(operators: Vec<Operator>) -> Self {
        Self { vendors: VendorRoots::PRODUCTION, operators, platform_keys: Vec::new() }
    }
}

impl VendorRoots {
    /// The roots of genuine processors and clouds.
    ///
    /// Sources: the certificate chains of AMD's key distribution service
    /// (`https://kdsintf.amd.com/vcek/v1/{Milan,Genoa,Turin}/cert_chain`), and Intel's
    /// `Intel_SGX_Provisioning_Certification_RootCA.cer`.
    pub const PRODUCTION: Self =
        Self { amd: AMD, intel: INTEL, asks: ASKS, google: GOOGLE, aws: AWS, azure: AZURE, microsoft: MICROSOFT };

    /// Other roots, for simulated processors. An operator who could set them would read all data.
    pub const fn danger_for_tests(amd: [(&'static str, Digest); 3], intel: Digest) -> Self {
        Self { amd, intel, ..Self::PRODUCTION }
    }

    /// The same with another current signing key of AMD.
    pub const fn danger_for_tests_with_ask(self, ask: Digest) -> Self {
        Self { asks: [ask; 3], ..self }
    }

    /// The same with another root for all clouds.
    pub const fn danger_for_tests_with_cloud(self, root: Digest) -> Self {
        Self { google: root, aws: root, azure: root, microsoft: root, ..self }
    }

    /// Whether this certificate is that of a current signing key of AMD.
    pub(crate) fn is_current_ask(&self, certificate: &[u8]) -> bool {
        self.asks.contains(&sha256(&[certificate]))
    }

    /// Whether this certificate is the root of Google's TPMs.
    pub fn is_google(&self, certificate: &[u8]) -> bool {
        sha256(&[certificate]) == self.google
    }

    /// Whether this certificate is the root of Azure's TPMs.
    pub fn is_azure(&self, certificate: &[u8]) -> bool {
        sha256(&[certificate]) == self.azure
    }

    /// Whether this certificate is the root of AWS's Nitro system.
    pub(crate) fn is_aws(&self, certificate: &[u8]) -> bool {
        sha256(&[certificate]) == self.aws
    }

    /// SHA-256 of the root certificate of Microsoft's releases.
    pub(crate) const fn microsoft(&self) -> Digest {
        self.microsoft
    }

    /// Whether this certificate is Intel's root.
    pub(crate) fn is_intel(&self, certificate: &[u8]) -> bool {
        sha256(&[certificate]) == self.intel
    }

    /// The family whose root this certificate is.
    pub(crate) fn amd_family(&self, certificate: &[u8]) -> Option<&'static str> {
        let digest = sha256(&[certificate]);
        self.amd.iter().find(|(_, root)| *root == digest).map(|(family, _)| *family)
    }
}

const AMD: [(&str, Digest); 3] = [
    ("Milan", digest("69d063b45344d26a2e94e1f4210de49ef555308287d4c174445c95639a540bcd")),
    ("Genoa", digest("4c6598d19c18719c5dfd4a7d335f674e5bfe1d8f800cea2cf270c10d103db2f1")),
    ("Turin", digest("1f084161a44bb6d93778a904877d4819cafa5d05ef4193b2ded9dd9c73dd3f6a")),
];

const INTEL: Digest = digest("44a0196b2b99f889b8e149e95b807a350e7424964399e885a7cbb8ccfab674d3");

/// `SEV-Milan`, `SEV-Genoa` and `SEV-Turin`, with the serial numbers 0x010001, 0x020002 and 0x030001.
const ASKS: [Digest; 3] = [
    digest("67d303bd3905fd38db8b20e0793699870e7fa612eaad5dec358293fd8c0bac1b"),
    digest("5464738c1546aed5f2cecf1dc98c5c960a92e8913238a61711bc90ec6e828521"),
    digest("5b77ef5fe7a7a004fd9032668fba9d0fda22f88c4442069a479636a6ae3b3185"),
];

/// `EK/AK CA Root`.
const GOOGLE: Digest = digest("594759594b9b61524f6c8ef668f7177f7b9066bc0674f2f49fe9e052be78beb2");

/// `aws.nitro-enclaves`.
const AWS: Digest = digest("641a0321a3e244efe456463195d606317ed7cdcc3c1756e09893f3c68f79bb5b");

/// `Azure Virtual TPM Root Certificate Authority 2023`.
const AZURE: Digest = digest("e6c596b17f8ffefba5c300f714cfb1260c6028704ecf7becc4ab5018efb00e95");

/// `Microsoft Supply Chain RSA Root CA 2022`.
const MICROSOFT: Digest = digest("23ffe2b8bdb9a1711515d4cffda04bc7f793d513c76c243f1020507d8669b7db");

/// Parses hexadecimal digits at compile time.
const fn digest(hex: &str) -> Digest {
    const fn digit(c: u8) -> u8 {
        match c {
            b'0'..=b'9' => c - b'0',
            b'a'..=b'f' => c - b'a' + 10,
            _ => panic!("not a hexadecimal digit"),
        }
    }
    assert!(hex.len() == 64);
    let (hex, mut bytes, mut at) = (hex.as_bytes(), [0; 32], 0);
    while at < 32 {
        bytes[at] = digit(hex[2 * at]) * 16 + digit(hex[2 * at + 1]);
        at += 1;
    }
    Digest(bytes)
}
