//! What the operator of a founder's node has accepted. The genesis block is encrypted, so only the node can compare it with that, once it has the keys.

use std::fs;

use serde::{Deserialize, Serialize};
use synod_crypto::{AuditorKeys, Certificate, LedgerKeys};
use synod_governance::document::{Document, diff};
use synod_ledger::SealedBlock;
use synod_node::Audit;
use synod_types::Decode;

use crate::failure::{Failure, Hint, REFUSED, unwritable};
use crate::file::{Access, write};
use crate::ledger_files::first_record;
use crate::node_dir::NodeDir;

/// The beginning of a network.
#[derive(Serialize, Deserialize)]
pub struct Agreed {
    /// The first constitution, in TOML.
    pub constitution: String,
    /// The certificate that the organisation's clients pin, in PEM.
    pub service_certificate: String,
}

impl Agreed {
    /// Lets the node in `dir` take part only in a network that has begun like this.
    ///
    /// # Errors
    /// If the directory is not writable.
    pub fn write(&self, dir: &NodeDir) -> Result<(), Failure> {
        write(&dir.join(AGREED), toml::to_string(self).expect("texts have a TOML form").as_bytes(), Access::Public)
    }

    /// Compares the network with what was written to `dir`, if anything. One success is enough: a genesis block never changes.
    pub(crate) fn check(dir: &NodeDir, ledger: &std::path::Path, keys: &LedgerKeys) -> Result<(), Failure> {
        let path = dir.join(AGREED);
        if !path.exists() {
            return Ok(());
        }
        let hint = "do not take part, and tell the other founders: the invitation was not true";
        let agreed: Self = toml::from_str(&synod_files::text(&path, synod_files::LARGE_FILE_BYTES_MAX)?).hint(hint)?;
        let expected =
            Document::parse(&agreed.constitution).map_err(|_| "the accepted constitution is invalid").hint(hint)?;
        let mut audit = Audit::new(AuditorKeys::new(&keys.session));
        audit.block(&SealedBlock::from_bytes(&first_record(ledger)?.payload).hint(hint)?).hint(hint)?;
        let found = audit.constitution().hint(hint)?.ok_or("the genesis block has no constitution").hint(hint)?;
        let mut differences: Vec<_> = diff(expected.constitution(), &found).iter().map(ToString::to_string).collect();
        if Certificate::from_pem(&agreed.service_certificate).and_then(|it| it.verifying_key()).as_ref()
            != Ok(keys.service.verifying_key())
        {
            differences.push("the service has another key".into());
        }
        if !differences.is_empty() {
            let what = format!("the network differs from the one that you have accepted\n{}", differences.join("\n"));
            return Err(Failure::new(what, hint).with_exit(REFUSED));
        }
        fs::remove_file(&path).map_err(unwritable(&path))
    }
}

/// The file in the node's directory.
const AGREED: &str = "agreed.toml";
