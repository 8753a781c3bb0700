//! Writes networks of block format 1.

use std::fs;
use std::path::Path;

use alloy_consensus::Header;
use alloy_primitives::{B256, hex, keccak256};
use synod_crypto::x509::{Validity, actor_certificate, service_certificate};
use synod_crypto::{
    ActorKey, Certificate, NodeKey, SealingKey, ServiceKey, SessionKeys, cose, derive, labels, pem, sha256,
};
use synod_kv::{MapName, WriteSet};
use synod_ledger::{
    ActorRecord, AdminRecord, BlockHeader, BlockKind, CallRecord, Content, RequestRecord, SealedBlock,
    block_entry_digest, chain_next, engine_entry_digest,
};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{FileHeader, append_record, file_name};
use synod_types::{AdapterId, Digest, Encode, Epoch, LogIndex, NodeId, RequestId, Seqno, Time, View};

/// A network of one member, who owns three nodes. Node 1 leads.
#[derive(Clone)]
pub struct Writer {
    pub member: (ActorKey, Certificate),
    first_service: ServiceKey,
    pub service: ServiceKey,
    /// The key that signs the headers.
    pub leader: NodeKey,
    session: SessionKeys,
    is_public: bool,
    network: Digest,
    view: View,
    chain: Digest,
    root: Digest,
    seqno: Seqno,
    pub records: Vec<LogRecord>,
}

/// The signed transaction of the example in EIP-155, and its sender.
pub const TRANSACTION: [u8; 110] = hex!(
    "f86c098504a817c800825208943535353535353535353535353535353535353535880de0b6b3a76400008025"
    "a028ef61340bd939bc2195fe537567866003e1a15d3c71ff63e1590620aa636276"
    "a067cbe9d8997f761aecb703304b3800ccf555c9f3dc64214b297fb1966a3b6d83"
);
pub const SENDER: [u8; 20] = hex!("9d8a62f656a8d1615c1294fd71e9cfb3e4855a4f");

/// The address of the log in the receipt of [`TRANSACTION`].
pub const EMITTER: [u8; 20] = [0x35; 20];

/// When all blocks were written: in 2023.
pub const TIME: Time = Time(1_700_000_000_000_000);

pub const EVM_SETTINGS: &str = r#"{"instances":[{"name":"main","chain_id":1}]}"#;

/// A write set with these maps, keys and values.
pub fn writes(entries: &[(&str, &[u8], &[u8])]) -> WriteSet {
    let mut writes = WriteSet::default();
    entries.iter().for_each(|(map, key, value)| writes.put(&MapName::new(map).unwrap(), *key, *value));
    writes
}

/// A byte string with its length.
pub fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes()[..], bytes].concat()
}

/// The record of an instance of chain 1 under Prague, with the default limits.
pub fn instance(kind: &[u8]) -> Vec<u8> {
    let forks = [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 12];
    let limits = [30_000_000u64, 0x1f_ffff_ffff_ffff, 24_576].map(u64::to_le_bytes).concat();
    [&[1u8][..], &1u64.to_le_bytes(), &forks, &limits, kind].concat()
}

/// The hash and the record of an Ethereum block.
pub fn block(number: u64, transactions: u8) -> (B256, Vec<u8>) {
    let header = Header { number, timestamp: number, base_fee_per_gas: Some(0), ..Header::default() };
    (header.hash_slow(), [header.hash_slow().as_slice(), &[transactions, 0x80, 5], &alloy_rlp::encode(header)].concat())
}

/// The writes that close a block of `instance`.
pub fn closing(instance: &str, number: u64, transactions: u8) -> WriteSet {
    let ((hash, record), number) = (block(number, transactions), number.to_be_bytes());
    writes(&[
        (&format!("evm.{instance}.blocks"), &number, &record),
        (&format!("evm.{instance}.numbers"), hash.as_slice(), &number),
        (&format!("evm.{instance}.meta"), b"head", &number),
    ])
}

