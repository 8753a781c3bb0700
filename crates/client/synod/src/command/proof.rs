//! `synod node proofs` and `synod verify proof`: proofs of misbehaviour.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde::Serialize;
use serde_json::json;
use synod_client::ReportedProof;
use synod_daemon::file::{Access, write};
use synod_daemon::ledger_files::LedgerStore;
use synod_governance::entries::Consequence;
use synod_ledger::{BlockKind, SealedBlock, Tip, check};
use synod_misbehaviour::{InvalidBlock, Offence, Proof, ProofRefused, Verified};
use synod_node::{Audit, Replayed};
use synod_types::{Decode, Digest, TxId};
use synod_worker::AdapterKit;

use super::decrypt::Granted;
use super::deleted;
use super::ledger::walk;
use super::receipt::service;
use super::replay::{Replayer, unusable};
use crate::cli::{NodeProofsArgs, VerifyProofArgs};
use crate::failure::{Failure, Hint};
use crate::output;

/// A line of the list. Programs rely on the field names.
#[derive(Serialize)]
struct Listed {
    node: u64,
    offence: &'static str,
    view: u64,
    digest: String,
    consequence: Option<Consequence>,
    file: Option<PathBuf>,
}

/// Lists the proofs that any node knows.
///
/// # Errors
/// If no node responds, or a file is not writable.
pub async fn list(args: NodeProofsArgs, json: bool) -> Result<(), Failure> {
    let client = args.network.client()?;
    let (mut proofs, mut has_response) = (BTreeMap::<Digest, (Proof, Option<Consequence>)>::new(), false);
    for (node, reported) in client.proofs().await {
        let Some(reported) = reported else {
            eprintln!("node {node} did not send its proofs");
            continue;
        };
        has_response = true;
        for ReportedProof { pem, consequence, .. } in reported {
            let Some(proof) = Proof::from_pem(&pem).ok().filter(|proof| proof.verify_evidence().is_ok()) else {
                continue;
            };
            let known = proofs.entry(proof.digest()).or_insert((proof, None));
            known.1 = known.1.or(consequence);
        }
    }
    if !has_response {
        return Err(Failure::new("no node has sent its proofs", "synod node status shows why"));
    }
    let mut listed = Vec::new();
    for (digest, (proof, consequence)) in proofs {
        let (node, offence, view) = (proof.node.0, proof.evidence.offence().name(), proof.evidence.view().0);
        let digest = digest.to_hex();
        let file = args.out.as_ref().map(|dir| dir.join(format!("node-{node}-{offence}-{}.pem", &digest[..8])));
        if let Some(file) = &file {
            write(file, proof.to_pem().as_bytes(), Access::Public)?;
        }
        listed.push(Listed { node, offence, view, digest, consequence, file });
    }
    listed.sort_by_key(|proof| (proof.view, proof.node));
    if json {
        return output::json(&json!({"proofs": listed}));
    }
    if listed.is_empty() {
        return output::text("the nodes know no proof of misbehaviour\n");
    }
    let line = |Listed { node, offence, view, digest, consequence, file }: &Listed| {
        let consequence = consequence.map_or("none yet", Consequence::name);
        let proof = file.as_ref().map_or_else(|| digest.clone(), |file| file.display().to_string());
        format!("{node:>4}  {offence:<16}  {view:>4}  {consequence:<11}  {proof}\n")
    };
    output::text(&format!(
        "node  offence           view  consequence  proof\n{}",
        listed.iter().map(line).collect::<String>()
    ))
}

/// The largest file with a proof, in bytes: several of the largest blocks in base64.
const PROOF_FILE_BYTES_MAX: usize = 8 * synod_types::limits::BLOCK_BYTES_MAX;

