//! The command line of `synod receipt`.

use std::path::PathBuf;

use alloy_primitives::{B256, U64};
use clap::{Args, Subcommand};

use super::NetworkArgs;

/// The commands for receipts.
#[derive(Debug, Subcommand)]
pub enum ReceiptCommand {
    /// Fetch the receipt of a committed transaction (COSE, RFC 9942).
    ///
    /// With co-signatures, it carries the voters' certificate, which no single node can forge.
    Get(ReceiptGetArgs),
    /// Fetch the receipt of one Ethereum event, which shows nothing else of its transaction.
    ///
    /// Each reader of the event can. The event must be restricted: its contract has access rules or canReadEvent. The receipt is
    /// JSON: {"txid", "receipt": base64, "event"}.
    Event(ReceiptEventArgs),
    /// Verify a receipt with only the service's certificate.
    ///
    /// A receipt contains digests, no content. To check whether the receipt proves a message, a
    /// transaction or a batch, pass it as an option: if not, the exit status is 1. With --json: {"txid", "write_set", "claims":
    /// digest or null, "root",
    /// "service_digest", "key_until": transaction or null, "proves": null, {"author", "key", "message"}, {"instance",
    /// "transaction", "succeeded", "imported"}, {"batch"} or {"notary", "group", "transaction", "result"}}.
    /// The receipt of an event contains what it proves, so it needs no option, and "proves" is {"event"}.
    /// For receipts of block format 1, "instance" and "imported" are null.
    ///
    /// A file from synod node service --out also lists earlier keys, which are accepted for the transactions of their
    /// term only. A single certificate does not contain the term of its key.
    ///
    /// If the file names any voters, the receipt must carry their certificate. With --json, "certified" is then
    /// {"signers", "voters", "cosigners"}, and otherwise null.
    Verify(Box<ReceiptVerifyArgs>),
}

/// The receipt to fetch.
#[derive(Debug, Args)]
pub struct ReceiptGetArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The transaction, as in 2.14.
    pub txid: synod_types::TxId,
    /// Add the voters' certificate also to the receipt of a transaction from before protocol 8. The result is not COSE.
    #[arg(long)]
    pub certified: bool,
    /// Write the receipt to this file instead of printing it in hexadecimal.
    #[arg(long)]
    pub out: Option<PathBuf>,
}

/// The event to prove.
#[derive(Debug, Args)]
pub struct ReceiptEventArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The hash of the event's transaction.
    pub hash: B256,
    /// The event's logIndex, as this reader sees it [default: the first restricted event that it may read].
    #[arg(long, value_name = "NUMBER", value_parser = |text: &str| text.parse::<U64>())]
    pub log_index: Option<U64>,
    /// The Ethereum instance.
    #[arg(long, value_name = "NAME", default_value = "main", value_parser = super::evm::instance_name)]
    pub instance: String,
    /// A token of synod_login, unless your organisation reads the event itself.
    #[arg(long, env = "SYNOD_LOGIN", hide_env_values = true, value_name = "TOKEN")]
    pub login: Option<String>,
    /// Add the voters' certificate also under a protocol before 8.
    #[arg(long)]
    pub certified: bool,
    /// Write the receipt to this new file instead of printing it.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// The receipt to verify.
#[derive(Debug, Args)]
pub struct ReceiptVerifyArgs {
    /// The receipt: COSE bytes, their hexadecimal form, or the JSON of an event's receipt.
    pub file: PathBuf,
    /// The service's certificate [default: the one that the network file names].
    #[arg(long, value_name = "FILE")]
    pub service: Option<PathBuf>,
    /// The network file that names the service's certificate.
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: Option<PathBuf>,
    /// Require a certificate of the voters in the genesis block of this ledger, or of their certified successors.
    ///
    /// They replace the voters that the service's file names. Only the first file in the directory is read.
    #[arg(long, value_name = "LEDGER_DIR")]
    pub genesis: Option<PathBuf>,
    /// Like --genesis, for the voters with this digest, which synod node status shows.
    #[arg(long, value_name = "DIGEST", conflicts_with = "genesis")]
    pub cosigners: Option<B256>,
    /// Accept a receipt without a certificate, if its transaction is from before protocol 8 or was not co-signed.
    ///
    /// Any single node can forge such a receipt, with any content.
    #[arg(long, conflicts_with_all = ["genesis", "cosigners", "bitcoin"])]
    pub allow_uncertified: bool,
    /// Check that the transaction wrote or deleted a message at this key.
    #[arg(long, requires = "change")]
    pub key: Option<u64>,
    /// The message.
    #[arg(long, requires = "key", group = "change", value_name = "TEXT")]
    pub message: Option<String>,
    /// Check that the transaction deleted the message at the key.
    #[arg(long, requires = "key", group = "change")]
    pub deleted: bool,
    /// The ID of the message's author, which synod constitution show lists. Without it, a message of your identity's actor passes, and so
    /// does an older network's shared message, which has no author.
    #[arg(long, requires = "key", value_name = "ID")]
    pub author: Option<B256>,
    /// Your identity, as PATH.crt. Its key is not needed [default: the network file's identity].
    #[arg(long, env = "SYNOD_IDENTITY", value_name = "PATH")]
    pub identity: Option<PathBuf>,
    /// Check that the transaction was the Ethereum transaction with this hash.
    #[arg(long, value_name = "HASH", conflicts_with = "key")]
    pub transaction: Option<B256>,
    /// The instance of the Ethereum transaction or event.
    #[arg(long, value_name = "NAME", default_value = "main")]
    pub instance: String,
    /// Check that the transaction has committed the Sawtooth batch with this ID.
    #[arg(long, value_name = "ID", conflicts_with_all = ["key", "transaction"])]
    pub batch: Option<String>,
    /// Check that the transaction has decided on the Corda transaction with this ID, such as SHA-256D:4F….
    #[arg(long, value_name = "ID", conflicts_with_all = ["key", "transaction", "batch"], requires_all = ["notary", "group"])]
    pub corda_transaction: Option<String>,
    /// Check the JSON of synod bitcoin reserves, or the fields address and account in that of synod bitcoin address.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["key", "transaction", "batch", "corda_transaction"])]
    pub bitcoin: Option<PathBuf>,
    /// The X.500 name of the Corda notary.
    #[arg(long, value_name = "NAME", requires = "corda_transaction")]
    pub notary: Option<String>,
    /// The ID of the notary's group.
    #[arg(long, value_name = "ID", requires = "corda_transaction")]
    pub group: Option<String>,
}
