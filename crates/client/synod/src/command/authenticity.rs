//! Whether a ledger with valid signatures is that of the expected network.
//!
//! Two things escape a [`Verifier`]. Anyone can found a network, so only a pinned service tells one from
//! another. And anyone can make a [self-signed recovery](SealedBlock::self_signed_by). Such a block counts once the members' approvals
//! in it are executed again, or if the pinned service names its node, which all nodes have listed only after that check.

use std::path::Path;

use synod_client::Service;
use synod_crypto::AuditorKeys;
use synod_ledger::{GovernancePublic, OpenRefused, Report, SealedBlock, ServiceTerm, Verifier};
use synod_node::{Audit, AuditRefused};
use synod_types::{Decode, Digest, Seqno, TxId};

use crate::failure::{Failure, Hint};

/// Follows the verified blocks of a ledger.
pub struct Authenticity {
    pin: Option<Service>,
    /// The first transaction that it has seen. An earlier run may have verified those before it.
    first_seqno: Option<Seqno>,
    /// The service keys that these blocks have announced.
    rotations: Vec<ServiceTerm>,
    /// The first self-signed recovery whose node the pin does not name, and the digest of the last one.
    unchecked: Option<(TxId, Digest)>,
    has_public_governance: bool,
}

impl Authenticity {
    /// Begins with the file that the option `--service` names, if any.
    ///
    /// # Errors
    /// If the file is unusable.
    pub fn new(service: Option<&Path>) -> Result<Self, Failure> {
        let read = |file| -> Result<Service, Failure> { Service::from_pem(&synod_files::pem_text(file)?).hint(PIN) };
        let pin = service.map(read).transpose()?;
        Ok(Self { pin, first_seqno: None, rotations: Vec::new(), unchecked: None, has_public_governance: false })
    }

    /// Notes the next verified block. Application blocks may be left out.
    pub fn note(&mut self, block: &SealedBlock) {
        let header = &block.header;
        self.first_seqno.get_or_insert(header.first_seqno);
        if !header.kind.is_governance() {
            return;
        }
        let txid = TxId::new(header.view, header.first_seqno);
        let public = GovernancePublic::from_bytes(&block.public).expect("the verifier has decoded it");
        self.has_public_governance = public.admin.is_some();
        self.rotations.extend(public.service.map(|key| ServiceTerm { key, after: Some(txid) }));
        let Some(node_key) = block.self_signed_by() else { return };
        if !self.pin.as_ref().is_some_and(|pin| pin.signers().first_node_keys.contains(&node_key.digest())) {
            self.unchecked = Some((self.unchecked.map_or(txid, |(first, _)| first), header.digest()));
        }
    }

    /// Compares the ledger with the pinned service, if there is one. The ledger may end before the pin's last key, or have later ones.
    ///
    /// # Errors
    /// If it has other keys.
    pub fn check_service(&self, ledger: &Report) -> Result<(), Failure> {
        let Some(pin) = &self.pin else { return Ok(()) };
        if pin.first_key().hint(PIN)? != ledger.service {
            return Err(Failure::new("the ledger does not begin with the key of the pinned service", PIN));
        }
        let Some(first_seqno) = self.first_seqno else { return Ok(()) };
        let keys = pin.keys().hint(PIN)?;
        let decided_at = |term: &ServiceTerm| term.after.map_or(Seqno(0), |txid| txid.seqno);
        let seen = first_seqno..=ledger.last_signed.seqno;
        let pinned = keys.terms().map(|(term, _)| term).filter(|term| seen.contains(&decided_at(term)));
        let announced = self.rotations.iter().filter(|term| decided_at(term) <= decided_at(keys.in_force()));
        if !pinned.eq(announced) {
            return Err(Failure::new(
                "the ledger has other service keys than the pinned service has had",
                "do not rely on this copy: a recovery has abandoned its end, or the holder of an earlier key has continued it",
            ));
        }
        Ok(())
    }