/// Verifies a proof. Exit status 3 if that needs a ledger.
///
/// # Errors
/// If the proof does not hold, or cannot be checked.
pub fn verify(args: &VerifyProofArgs, kits: &[AdapterKit], json: bool) -> Result<ExitCode, Failure> {
    let text = synod_files::text(&args.file, PROOF_FILE_BYTES_MAX)?;
    let proof = Proof::from_pem(&text).map_err(refused)?;
    let (proven, wrong) = match (proof.verify_evidence().map_err(refused)?, &args.ledger) {
        (verified, None) => {
            let first = service(args.service.as_deref(), args.network.as_deref())?.first_key().hint(FIRST_KEY)?;
            proof.verify(&first).map_err(refused)?;
            (verified == Verified::Contradiction, None)
        }
        (Verified::Contradiction, Some(dir)) => compare(&proof, dir, args, |_, _| Ok(())).map(|()| (true, None))?,
        (Verified::SignedBlock(invalid), Some(dir)) => (true, Some(execute(&proof, invalid, dir, args, kits)?)),
    };
    let (node, offence, view) = (proof.node, proof.evidence.offence(), proof.evidence.view());
    let (key, digest) = (proof.key.digest().to_hex(), proof.digest().to_hex());
    if json {
        let (transaction, reason) = wrong.map(|(txid, reason)| (txid.to_string(), reason)).unzip();
        output::json(&json!({
            "proven": proven, "node": node.0, "key": key, "offence": offence.name(), "view": view.0, "digest": digest,
            "transaction": transaction, "reason": reason,
        }))?;
    } else {
        let head = if proven { "proves that" } else { "claims, but does not prove by itself, that" };
        let wrong = wrong.map_or_else(String::new, |(txid, reason)| format!("found  transaction {txid}: {reason}\n"));
        output::text(&format!(
            "{head} node {node} {}\n{wrong}view   {view}\nkey    {key}\nproof  {digest}\n",
            offence.deed()
        ))?;
    }
    if proven {
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!("hint: the signature is valid; execute the block again with --ledger DIR");
    Ok(ExitCode::from(NEEDS_LEDGER))
}

/// Checks that the ledger in `dir` is that of the proof, and lists the culprit with its key. `on_entry` gets each entry's
/// block, and the tip after the entry.
fn compare(
    proof: &Proof,
    dir: &Path,
    args: &VerifyProofArgs,
    mut on_entry: impl FnMut(Option<&SealedBlock>, &Tip) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut was_listed = false;
    let ledger = walk(dir, |entry| {
        was_listed |= entry.tip.signers.keys().node(proof.node) == Some(&proof.key);
        on_entry(entry.block, entry.tip)
    })?;
    let other =
        |what: &str| Err(Failure::new(what.to_owned(), "use a ledger of the network to which the proof belongs"));
    if args.service.is_some() && service(args.service.as_deref(), None)?.first_key().hint(FIRST_KEY)? != ledger.service
    {
        return other("the ledger belongs to another service");
    }
    match (ledger.network == proof.network, was_listed) {
        (false, _) => other("the proof belongs to another network"),
        (true, false) => other("the ledger does not list the accused node with the key in the proof"),
        (true, true) => Ok(()),
    }
}

/// Executes the accused block on the state before it. Returns its first wrong transaction, and what is wrong.
fn execute(
    proof: &Proof,
    invalid: &InvalidBlock,
    dir: &Path,
    args: &VerifyProofArgs,
    kits: &[AdapterKit],
) -> Result<(TxId, String), Failure> {
    let header = &invalid.signed.header;
    if header.kind == BlockKind::Application {
        deleted::refuse(dir, "the proof needs the state before its block, and so all earlier blocks")?;
    } else if LedgerStore::open(dir)?.deleted_end()?.is_some_and(|end| header.index <= end) {
        deleted::refuse(dir, "the proof needs the entry before its block")?;
    }
    let mut parent = None;
    let mut block = SealedBlock::from_shared(&invalid.attached).ok();
    compare(proof, dir, args, |own, tip| {
        if tip.index.next() == header.index {
            parent = Some(tip.clone());
        }
        if let Some(own) = own.filter(|own| own.header == *header) {
            block = Some(own.clone());
        }
        Ok(())
    })?;
    let hint = "use the ledger of another node, or a newer copy";
    let block = block
        .filter(|block| block.header == *header)
        .ok_or("neither the proof nor the ledger contains the block")
        .hint(hint)?;
    // This also shows that the attached content is the signed one.
    check(&block, &parent.ok_or("the ledger ends before the block").hint(hint)?).hint(hint)?;
    match replay(&block, dir, Granted::of_user(dir, &args.keys)?, kits)? {
        Replayed::Invalid { follower, .. } if follower.unwrap_or(header.signer) != proof.node => {
            let culprit = follower.unwrap_or(header.signer);
            Err(Failure::new(format!("the proof names another node; in fact, node {culprit} is at fault"), ACCUSER))
        }
        Replayed::Invalid { offence, txid, reason, .. } if offence == invalid.offence => Ok((txid, reason)),
        Replayed::Invalid { offence, .. } => Err(other_offence(offence)),
        Replayed::Same => {
            Err(Failure::new("the block is valid: another execution gives the recorded results", ACCUSER))
        }
        Replayed::NotRepeatable => Err(Failure::new("an adapter cannot repeat a call of the block", ACCUSER)),
    }
}

/// Applies the ledger up to `block`, which continues it, and executes that.
fn replay(block: &SealedBlock, dir: &Path, keys: Granted, kits: &[AdapterKit]) -> Result<Replayed, Failure> {
    let before = |apply: &mut dyn FnMut(&SealedBlock) -> Result<(), Failure>| {
        let is_needed = |own: &&SealedBlock| own.header.count > 0 && own.header.index < block.header.index;
        walk(dir, |entry| entry.block.filter(is_needed).map_or(Ok(()), &mut *apply))
    };
    if block.header.kind == BlockKind::Application {
        let mut state = Replayer::new(&keys, kits);
        before(&mut |own| state.apply(own))?;
        return state.check(block);
    }
    let mut audit = Audit::new(keys.into_admin_keys());
    before(&mut |own| audit.block(own).map(drop).map_err(|error| unusable(own, &error.into())))?;
    audit.check(block).map_err(|error| unusable(block, &error.into()))
}

fn other_offence(found: Offence) -> Failure {
    Failure::new(format!("the proof names another offence; in fact, the node {}", found.deed()), "inform the members")
}

fn refused(why: ProofRefused) -> Failure {
    let hint = match why {
        ProofRefused::Malformed => "use a file from synod node proofs --out DIR",
        ProofRefused::OtherService => FIRST_KEY,
        ProofRefused::NotSigned | ProofRefused::NoContradiction => {
            "the proof was altered or made up: do not rely on it"
        }
    };
    Failure::new(why, hint)
}

const FIRST_KEY: &str =
    "set --service to the first certificate of the service, or to the output of synod node service --out";
const ACCUSER: &str = "do not rely on the proof, unless the network ran another version than this program";

/// The exit status if only another execution can decide.
const NEEDS_LEDGER: u8 = 3;
