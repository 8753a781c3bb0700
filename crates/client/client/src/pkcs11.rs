//! Keys on P-256 in an HSM (PKCS #11). They never leave the device.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use percent_encoding::percent_decode_str;
use rustls::sign::{Signer, SigningKey};
use rustls::{SignatureAlgorithm, SignatureScheme};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use synod_crypto::{VerifyingKey, sha256};
use synod_types::Digest;
use zeroize::Zeroizing;

/// Where a key is: a URI as in RFC 7512.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uri {
    token: String,
    object: String,
    module: PathBuf,
    pin_source: Option<PathBuf>,
}

/// Why a key in an HSM is not usable.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct DeviceError {
    message: String,
    /// What the user can do.
    pub hint: &'static str,
}

/// A key pair in an open session.
#[derive(Debug)]
pub struct KeyPair {
    /// The session.
    pub session: Session,
    /// The private half.
    pub private: ObjectHandle,
    /// The public half.
    pub public: VerifyingKey,
}

/// What the device may do with a new key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    /// ECDSA, for identities.
    Sign,
    /// ECDH, for share keys.
    Derive,
}

/// Whether this is the URI of a key in an HSM.
pub fn is_uri(text: &str) -> bool {
    text.starts_with(SCHEME)
}

impl Uri {
    /// Parses `pkcs11:token=NAME;object=NAME?module-path=FILE&pin-source=FILE`.
    ///
    /// # Errors
    /// If it has another form.
    pub fn parse(text: &str) -> Result<Self, DeviceError> {
        let rest = text.strip_prefix(SCHEME).ok_or("it does not begin with pkcs11:").map_err(hint(FORM))?;
        let (path, query) = rest.split_once('?').unwrap_or_default();
        let mut uri = Self::default();
        for attribute in path.split(';').chain(query.split('&')).filter(|attribute| !attribute.is_empty()) {
            let (name, value) = attribute.split_once('=').ok_or("an attribute has no value").map_err(hint(FORM))?;
            let value = percent_decode_str(value).decode_utf8().map_err(hint(FORM))?.into_owned();
            match name {
                "token" => uri.token = value,
                "object" => uri.object = value,
                "module-path" => uri.module = value.into(),
                "pin-source" => uri.pin_source = Some(value.strip_prefix("file:").unwrap_or(&value).into()),
                _ => return Err(hint(FORM)(format!("the attribute {name:?} is not supported"))),
            }
        }
        match uri.token.is_empty() || uri.object.is_empty() || uri.module.as_os_str().is_empty() {
            true => Err(hint(FORM)("token, object and module-path are required")),
            false => Ok(uri),
        }
    }

    /// Opens the key pair.
    ///
    /// # Errors
    /// If the device does not have it, or refuses the PIN.
    pub fn open(&self) -> Result<KeyPair, DeviceError> {
        let session = self.session()?;
        let halves = self.find(&session, ObjectClass::PRIVATE_KEY)?.zip(self.find(&session, ObjectClass::PUBLIC_KEY)?);
        let missing = || format!("the token {:?} has no key pair {:?}", self.token, self.object);
        let (private, public) = halves
            .ok_or_else(missing)
            .map_err(hint("check `object` in the URI; without `pin-source`, a private key is not visible"))?;
        KeyPair::new(session, private, public)
    }

    /// Creates the key pair in the device.
    ///
    /// # Errors
    /// If the key exists, or the device refuses.
    pub fn create(&self, usage: Usage) -> Result<KeyPair, DeviceError> {
        let session = self.session()?;
        if self.find(&session, ObjectClass::PRIVATE_KEY)?.is_some() {
            let what = format!("the token {:?} already has a key {:?}", self.token, self.object);
            return Err(hint("choose another object")(what));
        }
        let label = || Attribute::Label(self.object.clone().into_bytes());
        let public = [Attribute::Token(true), Attribute::EcParams(P256.to_vec()), label()];
        let private = [
            Attribute::Token(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
            Attribute::Sign(usage == Usage::Sign),
            Attribute::Derive(usage == Usage::Derive),
            label(),
        ];
        let created = session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private);
        let (public, private) =
            created.map_err(hint("check that the device supports keys on P-256, and that pin-source is set"))?;
        KeyPair::new(session, private, public)
    }

    /// Opens a session at the device, and logs in if there is a PIN.
    fn session(&self) -> Result<Session, DeviceError> {
        let module = module(&self.module)?;
        let slots = module.get_slots_with_token().map_err(hint(DEVICE))?;
        let is_wanted = |slot: &cryptoki::slot::Slot| {
            module.get_token_info(*slot).is_ok_and(|info| info.label().trim_end() == self.token)
        };
        let slot = slots.into_iter().find(is_wanted);
        let slot = slot.ok_or_else(|| format!("the device has no token {:?}", self.token)).map_err(hint(DEVICE))?;
        let session = module.open_rw_session(slot).map_err(hint(DEVICE))?;
        if let Some(file) = &self.pin_source {
            self.log_in(&session, file).map_err(hint("check the PIN in pin-source"))?;
        }
        Ok(session)
    }

