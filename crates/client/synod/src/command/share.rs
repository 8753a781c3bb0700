//! `synod share`: keys with which organisations open their shares of the network's keys without a node.

use std::path::Path;

use serde_json::json;
use synod_crypto::{NodeKey, VerifyingKey, sha256};
use synod_daemon::admission::{Proposal, owner};
use synod_daemon::file::{Access, write_new};
use synod_governance::bounded::Blob;
use synod_governance::{Action, PublicKeyDer, SetShareKey};
use synod_threshold::{KeyAgreement, KeyUnavailable, PrivateKey, PublicKey};
use zeroize::Zeroizing;

use super::ledger_copy::LedgerCopy;
use super::recover::DEVICE;
use super::share_backup::{backup, restore};
use crate::cli::{ShareCommand, ShareNewArgs, ShareShowArgs};
use crate::command::owner::check_owner;
use crate::failure::{Failure, Hint};
use crate::hsm::{self, DeviceKey};
use crate::output;

/// Creates, shows, backs up or restores a share key.
///
/// # Errors
/// If a file is not readable or writable, or an HSM refuses.
pub fn share(command: &ShareCommand, json: bool) -> Result<(), Failure> {
    match command {
        ShareCommand::New(args) => new(args, json),
        ShareCommand::Show(args) => show(args, json),
        ShareCommand::Backup(args) => backup(args, json),
        ShareCommand::Restore(args) => restore(args, json),
    }
}

/// A share key, from a file or in an HSM.
pub enum ShareKey {
    /// In memory.
    File(PrivateKey),
    /// In the device.
    Device(DeviceKey),
}

impl ShareKey {
    /// Opens the key in a file, or with the URI of an HSM.
    ///
    /// # Errors
    /// If there is none.
    pub fn open(place: &str) -> Result<Self, Failure> {
        if hsm::is_uri(place) {
            return DeviceKey::open(place).map(Self::Device);
        }
        match synod_files::private_key(Path::new(place)) {
            Ok(synod_files::PrivateKey::Hsm(uri)) => DeviceKey::open(&uri).map(Self::Device),
            _ => Ok(Self::File(PrivateKey::from(&read(place)?))),
        }
    }

    fn spki(&self) -> PublicKeyDer {
        let key = VerifyingKey::from_point(self.public_key().point()).expect("it is a point on P-256");
        Blob::new(key.to_spki_der()).expect("a key on P-256 is short")
    }
}

impl KeyAgreement for ShareKey {
    fn public_key(&self) -> &PublicKey {
        match self {
            Self::File(key) => key.public_key(),
            Self::Device(key) => key.public_key(),
        }
    }

    fn agree(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, KeyUnavailable> {
        match self {
            Self::File(key) => key.agree(peer),
            Self::Device(key) => key.agree(peer),
        }
    }
}

/// Reads the share key in a file.
///
/// # Errors
/// If there is none.
pub fn read(file: &str) -> Result<NodeKey, Failure> {
    synod_files::p256_key(Path::new(file))
        .hint("use the file from synod share new; decrypt a backup first with synod share restore")
}

fn new(args: &ShareNewArgs, json: bool) -> Result<(), Failure> {
    check_owner(&args.owner, None)?;
    let id = owner(&args.owner)?;
    let public_key = match hsm::is_uri(&args.out) {
        true => ShareKey::Device(DeviceKey::create(&args.out)?).spki(),
        false => create(Path::new(&args.out))?,
    };
    let digest = sha256(&[&public_key]).to_hex();
    let action = Action::SetShareKey(SetShareKey { id, public_key: Some(public_key) });
    let proposal = Proposal::text("set a share key".into(), action);
    if json {
        return output::json(&json!({"key": digest, "proposal": proposal}));
    }
    output::text(&proposal)?;
    eprintln!("created the share key {digest}");
    eprintln!("hint: submit the printed proposal; keep the key offline, and a copy of it elsewhere");
    Ok(())
}

/// Writes a new share key to `file`, and returns its public half.
///
/// # Errors
/// If the file is not writable.
pub fn create(file: &Path) -> Result<PublicKeyDer, Failure> {
    let key = NodeKey::generate();
    write_new(file, key.expose_pem().as_bytes(), Access::Secret)?;
    Ok(Blob::new(key.verifying_key().to_spki_der()).expect("a key on P-256 is short"))
}

fn show(args: &ShareShowArgs, json: bool) -> Result<(), Failure> {
    let key = ShareKey::open(&args.key)?;
    let digest = sha256(&[&key.spki()]).to_hex();
    let Some(ledger) = &args.ledger else {
        let facts = json!({"key": digest, "holder": null, "epoch": null, "needed": null, "holders": null});
        return output::json_or_text(json, &facts, || format!("share key {digest}\n"));
    };
    let copy = LedgerCopy::read(ledger)?;
    let recovery = copy.recovery()?;
    let holder = recovery.open_with(copy.network, &key).hint(DEVICE)?.map(|(holder, _)| holder.to_hex());
    let (needed, holders) = (recovery.keys.threshold(), recovery.keys.holders().count());
    if json {
        let epoch = copy.epoch.0;
        output::json(&json!({"key": digest, "holder": holder, "epoch": epoch, "needed": needed, "holders": holders}))?;
    }
    let Some(holder) = holder else {
        let hint = "use the key that members registered last, and a later copy of the ledger";
        return Err(Failure::new(format!("the key {digest} opens no share of the network's last keys"), hint));
    };
    if json {
        return Ok(());
    }
    output::text(&format!(
        "share key {digest}: opens the share of {holder}, up to epoch {}\n{needed} of {holders} shares restore the network's keys\n",
        copy.epoch
    ))
}
