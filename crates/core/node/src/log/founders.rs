//! What the first certificate of the service says about the founders' voters.

use synod_crypto::ServiceKey;
use synod_kv::State;
use synod_ledger::{ServiceIdentity, SignerHistory, check_genesis};
use synod_types::Seqno;
use synod_types::boundary::LogRecord;

use crate::governance::genesis::Genesis;
use crate::log::certification::Certification;
use crate::log::sealing::decode;

impl Genesis {
    /// The PEM block that tells verifiers of receipts to demand the co-signatures of the founders. Empty if receipts carry none.
    ///
    /// # Panics
    /// Unless `record` is the result of sealing this document.
    pub fn founders_pem(&self, record: &LogRecord, service: &ServiceKey) -> String {
        const SEALED: &str = "the document has been sealed";
        let (_, tip) = check_genesis(&decode(record).expect(SEALED)).expect(SEALED);
        let mut tables = State::default();
        tables.apply(&self.writes().expect(SEALED), Seqno(1));
        let terms = Certification::genesis(&tip, &tables).voter_terms().all().to_vec();
        if terms.is_empty() {
            return String::new();
        }
        SignerHistory { terms, first_node_keys: Vec::new() }.to_pem(&ServiceIdentity::new(service.clone()))
    }
}