/// The writes of [`TRANSACTION`] as the first one of block 1. It leaves 7 of its sender's 9 wei.
pub fn transaction(instance: &str, succeeds: bool) -> WriteSet {
    let position = [0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];
    let gas = [0x88, 0xa4, 1];
    let log = if succeeds { [&[1u8][..], &EMITTER, &[1, 1, 7, 2], b"hi"].concat() } else { vec![0] };
    let receipt = [&[u8::from(succeeds)][..], &gas, &gas, &[0], &log].concat();
    let mut all = writes(&[
        (&format!("evm.{instance}.accounts"), &SENDER, &[1, 1, 10, 7]),
        (&format!("evm.{instance}.transactions"), &position, &[&SENDER[..], &TRANSACTION].concat()),
        (&format!("evm.{instance}.receipts"), &position, &receipt),
        (&format!("evm.{instance}.positions"), keccak256(TRANSACTION).as_slice(), &position),
    ]);
    if succeeds {
        let key = [&[0u8][..], &EMITTER, &1u64.to_be_bytes()].concat();
        all.merge(writes(&[(&format!("evm.{instance}.logs"), &key, &[0])]));
    }
    all
}

/// The entry of the settings in force.
pub fn in_force(adapter: &str, settings: &str) -> WriteSet {
    let entry = [&[1u8][..], &sized(settings.as_bytes()), &1u64.to_le_bytes(), &[0]].concat();
    writes(&[("worker.settings", adapter.as_bytes(), &entry)])
}

/// The entry of an adapter in the constitution.
pub fn decided(id: u8, adapter: &str, settings: &str) -> WriteSet {
    writes(&[("gov.adapters", &[id], &[sized(adapter.as_bytes()), sized(settings.as_bytes())].concat())])
}

/// The entry of an actor with this role.
pub fn actor(role: u8, name: &str, certificate: &Certificate) -> WriteSet {
    let entry = [vec![role], sized(name.as_bytes()), sized(certificate.der()), vec![0; 4 * 4 + 8]].concat();
    writes(&[("gov.actors", &certificate.actor_id().0, &entry)])
}

impl Writer {
    /// A network after its genesis block and its first election.
    pub fn new(is_public: bool) -> Self {
        let (key, service) = (ActorKey::generate(), ServiceKey::generate());
        let certificate = actor_certificate(&key, "member-1", Validity::days(TIME, 36_500));
        let mut writer = Self {
            member: (key, certificate),
            first_service: service.clone(),
            service,
            leader: node_key(1),
            session: SessionKeys::generate(Epoch(1)),
            is_public,
            network: Digest::default(),
            view: View(1),
            chain: Digest::default(),
            root: Digest::default(),
            seqno: Seqno(0),
            records: Vec::new(),
        };
        writer.genesis();
        writer.elect();
        writer
    }

    /// A network with the transactions 2.2 and 2.3 (messages), 2.4 (an expiry of proposals), and 3.5 (Ethereum).
    pub fn sample() -> Self {
        let mut writer = Self::new(false);
        writer.messages(&[(1, "first"), (2, "second")]);
        writer.govern(&writes(&[("gov.expiry", &[], &604_800u64.to_le_bytes())]));
        writer.elect();
        let mut ethereum = transaction("main", true);
        ethereum.merge(closing("main", 1, 1));
        writer.execute(AdapterId(1), &[ethereum]);
        writer
    }

    fn genesis(&mut self) {
        let mut tables = writes(&[("gov.network", &[], &[sized(b"old"), vec![u8::from(self.is_public)]].concat())]);
        tables.merge(actor(0, "member-1", &self.member.1));
        let mut public = [&[1u8][..], self.service.verifying_key().point(), &3u32.to_le_bytes()].concat();
        for slot in 1..=3u64 {
            let key = node_key(slot as u8).verifying_key().clone();
            public.extend([&slot.to_le_bytes()[..], key.point()].concat());
            let (name, address) = (format!("node-{slot}"), format!("node-{slot}.example:7000"));
            let owner = self.member.1.actor_id().0.to_vec();
            let entry =
                [sized(name.as_bytes()), owner, sized(&key.to_spki_der()), sized(address.as_bytes()), vec![0, 0]];
            tables.merge(writes(&[("gov.nodes", &slot.to_be_bytes(), &entry.concat())]));
        }
        let mut setup =
            writes(&[("evm.instances", b"main", &instance(&[0])), ("evm.main.accounts", &SENDER, &[1, 1, 9, 9])]);
        setup.merge(closing("main", 0, 0));
        for (id, adapter, settings) in [(0, "log", ""), (1, "evm", EVM_SETTINGS)] {
            tables.merge(decided(id, adapter, settings));
            setup.merge(in_force(adapter, settings));
        }
        let (shown, sealed) = self.admin(&tables);
        public.extend([self.session.application.check_value().0, self.session.admin.check_value().0].concat());
        public.extend(shown);
        self.network = sha256(&[b"synod network v1\0", &SALT, &public]);
        let content = Content { setup: Some(setup.to_bytes().into()), ..Content::default() };
        self.seal(BlockKind::Genesis, 1, [public, content.to_bytes(), sealed]);
    }

