//! What `synod receipt verify --key` checks: that an author has written or deleted a message.
//!
//! A receipt has only a digest of the author, the key and the text. So the verifier must know the author, which by default is its own actor.
//! The receipt of an older network's shared message passes without an author, and the statement says so.

use serde_json::json;
use synod_client::{IdentityFiles, identity_files};
use synod_crypto::Certificate;
use synod_ledger::{VerifiedReceipt, adapter_claims};
use synod_types::{ActorId, Digest};

use super::receipt::Statement;
use crate::cli::ReceiptVerifyArgs;
use crate::failure::Failure;

/// The statement that the message in `args` was written at `key`, or without a message, that one was deleted there.
///
/// # Errors
/// If the receipt does not prove it.
pub fn proven(args: &ReceiptVerifyArgs, key: u64, receipt: &VerifiedReceipt) -> Result<Statement, Failure> {
    let change = Change { key, message: args.message.as_deref() };
    let authors = match args.author {
        Some(author) => vec![ActorId(author.0)],
        None => {
            if let Some(claims) = receipt.claims.filter(|claims| change.shared_claims().contains(claims)) {
                return Ok(change.statement(None, claims, receipt));
            }
            own_ids(args)?
        }
    };
    for author in authors {
        let claims = change.claims(author);
        if receipt.claims == Some(claims) {
            return Ok(change.statement(Some(author), claims, receipt));
        }
    }
    let content = match change.message {
        Some(_) => format!("this message was written at key {key}"),
        None => format!("the message at key {key} was deleted"),
    };
    let (author, hint) = match args.author {
        Some(_) => ("that author", "check that author, key and message exactly match those of this transaction"),
        None => (
            "you",
            "check the key and the message; for another author, or if your organisation has replaced its key, add --author with \
             the ID that synod constitution show lists",
        ),
    };
    Err(Failure::new(
        format!("the receipt of transaction {} does not prove that {content} by {author}", receipt.txid),
        hint,
    ))
}

/// The IDs of the user's certificate and its issuers. Only the constitution says which of them is the actor.
fn own_ids(args: &ReceiptVerifyArgs) -> Result<Vec<ActorId>, Failure> {
    let files = match (&args.identity, &args.network) {
        (Some(path), _) => IdentityFiles::of(path),
        (None, Some(network)) => identity_files(network)?,
        (None, None) => {
            let hint = "add --author with the ID that synod constitution show lists, or --identity with the author's certificate";
            return Err(Failure::new("the author of the message is missing", hint));
        }
    };
    Ok(synod_files::certificates(&files.certificate)?.iter().map(Certificate::actor_id).collect())
}

/// The write of a `message`, or a deletion.
struct Change<'a> {
    key: u64,
    message: Option<&'a str>,
}

impl Change<'_> {
    fn claims(&self, author: ActorId) -> Digest {
        let content = match self.message {
            Some(message) => synod_log::claims(author, self.key, message.as_bytes()),
            None => synod_log::deletion_claims(author, self.key),
        };
        adapter_claims(synod_log::NAME, content)
    }

    /// The claims for a shared message, in each block format.
    fn shared_claims(&self) -> Vec<Digest> {
        let Some(message) = self.message.map(str::as_bytes) else {
            return vec![adapter_claims(synod_log::NAME, synod_log::shared_deletion_claims(self.key))];
        };
        let mut claims = vec![adapter_claims(synod_log::NAME, synod_log::shared_claims(self.key, message))];
        claims.extend(synod_migrate::message_claims(self.key, message));
        claims
    }

    fn statement(&self, author: Option<ActorId>, claims: Digest, receipt: &VerifiedReceipt) -> Statement {
        let Self { key, message } = *self;
        let (subject, mut facts) = match author {
            Some(author) => ("message", json!({"key": key, "author": author.to_hex()})),
            None => ("shared message", json!({"key": key, "author": null})),
        };
        let mut words = match message {
            Some(message) => {
                facts["message"] = message.into();
                format!("this {subject} was written at key {key} in transaction {}", receipt.txid)
            }
            None => {
                facts["deleted"] = true.into();
                format!("the {subject} at key {key} was deleted in transaction {}", receipt.txid)
            }
        };
        if author.is_none() {
            words += "; the message has no author, so any actor may have done that";
        }
        Statement { claims, words, facts }
    }
}