    /// Whether [`Self::check_approvals`] has something to check, and could decrypt it with or without the auditor's `key`.
    pub const fn can_check_approvals(&self, key: Option<&Path>) -> bool {
        self.unchecked.is_some() && (key.is_some() || self.has_public_governance)
    }

    /// Executes the governance of the ledger with this `outline` again, up to its last unchecked recovery.
    ///
    /// # Errors
    /// If `keys` do not open it, or the results differ.
    pub fn check_approvals<'a>(
        &mut self,
        outline: impl Iterator<Item = &'a SealedBlock>,
        keys: AuditorKeys,
    ) -> Result<(), Failure> {
        let Some((first, last)) = self.unchecked else { return Ok(()) };
        let mut audit = Audit::new(keys);
        for block in outline {
            let txid = TxId::new(block.header.view, block.header.first_seqno);
            match audit.block(block) {
                Ok(Some(_)) if block.header.digest() == last => {
                    self.unchecked = None;
                    return Ok(());
                }
                Ok(_) => {}
                Err(AuditRefused::Open(OpenRefused::NoKey)) => break,
                Err(why) => {
                    return Err(Failure::new(
                        format!("{}: transaction {txid}: {why}", unverified(first)),
                        "check that the key is of this network; if it is, do not rely on this copy",
                    ));
                }
            }
        }
        self.check_recoveries()
    }

    /// Fails if a recovery is still unchecked.
    ///
    /// # Errors
    /// With the ways to check it.
    pub fn check_recoveries(&self) -> Result<(), Failure> {
        let Some((first, _)) = self.unchecked else { return Ok(()) };
        Err(Failure::new(
            format!("{}: only its new node has signed that recovery, so anyone could have made it", unverified(first)),
            "add --service with a new file from synod node service --out, or --key with an auditor's key for all epochs up to the \
             recovery. If neither confirms it, do not rely on this copy",
        ))
    }
}

/// The content of the file for `--continue`, with the `state` of a verifier that has found this `ledger` authentic.
pub fn note_of(state: Vec<u8>, ledger: &Report) -> Vec<u8> {
    if ledger.recoveries == 0 { state } else { [RECOVERIES_CHECKED, &state].concat() }
}

/// The verifier that continues after such a `note`. It begins again if an earlier release has passed a recovery without a check.
///
/// # Errors
/// If the note is malformed.
pub fn continuing(note: &[u8]) -> Result<Verifier, Failure> {
    let hint = "give --continue a file that it has written, or a new name to verify the whole ledger";
    let checked = note.strip_prefix(RECOVERIES_CHECKED);
    let verifier = Verifier::continuing(checked.unwrap_or(note)).hint(hint)?;
    if checked.is_none() && verifier.clone().finish().hint(hint)?.recoveries > 0 {
        eprintln!("the earlier run has not checked the recoveries, so the whole ledger is verified again");
        return Ok(Verifier::new());
    }
    eprintln!("everything before entry {} was verified earlier", verifier.next_index());
    Ok(verifier)
}

const RECOVERIES_CHECKED: &[u8] = b"synod checked recoveries v1\n";

fn unverified(recovery: TxId) -> String {
    format!("the ledger is unverified from the recovery in transaction {recovery} on")
}