    /// Begins the next view.
    pub fn elect(&mut self) {
        self.view = View(self.view.0 + 1);
        let (index, view, first_seqno) = (self.next_index(), self.view, self.seqno.next());
        let payload = Default::default();
        self.records.push(LogRecord { index, view, kind: EntryKind::Engine, first_seqno, count: 0, payload });
        self.chain = chain_next(self.chain, engine_entry_digest(index, view));
        self.seal(BlockKind::ViewStart, 0, Default::default());
    }

    /// Adds a block that writes these messages.
    pub fn messages(&mut self, messages: &[(u64, &str)]) {
        let write = |(key, text): &(u64, &str)| writes(&[("log.messages", &key.to_be_bytes(), text.as_bytes())]);
        self.execute(AdapterId(0), &messages.iter().map(write).collect::<Vec<_>>());
    }

    /// Adds a block with one request, which has a refused call before these transactions.
    pub fn execute(&mut self, adapter: AdapterId, transactions: &[WriteSet]) {
        let call =
            |writes: &WriteSet| CallRecord { write_set: Some(writes.to_bytes().into()), ..CallRecord::default() };
        let calls = [CallRecord::default()].into_iter().chain(transactions.iter().map(call)).collect();
        let actor = ActorRecord { id: self.member.1.actor_id(), kind: 0 };
        let requests = vec![RequestRecord { adapter, actor, request_id: RequestId::default(), calls }];
        let content = Content { requests, ..Content::default() };
        self.seal(BlockKind::Application, transactions.len() as u32, [Vec::new(), content.to_bytes(), Vec::new()]);
    }

    /// Adds a governance transaction with these writes.
    pub fn govern(&mut self, tables: &WriteSet) {
        let (shown, sealed) = self.admin(tables);
        self.seal(BlockKind::Governance, 1, [[vec![1, 0, 0], shown].concat(), Vec::new(), sealed]);
    }

    /// Adds a governance transaction that replaces the key of the service, and makes `leader` the only node.
    pub fn replace_keys(&mut self, leader: NodeKey) {
        let secret = [*self.session.application.expose_secret(), *self.service.expose_scalar()].concat();
        let next = ServiceKey::from_seed(&derive(&secret, labels::NEXT_SERVICE, &[&self.network.0, &self.chain.0]));
        let nodes = [&[1u8, 1, 0, 0, 0][..], &1u64.to_le_bytes(), leader.verifying_key().point()].concat();
        let (shown, sealed) = self.admin(&WriteSet::default());
        let public = [&[1u8][..], &nodes, &[1], next.verifying_key().point(), &shown].concat();
        self.seal(BlockKind::Governance, 1, [public, Vec::new(), sealed]);
        (self.service, self.leader) = (next, leader);
    }

    /// The administrative record: as the end of a public part, and as a part to seal.
    fn admin(&self, tables: &WriteSet) -> (Vec<u8>, Vec<u8>) {
        let record = AdminRecord { write_set: tables.to_bytes().into(), detail: Default::default() };
        if self.is_public { (Some(record).to_bytes(), Vec::new()) } else { (vec![0], record.to_bytes()) }
    }

