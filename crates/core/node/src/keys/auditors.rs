//! Keys for auditors. Members grant an auditor some epochs, and the ledger itself contains the keys, encrypted to the auditor.
//!
//! Each [recovery record](crate::RecoveryRecord) has the keys that it adds: those of the new epoch, and all granted ones if members have
//! just decided the grant. So an auditor needs nothing but a copy of the ledger and its private key.

use bytes::Bytes;
use synod_crypto::{AdminKey, ApplicationKey, HistoryKey, NetworkKeys, SessionKeys, VerifyingKey, sha256};
use synod_governance::entries::{AuditorEntry, Part};
use synod_threshold::{KeyAgreement, KeyUnavailable, PublicKey, hpke};
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Epoch, Time};
use zeroize::Zeroizing;

/// The keys of one epoch that an auditor may have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantedKeys {
    /// The epoch.
    pub epoch: Epoch,
    /// For application data.
    pub application: Option<ApplicationKey>,
    /// For governance.
    pub admin: Option<AdminKey>,
}

/// The most epochs in one grant: eleven years of one a day. An auditor gets the latest ones.
pub const GRANTED_EPOCHS_MAX: usize = 4_096;

/// Where a grant is recorded: its encryption is bound to this.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    /// The network.
    pub network: Digest,
    /// The chain digest of the log before the block.
    pub chain: Digest,
    /// The ledger time of the block.
    pub time: Time,
    /// The keys of the network. They determine the random values, so that all nodes compute the same.
    pub keys: &'a NetworkKeys,
    /// Needed for grants of earlier epochs: otherwise, a node could compute their random values after it has forgotten the keys.
    pub history: Option<&'a HistoryKey>,
}

impl Place<'_> {
    /// The keys of `epochs` that these auditors may have, encrypted to each. Auditors without such an epoch get none.
    pub fn grants(&self, auditors: impl IntoIterator<Item = AuditorEntry>, epochs: &[SessionKeys]) -> Vec<Bytes> {
        let grant = |auditor: AuditorEntry| {
            let granted = epochs.iter().rev().filter(|keys| auditor.covers(keys.epoch, self.time));
            let granted: Vec<_> = granted.take(GRANTED_EPOCHS_MAX).map(|keys| keys_of(keys, auditor.part)).collect();
            // Governance accepts only keys of this type.
            let key = VerifyingKey::from_spki_der(auditor.certificate.read().ok()?.spki_der()).ok()?;
            if granted.is_empty() {
                return None;
            }
            let mut out = Encoder::default();
            out.list(&granted);
            let seed = self.keys.splitting_seed(self.network, self.chain, sha256(&[LABEL, &key.digest().0]));
            let seed = self.history.map(|history| history.seed(&seed)).unwrap_or(seed);
            let plaintext = Zeroizing::new(out.finish());
            let info = info(self.network);
            Some(Bytes::from(match self.keys.session.is_hybrid() {
                // With hybrid keys, governance accepts only auditors that have an encryption key.
                true => synod_crypto::hpke::seal(&auditor.encryption_key()?, &info, &[], &plaintext, &seed),
                false => hpke::seal(&PublicKey::from(&key), &info, &[], &plaintext, &seed),
            }))
        };
        auditors.into_iter().filter_map(grant).collect()
    }
}

/// Opens a grant of a hybrid or a classical record with the auditor's key. `None` if it is for another auditor.
///
/// # Errors
/// If the key cannot be used.
pub fn open_grant(
    network: Digest,
    grant: &[u8],
    is_hybrid: bool,
    key: &impl KeyAgreement,
) -> Result<Option<Vec<GrantedKeys>>, KeyUnavailable> {
    let opened = match is_hybrid {
        true => key.decryption_key().and_then(|key| synod_crypto::hpke::open(key, &info(network), &[], grant)),
        false => hpke::open(key, &info(network), &[], grant)?,
    };
    Ok(opened.and_then(|bytes| Decoder::new(&bytes).list(GRANTED_EPOCHS_MAX).ok()))
}

fn info(network: Digest) -> Vec<u8> {
    [LABEL, &network.0].concat()
}

const LABEL: &[u8] = b"synod auditor keys v1\0";

fn keys_of(keys: &SessionKeys, part: Part) -> GrantedKeys {
    GrantedKeys {
        epoch: keys.epoch,
        application: (part != Part::Administration).then(|| keys.application.clone()),
        admin: (part != Part::Application).then(|| keys.admin.clone()),
    }
}