const PIN: &str = "set --service to this network's first service.crt, or to the file from synod node service --out";

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_crypto::x509::{Validity, service_certificate};
    use synod_crypto::{NodeKey, ServiceKey, SessionKeys};
    use synod_ledger::{
        AdminRecord, Content, GenesisParts, Moment, PublicChange, Sealer, ServiceHistory, ServiceIdentity,
        SignerHistory, seal_genesis,
    };
    use synod_types::{Epoch, NodeId, Time, View};

    use super::*;

    const RECOVERY: TxId = TxId::new(View(2), Seqno(2));

    fn service(seed: u8) -> ServiceKey {
        ServiceKey::from_seed(&[seed; 32])
    }

    fn node(seed: u8) -> NodeKey {
        NodeKey::from_seed(&[seed; 32])
    }

    /// A genesis block of the service key 1, and a recovery in which the node key 7 installs the service key 2.
    fn ledger(is_self_signed: bool) -> [SealedBlock; 2] {
        let keys = SessionKeys::generate(Epoch(1));
        let admin = AdminRecord::default();
        let setup = Content { setup: Some(Bytes::from_static(b"first writes")), ..Content::default() };
        let parts = GenesisParts { content: &setup, admin: &admin, admin_is_public: false };
        let founders = [(NodeId(1), node(6).verifying_key().clone())].into();
        let genesis = seal_genesis(&service(1), founders, &keys, [1; 32], Time(1), parts, |_| Bytes::new()).unwrap();

        let elected = genesis.tip.after_engine_entry(genesis.tip.index.next(), RECOVERY.view).unwrap();
        let change = PublicChange {
            nodes: Some([(NodeId(2), node(7).verifying_key().clone())].into()),
            service: Some(service(2).verifying_key().clone()),
            ..PublicChange::default()
        };
        let sealer = Sealer::new(NodeId(2), node(7), service(1), keys);
        let moment = Moment { view: RECOVERY.view, time: Time(2), committed: Seqno(1) };
        let recovery = sealer.recovery(&elected, moment, [2; 32], &admin, change).unwrap();
        [genesis.block, if is_self_signed { sealer.self_signed(recovery).block } else { recovery.block }]
    }

    /// The file of a service that has had these `keys`, a new one with each transaction, and these `nodes`.
    fn pin(keys: &[u8], nodes: &[u8]) -> String {
        let mut history = ServiceHistory::new(service(keys[0]).verifying_key().clone());
        for (seqno, key) in (2..).zip(&keys[1..]) {
            history.push(service(*key).verifying_key().clone(), TxId::new(RECOVERY.view, Seqno(seqno)));
        }
        let current = ServiceIdentity::new(service(keys[keys.len() - 1]));
        let first_node_keys = nodes.iter().map(|seed| node(*seed).verifying_key().digest()).collect();
        let signers = SignerHistory { terms: Vec::new(), first_node_keys };
        let certificate = service_certificate(current.key(), Validity::endless(Time(1_700_000_000_000_000)));
        certificate.to_pem() + &history.to_pem(&current) + &signers.to_pem(&current)
    }

    fn check(blocks: &[SealedBlock], pin: Option<String>) -> Result<(), Failure> {
        let mut authenticity = Authenticity::new(None)?;
        authenticity.pin = pin.map(|text| Service::from_pem(&text).unwrap());
        let mut verifier = Verifier::new();
        for block in blocks {
            verifier.skip_to(&block.to_record()).unwrap();
            authenticity.note(block);
        }
        authenticity.check_service(&verifier.finish().unwrap())?;
        authenticity.check_approvals(blocks.iter(), AuditorKeys::default())
    }

    fn assert_refused(checked: Result<(), Failure>, reason: &str) {
        let failure = checked.unwrap_err();
        assert!(failure.message().contains(reason), "{failure}");
    }

    #[test]
    fn a_self_signed_recovery_needs_a_pin_with_its_node() {
        check(&ledger(false), None).unwrap();
        let ledger = ledger(true);
        for pin in [None, Some(pin(&[1], &[])), Some(pin(&[1, 2], &[6, 8]))] {
            assert_refused(check(&ledger, pin), "unverified from the recovery in transaction 2.2 on");
        }
        check(&ledger, Some(pin(&[1, 2], &[6, 7]))).unwrap();
    }

    #[test]
    fn a_pin_may_be_older_or_newer_than_the_ledger() {
        for keys in [&[1][..], &[1, 2], &[1, 2, 3]] {
            check(&ledger(false), Some(pin(keys, &[]))).unwrap();
        }
    }

    #[test]
    fn a_pin_refuses_other_service_keys() {
        // A forger can announce any public key, so a later key alone proves nothing.
        for keys in [&[9][..], &[2]] {
            assert_refused(check(&ledger(false), Some(pin(keys, &[]))), "does not begin with");
        }
        assert_refused(check(&ledger(false), Some(pin(&[1, 3], &[]))), "other service keys");
    }
}