    fn seal(&mut self, kind: BlockKind, count: u32, [public, application, admin]: [Vec<u8>; 3]) {
        let (index, view, first_seqno, zero) = (self.next_index(), self.view, self.seqno.next(), Digest::default());
        let signer = NodeId(u64::from(kind != BlockKind::Genesis));
        let leaves: Vec<_> = (0..count).map(|_| Digest(synod_crypto::random_bytes())).collect();
        let root = tree(&leaves).map_or(self.root, |tree| sha256(&[&self.root.0, &tree.0]));
        let mut header = BlockHeader {
            network: self.network,
            kind,
            index,
            view,
            first_seqno,
            count,
            signer,
            epoch: Epoch(1),
            time: TIME,
            committed: self.seqno,
            salt: SALT,
            chain: self.chain,
            parent_root: self.root,
            root,
            public: sha256(&[&public]),
            application: zero,
            admin: zero,
        };
        let associated = digest(&header);
        let seal = |key: SealingKey, part: Vec<u8>| {
            if part.is_empty() { part } else { key.seal(first_seqno.0, 0, &associated.0, part) }
        };
        let application = seal(SealingKey::application(&self.session.application, view, signer, &SALT), application);
        let admin = seal(SealingKey::admin(&self.session.admin, view, signer, &SALT), admin);
        (header.application, header.admin) = (sha256(&[&application]), sha256(&[&admin]));
        let digest = digest(&header);
        let node_signature = match kind {
            BlockKind::Genesis => self.service.sign_labelled(labels::SIGN_HEADER, &digest.0),
            _ => self.leader.sign_labelled(labels::SIGN_HEADER, &digest.0),
        };
        let key_id = self.service.verifying_key().digest().to_hex();
        let protected = [&hex!("a30126045840")[..], key_id.as_bytes(), &hex!("19018b02")].concat();
        let service_signature = cose::sign1(&self.service, &protected, &root.0);
        let (public, application, admin) = (public.into(), application.into(), admin.into());
        let block = SealedBlock { header, leaves, public, application, admin, node_signature, service_signature };
        let payload = [&[1u8, 0][..], &block.to_bytes()[2..]].concat().into();
        self.records.push(LogRecord { index, view, kind: EntryKind::Block, first_seqno, count, payload });
        self.chain = chain_next(self.chain, block_entry_digest(index, view, digest));
        (self.root, self.seqno) = (root, self.seqno.plus(count.into()));
    }

    fn next_index(&self) -> LogIndex {
        LogIndex(self.records.len() as u64 + 1)
    }

    /// Writes the network to a new directory, with all records on each node.
    pub fn save(&self) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let service = service_certificate(&self.first_service, Validity::endless(TIME));
        let identity = r#"{"certificate": "members/member-1.crt", "key": "members/member-1.key"}"#;
        let network = format!(r#"{{"service_certificate": "service.crt", "identity": {identity}, "nodes": []}}"#);
        fs::create_dir(dir.path().join("members")).unwrap();
        for (name, text) in [
            ("lock", String::new()),
            ("network.json", network),
            ("service.crt", service.to_pem()),
            ("members/member-1.crt", self.member.1.to_pem()),
            ("members/member-1.key", self.member.0.expose_pem().to_string()),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        (1..=3).for_each(|slot| self.save_node(dir.path(), slot, &self.records));
        dir
    }

    /// Replaces the directory of a node. Each ledger file has three of `records`.
    pub fn save_node(&self, network: &Path, slot: u64, records: &[LogRecord]) {
        let dir = network.join(format!("node-{slot}"));
        if dir.exists() {
            fs::remove_dir_all(&dir).unwrap();
        }
        fs::create_dir_all(dir.join("ledger")).unwrap();
        let config = format!(
            "network = '{}'\nclient_address = 'a:1'\npeer_address = 'b:2'\ndirectory = 'ledger'\ndurability = 'disk'\n\
             idle_seconds_max = 77\n",
            self.network
        );
        fs::write(dir.join("node.toml"), config).unwrap();
        fs::write(dir.join("session.key"), pem::encode("SYNOD SESSION KEYS V1", &self.session.expose_bytes())).unwrap();
        fs::write(dir.join("service.key"), self.first_service.expose_pem().as_bytes()).unwrap();
        for records in records.chunks(3) {
            let first_index = records[0].index;
            let mut file = FileHeader { network: self.network, first_index }.to_bytes().to_vec();
            records.iter().for_each(|record| append_record(record, &mut file));
            fs::write(dir.join("ledger").join(file_name(first_index)), file).unwrap();
        }
    }
}

fn node_key(slot: u8) -> NodeKey {
    NodeKey::from_seed(&[slot; 32])
}

fn digest(header: &BlockHeader) -> Digest {
    sha256(&[b"synod block header v1\0", &[1, 0], &header.to_bytes()[2..]])
}

fn tree(leaves: &[Digest]) -> Option<Digest> {
    if leaves.len() < 2 {
        return leaves.first().copied();
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    Some(sha256(&[&tree(left)?.0, &tree(right)?.0]))
}

const SALT: [u8; 32] = [7; 32];
