//! An attacker that tries each derivation and each decryption of the product, until it learns nothing more.
//!
//! It calls the real functions, with a wrong guess for each secret that it lacks. So it succeeds where one of them ignores a secret.

use std::collections::{BTreeMap, BTreeSet};

use synod_crypto::kem::Half;
use synod_crypto::{
    AdminKey, ApplicationKey, HistoryKey, LinkKey, NetworkKeys, NodesKey, Purpose, SealingKey, SessionKeys, SigningKey,
    derive, sha256,
};
use synod_ledger::{BlockKind, EpochPublic, SealedBlock, open_admin, open_application};
use synod_node::open_grant;
use synod_threshold::{KeyShares, PrivateKey};
use synod_types::{Decode, Digest, Encode, Epoch, LogIndex};

use super::recording::Snapshot;
use super::targets::{Record, SEALED_KEY_NAME, Secret, Targets, find, platform, private_secrets, secrets_of};
use crate::check::secrecy::holds_marker;

#[derive(Clone)]
pub struct Attacker<'t> {
    targets: &'t Targets<'t>,
    /// The half of each decryption key that it has broken.
    broken: Half,
    known: BTreeSet<Secret>,
    /// The secrets from which it has derived all that it can.
    exhausted: BTreeSet<Secret>,
    /// For each target, how many of its secrets it knew at the last attempt.
    attempts: BTreeMap<Target, usize>,
    findings: Findings<'t>,
}

/// A ciphertext, by its place in [`Targets`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Shares(usize),
    Grants(usize),
    Blocks(usize),
    Snapshot(usize),
}

#[derive(Clone, Default)]
pub struct Findings<'t> {
    /// The blocks whose encrypted parts are all open.
    pub opened: BTreeSet<Digest>,
    /// The blocks in which it has read a planted text.
    pub messages: BTreeSet<Digest>,
    /// The epochs of which it has at least one key.
    pub epochs: Vec<&'t SessionKeys>,
    /// The last entry in any snapshot that it has opened.
    pub last_snapshot: Option<LogIndex>,
}

impl<'t> Findings<'t> {
    pub fn hybrid_epochs(&self) -> impl Iterator<Item = &'t SessionKeys> {
        self.epochs.iter().copied().filter(|keys| keys.is_hybrid())
    }
}

impl<'t> Attacker<'t> {
    pub fn new(targets: &'t Targets<'t>, broken: Half) -> Self {
        let mut known = targets.leaked.clone();
        if broken == Half::Curve {
            known.extend(&targets.logarithms);
        }
        Self {
            targets,
            broken,
            known,
            exhausted: BTreeSet::new(),
            attempts: BTreeMap::new(),
            findings: Findings::default(),
        }
    }

    /// Gives it the key of the platform and the share keys. It must unseal the keys of the nodes itself.
    pub fn with_all_private_keys(mut self) -> Self {
        let targets = self.targets;
        self.learn_key(&targets.platform_key);
        targets.recording.share_keys.values().for_each(|key| self.learn_key(key));
        self
    }

    pub fn with_auditors_keys(mut self) -> Self {
        self.targets.recording.auditors.iter().for_each(|key| self.learn_key(key));
        self
    }

    /// Gives it these session keys, and the link key that nodes keep with them.
    pub fn with_keys_of_epoch(mut self, session: &SessionKeys) -> Self {
        let record = self.targets.records.iter().find(|record| record.keys.session == *session).expect("a known epoch");
        self.learn(secrets_of(session).chain([*record.history.link(session.epoch).expose_secret()]));
        self
    }

