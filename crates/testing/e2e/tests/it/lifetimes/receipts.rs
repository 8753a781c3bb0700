//! The receipts of old records.

use std::sync::atomic::Ordering;

use synod_crypto::sha256;
use synod_explorer::{Actor, Checked, INSTANCE, Place, Record, violated};
use synod_types::Digest;

use super::processes::Processes;

impl Processes<'_> {
    /// Writes the file with which verifiers check receipts.
    pub fn hand_out_service_keys(&self) -> Checked {
        self.synod.write(SERVICE_KEYS, self.run(&["node", "service"])?);
        Ok(())
    }

    /// Lets the command verify the next receipt that is fetched.
    pub fn verify_next_receipt(&self) {
        self.receipts.store(0, Ordering::Relaxed);
    }

    /// Fetches a receipt. Sometimes verifies the certified receipt, which contains the ordinary one, or else the ordinary receipt.
    pub fn check_receipt(&self, author: Actor, record: &Record) -> Checked {
        let Some(mut receipt) = self.fetch_receipt(author, record, "")? else { return Ok(()) };
        if !self.receipts.fetch_add(1, Ordering::Relaxed).is_multiple_of(RECEIPTS_PER_VERIFICATION) {
            return Ok(());
        }
        let mut options = content_options(record);
        if let Some(cosigners) = record.cosigners {
            let Some(certified) = self.fetch_receipt(author, record, "/certified")? else { return Ok(()) };
            receipt = certified;
            options.push(format!("--cosigners={cosigners}"));
        } else {
            // The network may have had co-signatures at other times.
            options.push("--allow-uncertified".into());
        }
        self.synod.write("receipt.bin", receipt);
        let mut verify = vec!["receipt", "verify", "receipt.bin", "--service", SERVICE_KEYS];
        verify.extend(options.iter().map(String::as_str));
        let verified = self.synod.json(&verify).or_else(|_| {
            // The key rotates by itself, a moment after an operator has left.
            self.hand_out_service_keys()?;
            self.synod.json(&verify)
        })?;
        if verified["txid"] != record.txid.to_string() || verified["claims"] != claims_digest(record).to_hex() {
            return violated("no ID names two things", format!("{verified} is not {record:?}"));
        }
        Ok(())
    }

    /// `None` if the record has outlived a retention period.
    fn fetch_receipt(&self, author: Actor, record: &Record, suffix: &str) -> Checked<Option<Vec<u8>>> {
        let response = self.get(author, &format!("/node/receipt/{}{suffix}", record.txid), None)?;
        if response.error_code() == "Deleted" && record.txid.seqno < self.read_deletion()?.horizon {
            return Ok(None);
        }
        if response.status != 200 {
            return violated("old receipts can be fetched", format!("{} for {record:?}", response.text()));
        }
        if memchr::memmem::find(&response.body, &claims_digest(record).0).is_none() {
            return violated("no ID names two things", format!("the receipt does not prove {record:?}"));
        }
        Ok(Some(response.body))
    }
}

/// The options with which `synod receipt verify` checks the content of a record.
fn content_options(record: &Record) -> Vec<String> {
    match record.place {
        Place::Message(key) => {
            vec![format!("--key={key}"), format!("--message={}", record.content), format!("--author={}", record.author)]
        }
        Place::Payload { .. } => Vec::new(),
        Place::Transaction(hash) => vec![format!("--transaction=0x{hash}")],
    }
}

/// The digest in the receipt of a record, by the section "Claims digests" of the manual.
fn claims_digest(record: &Record) -> Digest {
    let author = &record.author.0;
    let content = record.content.as_bytes();
    let (adapter, claims) = match record.place {
        Place::Message(key) => ("log", sha256(&[b"synod log private message v1", author, &key.to_be_bytes(), content])),
        Place::Payload { .. } => {
            let holders: Vec<u8> = record.readers.iter().flat_map(|holder| holder.0).collect();
            ("payloads", sha256(&[b"synod payload v1", author, &sha256(&[content]).0, &holders]))
        }
        Place::Transaction(hash) => {
            let has_succeeded = [1];
            ("evm", sha256(&[b"synod evm live transaction v1", &hash.0, &has_succeeded, INSTANCE.as_bytes()]))
        }
    };
    sha256(&[b"synod adapter claims v1", &claims.0, adapter.as_bytes()])
}

pub const SERVICE_KEYS: &str = "service-keys.crt";

/// Verifying a receipt costs a command, so only one in this many fetched receipts is verified.
const RECEIPTS_PER_VERIFICATION: u64 = 10;