impl Encode for GrantedKeys {
    fn encode(&self, out: &mut Encoder) {
        self.epoch.encode(out);
        let keys = [
            self.application.as_ref().map(ApplicationKey::expose_secret),
            self.admin.as_ref().map(AdminKey::expose_secret),
        ];
        for key in keys {
            key.is_some().encode(out);
            key.into_iter().for_each(|key| out.raw(key));
        }
    }
}

impl Decode for GrantedKeys {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let epoch = Epoch::decode(input.reading("granted keys"))?;
        let mut key = || if bool::decode(input)? { input.array().map(Some) } else { Ok(None) };
        Ok(Self { epoch, application: key()?.map(ApplicationKey::new), admin: key()?.map(AdminKey::new) })
    }
}

#[cfg(test)]
mod tests {
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_crypto::{ActorKey, NodeKey, ServiceKey};
    use synod_governance::bounded::Name;
    use synod_governance::entries::CertificateDer;
    use synod_threshold::PrivateKey;

    use super::*;

    const NETWORK: Digest = Digest([3; 32]);

    fn session(epoch: u8) -> SessionKeys {
        let (application, admin) = (ApplicationKey::new([epoch; 32]), AdminKey::new([epoch + 100; 32]));
        SessionKeys { epoch: Epoch(epoch.into()), application, admin, nodes: None }
    }

    fn auditor(seed: u8, part: Part, first_epoch: u32, last_epoch: Option<u32>) -> AuditorEntry {
        let validity = Validity { from: Time(0), until: Time(4_000_000_000_000_000) };
        let certificate = actor_certificate(&ActorKey::from_seed(&[seed; 32]), "Eve", validity);
        let (name, certificate) = (Name::new("Eve").unwrap(), CertificateDer::of(&certificate));
        AuditorEntry { name, certificate, part, first_epoch, last_epoch, expires: Some(100) }
    }

    /// The grants in a block at this time, in seconds, whose log has four epochs.
    fn grants(auditors: &[AuditorEntry], seconds: u64) -> Vec<Bytes> {
        let keys = NetworkKeys { service: ServiceKey::from_seed(&[7; 32]), session: session(4) };
        let place = Place {
            network: NETWORK,
            chain: Digest([5; 32]),
            time: Time(seconds * 1_000_000),
            keys: &keys,
            history: None,
        };
        place.grants(auditors.to_vec(), &[1, 2, 3, 4].map(session))
    }

    fn opened(grant: &[u8], seed: u8) -> Option<Vec<GrantedKeys>> {
        let key = NodeKey::from_pem(&ActorKey::from_seed(&[seed; 32]).expose_pem()).unwrap();
        open_grant(NETWORK, grant, false, &PrivateKey::from(&key)).unwrap()
    }

    #[test]
    fn auditors_get_only_the_keys_of_their_epochs_and_part() {
        let auditors = [
            auditor(1, Part::Application, 2, Some(3)),
            auditor(2, Part::Both, 4, None),
            auditor(3, Part::Both, 5, None),
        ];
        let grants = grants(&auditors, 99);
        assert_eq!(grants.len(), 2, "the third auditor waits for epoch 5");
        let first = opened(&grants[0], 1).unwrap();
        assert_eq!(first, [3, 2].map(|epoch| GrantedKeys { admin: None, ..keys_of(&session(epoch), Part::Both) }));
        assert_eq!(opened(&grants[1], 2), Some(vec![keys_of(&session(4), Part::Both)]));
        assert_eq!((opened(&grants[0], 2), opened(&grants[1], 3)), (None, None));
        assert!(self::grants(&auditors, 100).is_empty(), "the grants have expired");
    }

    #[test]
    fn current_keys_do_not_determine_grants_of_earlier_ones() {
        let keys = NetworkKeys { service: ServiceKey::from_seed(&[7; 32]), session: session(4) };
        let ephemeral_key = |history| {
            let history = Some(&HistoryKey::new([history; 32]));
            let place = Place { network: NETWORK, chain: Digest([5; 32]), time: Time(0), keys: &keys, history };
            place.grants([auditor(1, Part::Both, 1, None)], &[session(1)])[0].slice(..PublicKey::SIZE)
        };
        assert_ne!(ephemeral_key(1), ephemeral_key(2));
    }

    #[test]
    fn grants_match_their_vector() {
        let grants = grants(&[auditor(1, Part::Administration, 1, Some(2))], 0);
        assert_eq!(sha256(&[&grants[0]]).to_hex(), "0285512fffbd7f54ffa33841f4a2d36cdabd99aef4cf7d4d3b8696349d06c2fc");
    }
}