    fn log_in(&self, session: &Session, file: &Path) -> Result<(), String> {
        // Clients retry, and devices lock a token after a few wrong attempts.
        static WRONG: Mutex<Vec<Digest>> = Mutex::new(Vec::new());
        let pin = std::fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        let pin = Zeroizing::new(pin);
        let attempt = sha256(&[self.token.as_bytes(), &[0], pin.as_bytes()]);
        let mut wrong = WRONG.lock().unwrap_or_else(PoisonError::into_inner);
        if !wrong.contains(&attempt) {
            match session.login(UserType::User, Some(&AuthPin::from(pin.trim_end()))) {
                Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => return Ok(()),
                Err(Error::Pkcs11(RvError::PinIncorrect, _)) => wrong.push(attempt),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err(format!("the token {:?} refuses the PIN", self.token))
    }

    fn find(&self, session: &Session, class: ObjectClass) -> Result<Option<ObjectHandle>, DeviceError> {
        let wanted = [Attribute::Class(class), Attribute::Label(self.object.clone().into_bytes())];
        Ok(session.find_objects(&wanted).map_err(hint(DEVICE))?.first().copied())
    }
}

/// Loads a module. A process initialises each only once.
fn module(path: &Path) -> Result<Pkcs11, DeviceError> {
    static MODULES: Mutex<BTreeMap<PathBuf, Pkcs11>> = Mutex::new(BTreeMap::new());
    let mut modules = MODULES.lock().unwrap_or_else(PoisonError::into_inner);
    if !modules.contains_key(path) {
        let module = Pkcs11::new(path).map_err(hint("set module-path to the library of the device's maker"))?;
        module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).map_err(hint(DEVICE))?;
        modules.insert(path.to_owned(), module);
    }
    Ok(modules[path].clone())
}

impl KeyPair {
    fn new(session: Session, private: ObjectHandle, public: ObjectHandle) -> Result<Self, DeviceError> {
        let attributes = session.get_attributes(public, &[AttributeType::EcPoint]).map_err(hint(DEVICE))?;
        let [Attribute::EcPoint(point)] = &attributes[..] else {
            return Err(hint(DEVICE)("the device does not show the public key"));
        };
        // An OCTET STRING in DER, whose content is the point.
        let point = point.last_chunk::<{ synod_crypto::PUBLIC_KEY_SIZE }>().map_or(&point[..], |point| &point[..]);
        let public =
            VerifyingKey::from_point(point).map_err(|_| hint("use a key pair on P-256")("the key has another type"))?;
        Ok(Self { session, private, public })
    }

    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, DeviceError> {
        let signature = self.session.sign(&Mechanism::Ecdsa, self.private, &sha256(&[message]).0);
        let signature = signature.map_err(hint("check that the key may sign"))?;
        Ok(to_der(&signature.try_into().map_err(|_| hint(DEVICE)("the signature has the wrong size"))?))
    }
}

/// A key for TLS and statements.
#[derive(Clone, Debug)]
pub(crate) struct DeviceKey {
    uri: Uri,
    spki: Vec<u8>,
    pair: Arc<Mutex<KeyPair>>,
}

impl DeviceKey {
    pub(crate) fn open(uri: &Uri) -> Result<Self, DeviceError> {
        let pair = uri.open()?;
        Ok(Self { uri: uri.clone(), spki: pair.public.to_spki_der(), pair: Arc::new(Mutex::new(pair)) })
    }
}

impl SigningKey for DeviceKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.spki.as_slice().into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for DeviceKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let mut pair = self.pair.lock().unwrap_or_else(PoisonError::into_inner);
        // Devices end idle sessions.
        let signed = pair.sign(message).or_else(|_| {
            *pair = self.uri.open()?;
            pair.sign(message)
        });
        signed.map_err(|error| rustls::Error::General(format!("the HSM does not sign: {error}")))
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}

/// Converts `r || s` to DER (RFC 3279, section 2.2.3).
fn to_der(signature: &[u8; 64]) -> Vec<u8> {
    let element = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    let integer = |number: &[u8]| {
        let digits = &number[number.iter().position(|byte| *byte != 0).unwrap_or(number.len() - 1)..];
        element(0x02, &[if digits[0] < 0x80 { &[][..] } else { &[0] }, digits].concat())
    };
    element(0x30, &signature.chunks(32).flat_map(integer).collect::<Vec<_>>())
}

fn hint<E: ToString>(hint: &'static str) -> impl FnOnce(E) -> DeviceError {
    move |error| DeviceError { message: error.to_string(), hint }
}

const SCHEME: &str = "pkcs11:";

/// The object identifier of P-256 in DER: 1.2.840.10045.3.1.7.
const P256: &[u8] = &[6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];

const FORM: &str = "use the form pkcs11:token=NAME;object=NAME?module-path=FILE&pin-source=FILE";
const DEVICE: &str = "check that the device is connected and has this token";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uris_name_the_key_and_the_device() {
        let uri =
            Uri::parse("pkcs11:token=port%20of%20x;object=share?module-path=/lib/x.so&pin-source=file:/pin").unwrap();
        let expected = Uri {
            token: "port of x".into(),
            object: "share".into(),
            module: "/lib/x.so".into(),
            pin_source: Some("/pin".into()),
        };
        assert_eq!(uri, expected);
        for malformed in [
            "pkcs11:",
            "pkcs11:token=a;object=b",
            "pkcs11:token?module-path=c",
            "pkcs11:token=a;slot-id=1?module-path=c",
        ] {
            assert!(Uri::parse(malformed).is_err(), "{malformed}");
        }
    }

    #[test]
    fn signatures_have_the_shortest_integers() {
        let mut signature = [0; 64];
        (signature[31], signature[62]) = (0x7f, 0x80);
        assert_eq!(to_der(&signature), [0x30, 8, 2, 1, 0x7f, 2, 3, 0, 0x80, 0]);
        assert_eq!(to_der(&[0xff; 64]).len(), 72);
    }
}
