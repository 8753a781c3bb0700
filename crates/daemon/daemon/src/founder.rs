//! Creates the keys of a new network. Only the genesis block keeps them, as shares for the founders' nodes.

use synod_crypto::x509::{Validity, service_certificate};
use synod_crypto::{NodeKey, ServiceKey, SessionKeys, VerifyingKey, random_bytes};
use synod_host::NodeConfig;
use synod_node::Genesis;
use synod_tee::Platform;
use synod_types::{Decode, Digest, Epoch, NodeId};
use synod_worker::AdapterKit;

use crate::clock::now;
use crate::failure::{Failure, Hint};
use crate::node_dir::{NodeDir, SLOT_CERTIFICATE, SLOT_KEY_FILE, read_certificate};
use crate::platform;

/// The node that starts a network.
pub struct Founder {
    dir: NodeDir,
    platform: Platform,
    key: NodeKey,
}

/// What everyone may know of a new network.
pub struct Founded {
    /// Its ID.
    pub network: Digest,
    /// The service's certificate, in PEM.
    pub service_certificate: String,
}

impl Founder {
    /// Unseals the key of the node in `dir`.
    ///
    /// # Errors
    /// If the key is unreadable, or was sealed on another platform or by another build.
    pub fn open(dir: NodeDir) -> Result<Self, Failure> {
        let platform = platform::of_node(&dir)?;
        let key = NodeKey::from_pem(&platform::unsealed(&dir, &platform, SLOT_KEY_FILE)?).hint(OWN_NODE)?;
        Ok(Self { dir, platform, key })
    }

    /// The node's public key.
    pub fn public_key(&self) -> &VerifyingKey {
        self.key.verifying_key()
    }

    /// Creates the network, in which this node has `slot`. Writes the genesis block, and `config` with the network's ID.
    ///
    /// # Errors
    /// If the constitution is invalid, or a file is not writable.
    pub fn found(
        self,
        genesis: &Genesis,
        slot: NodeId,
        mut config: NodeConfig,
        kits: &[AdapterKit],
    ) -> Result<Founded, Failure> {
        let service = ServiceKey::generate();
        let session_keys = SessionKeys::generate(Epoch(1));
        let record = genesis
            .seal(kits, &service, &session_keys, random_bytes())
            .hint("synod constitution check FILE checks a constitution")?;
        let block = synod_ledger::SealedBlock::from_bytes(&record.payload).expect("it was sealed just now");
        let network = block.header.network;
        let service_certificate = service_certificate(&service, Validity::endless(now())).to_pem();
        let certificate = read_certificate(&self.dir.join(SLOT_CERTIFICATE), OWN_NODE)?;
        let certificate = synod_crypto::rotated::reissued(&service, slot, &certificate).hint(OWN_NODE)?;
        self.dir.write_slot(&self.key, &certificate, &self.platform)?;
        config.network = network;
        self.dir.write_config(&config)?;
        self.dir.write_network(&self.dir.join(&config.directory), &service_certificate, &record)?;
        Ok(Founded { network, service_certificate })
    }
}

/// The hint if the directory is not that of a new node.
pub const OWN_NODE: &str = "set --dir to the directory that synod node init created for your node";