    /// It keeps what it has learnt, so that a further attack with more keys goes on from there.
    pub fn attack(&mut self) -> Findings<'t> {
        let mut known_before = None;
        while known_before.replace(self.known.len()) != Some(self.known.len()) {
            self.derive();
            self.unseal_node_keys();
            self.open_records();
            self.open_data();
        }
        let epochs = self.targets.epochs.iter().map(|keys| &keys.session);
        let epochs = epochs.filter(|keys| secrets_of(keys).any(|secret| self.known.contains(&secret))).collect();
        Findings { epochs, ..self.findings.clone() }
    }

    fn open_records(&mut self) {
        let Targets { records, recording, .. } = self.targets;
        // Each epoch may open the one before.
        for (place, record) in records.iter().enumerate().rev() {
            let recipients =
                record.recipients.iter().map(|(_, key)| key).chain(recording.approvals.iter().map(|it| &it.node));
            if self.is_worth_trying(Target::Shares(place), recipients.flat_map(private_secrets)) {
                self.open_shares(record);
            }
            if self.is_worth_trying(Target::Grants(place), recording.auditors.iter().flat_map(private_secrets)) {
                self.open_grants(record);
            }
            self.open_previous_keys(record);
        }
    }

    fn open_data(&mut self) {
        let Targets { epochs, snapshots, recording, .. } = self.targets;
        for (place, keys) in epochs.iter().enumerate() {
            if self.is_worth_trying(Target::Blocks(place), secrets_of(&keys.session)) {
                let guess = self.guess_keys(keys).session;
                let blocks = recording.blocks.iter().filter(|(_, block)| block.header.epoch == guess.epoch);
                blocks.for_each(|(digest, block)| self.open_block(*digest, block, &guess));
            }
        }
        for (place, (snapshot, keys)) in snapshots.iter().enumerate() {
            let secrets =
                secrets_of(&keys.session).chain([*keys.service.expose_scalar(), *snapshot.node.expose_scalar()]);
            if self.is_worth_trying(Target::Snapshot(place), secrets) {
                self.open_snapshot(snapshot, keys);
            }
        }
    }

    /// Whether this is the first attempt on a target, or it has learnt one of these `secrets` since the last.
    fn is_worth_trying(&mut self, target: Target, secrets: impl Iterator<Item = Secret>) -> bool {
        let count = secrets.filter(|secret| self.known.contains(secret)).count();
        self.attempts.insert(target, count) != Some(count)
    }

    /// Derives values from each secret alone: its digest, and a key under every label.
    fn derive(&mut self) {
        let labels = || LABELS.split('"').filter(|text| text.starts_with("synod "));
        while let Some(secret) = self.known.difference(&self.exhausted).next().copied() {
            self.exhausted.insert(secret);
            self.learn(labels().map(|label| derive(&secret, label, &[])).chain([sha256(&[&secret]).0]));
        }
    }

    fn unseal_node_keys(&mut self) {
        let machine = platform(self.guess_key(&self.targets.platform_key));
        let unseal = |sealed: &Vec<u8>| machine.unseal_node_key(SEALED_KEY_NAME, sealed).ok();
        self.targets.sealed_keys.iter().filter_map(unseal).for_each(|key| self.learn_key(&key));
    }

    /// Opens the shares in a record, and those that holders have sent for a recovery.
    fn open_shares(&mut self, record: &Record<'_>) {
        if secrets_of(&record.keys.session)
            .chain([*record.history.expose_secret()])
            .all(|key| self.known.contains(&key))
        {
            return;
        }
        let (split, scope) = (&record.public.keys, record.public.scope(self.targets.network));
        let mut shares: Vec<KeyShares> = Vec::new();
        for (holder, key) in &record.recipients {
            if shares.len() < split.threshold() && shares.iter().all(|opened| opened.holder != *holder) {
                shares.extend(split.open_own(scope, *holder, &self.private_key(key)));
            }
        }
        for approval in self.targets.recording.approvals.iter().filter(|approval| approval.record == record.public) {
            if shares.iter().all(|opened| opened.holder != approval.holder) {
                shares.extend(split.open_sent(
                    scope,
                    approval.holder,
                    &approval.shares,
                    &self.private_key(&approval.node),
                ));
            }
        }
        if let Ok((keys, history)) = split.combine(&shares) {
            self.learn(secrets_of(&keys.session).chain([*keys.service.expose_scalar(), *history.expose_secret()]));
        }
    }

    fn open_grants(&mut self, record: &Record<'_>) {
        let (targets, is_hybrid) = (self.targets, record.public.keys.is_hybrid());
        for grant in &record.public.grants {
            for auditor in &targets.recording.auditors {
                let opened = open_grant(targets.network, grant, is_hybrid, &self.private_key(auditor));
                for keys in opened.expect("this key is in memory").unwrap_or_default() {
                    self.learn(keys.application.map(|key| *key.expose_secret()));
                    self.learn(keys.admin.map(|key| *key.expose_secret()));
                }
            }
        }
    }

    /// Derives the history key from the keys of a record, and opens those of the epoch before.
    fn open_previous_keys(&mut self, record: &Record<'_>) {
        let keys = self.guess_keys(&record.keys);
        self.learn([*HistoryKey::of_first_epoch(&keys).expose_secret()]);
        if record.block.header.kind != BlockKind::EpochStart {
            return;
        }
        let sealed = EpochPublic::from_bytes(&record.block.public).expect("it contains the record").previous;
        let link = record.history.link(Epoch(keys.session.epoch.0 - 1));
        let history = HistoryKey::new(self.guess(record.history.expose_secret()));
        for link in [LinkKey::new(self.guess(link.expose_secret())), history.link(Epoch(keys.session.epoch.0 - 1))] {
            if let Ok(previous) = keys.open_previous(self.targets.network, &link, &sealed) {
                self.learn(secrets_of(&previous.session).chain(previous.history.map(|key| *key.expose_secret())));
            }
        }
    }

    fn open_block(&mut self, digest: Digest, block: &SealedBlock, keys: &SessionKeys) {
        let mut parts = Vec::new();
        if !block.application.is_empty() {
            parts.push(open_application(block, &keys.application).ok().flatten().map(|content| content.to_bytes()));
        }
        if !block.admin.is_empty() {
            parts.push(open_admin(block, Some(&keys.admin)).ok().flatten().map(|record| record.to_bytes()));
        }
        if !parts.is_empty() && parts.iter().all(Option::is_some) {
            self.findings.opened.insert(digest);
        }
        if parts.iter().flatten().any(|plaintext| holds_marker(plaintext)) {
            self.findings.messages.insert(digest);
        }
    }

    /// A snapshot has the whole state, so the attacker also searches it for keys.
    fn open_snapshot(&mut self, Snapshot { node, index, parts }: &Snapshot, keys: &NetworkKeys) {
        let (targets, (header, parts)) = (self.targets, parts.split_first().expect("a snapshot has a header"));
        let (guess, digest) = (self.guess_keys(keys), sha256(&[header]));
        let (key, tag_size) = match synod_node::is_shared(header) {
            true => (SealingKey::shared_snapshot(&guess, targets.network, digest), synod_crypto::SEAL_OVERHEAD),
            false => (SealingKey::snapshot(&guess, &self.guess_key(node), targets.network, digest), 0),
        };
        let open = |(number, part): (u32, &bytes::Bytes)| {
            key.open(0, number, &[u8::from(number as usize == parts.len())], &part[..part.len() - tag_size]).ok()
        };
        if let Some(opened) = (1..).zip(parts).map(open).collect::<Option<Vec<_>>>() {
            self.findings.last_snapshot = self.findings.last_snapshot.max(Some(*index));
            self.learn(find(&targets.secrets, opened.iter().map(Vec::as_slice)));
        }
    }

    /// Keeps those of the `guesses` that are right.
    fn learn(&mut self, guesses: impl IntoIterator<Item = Secret>) {
        self.known.extend(guesses.into_iter().filter(|guess| self.targets.secrets.contains(guess)));
    }

    fn learn_key<P: Purpose>(&mut self, key: &SigningKey<P>) {
        self.learn(private_secrets(key));
    }

    fn guess(&self, secret: &Secret) -> Secret {
        if self.known.contains(secret) { *secret } else { WRONG_GUESS }
    }

    fn guess_key<P: Purpose>(&self, key: &SigningKey<P>) -> SigningKey<P> {
        let decryption = key.decryption_key().map(|key| match self.known.contains(key.expose_seed()) {
            true => key.clone(),
            false => key.with_only(self.broken),
        });
        let signing =
            if self.known.contains(&*key.expose_scalar()) { key.clone() } else { SigningKey::from_seed(&WRONG_GUESS) };
        signing.with_decryption_key(decryption)
    }

    fn private_key<P: Purpose>(&self, key: &SigningKey<P>) -> PrivateKey {
        PrivateKey::from(&self.guess_key(key))
    }

    fn guess_keys(&self, NetworkKeys { service, session }: &NetworkKeys) -> NetworkKeys {
        let session = SessionKeys {
            epoch: session.epoch,
            application: ApplicationKey::new(self.guess(session.application.expose_secret())),
            admin: AdminKey::new(self.guess(session.admin.expose_secret())),
            nodes: session.nodes.as_ref().map(|key| NodesKey::new(self.guess(key.expose_secret()))),
        };
        NetworkKeys { service: self.guess_key(service), session }
    }
}

const WRONG_GUESS: Secret = [1; 32];

/// The attacker has read the sources, and so knows each new label.
const LABELS: &str = include_str!("../../../../../base/crypto/src/labels.rs");
