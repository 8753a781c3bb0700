//! `synod node renew` and `synod node reseal`: give a node a key that this build can read.

use std::path::Path;

use synod_daemon::admission::NextKey;
use synod_daemon::node_dir::NodeDir;
use synod_daemon::platform::AddedKeys;
use synod_daemon::{platform, vm};

use crate::cli::{NodeRenewArgs, NodeResealArgs};
use crate::command::release::signed_release;
use crate::failure::Failure;
use crate::output;

/// Creates the key beside the old one, and prints the proposal.
///
/// # Errors
/// If the directory contains no node of a network or is not writable, or if the release is not valid.
pub fn renew(args: &NodeRenewArgs, json: bool) -> Result<(), Failure> {
    let release = signed_release(args.release.as_deref())?;
    vm::import(&args.dir)?;
    let NextKey { slot, id, proposal } =
        NextKey::create(&args.dir, &platform::of_node(&args.dir)?, release.as_deref())?;
    if json {
        return output::json(&serde_json::json!({"slot": slot.0, "key": id.to_hex(), "proposal": proposal}));
    }
    output::text(&proposal)?;
    eprintln!("the next key of node {slot} is in {}", args.dir.display());
    eprintln!(
        "hint: submit the proposal. Once members accept it, the node stops: start it again with this version. \
         A suspended node does not stop by itself"
    );
    Ok(())
}

/// Seals the keys of a stopped node for this version of the program.
///
/// # Errors
/// If a key was sealed on another platform, or a file is unreadable or not writable.
pub fn reseal(args: &NodeResealArgs) -> Result<(), Failure> {
    vm::import(&args.dir)?;
    let dir = args.dir.display();
    match platform::reseal(&args.dir)? {
        true => eprintln!(
            "sealed the keys in {dir} for this version\nhint: if members have rules for code, record the new version too: \
             synod node renew --dir {dir}"
        ),
        false => eprintln!("the keys in {dir} are already sealed for this version"),
    }
    if args.add_decryption_key {
        add_decryption_key(&args.dir)?;
    }
    if NodeDir::new(&args.dir).is_running() {
        eprintln!(
            "warning: the node is still running; start it with this version next time, because no other can read its keys"
        );
    }
    Ok(())
}

fn add_decryption_key(dir: &Path) -> Result<(), Failure> {
    let AddedKeys { to_platform, to_node, is_node_key_lost } = platform::add_decryption_key(dir)?;
    let file = platform::key_file(dir)?;
    if to_platform {
        eprintln!("added a decryption key to {}", file.display());
    }
    if is_node_key_lost {
        return Err(Failure::new(
            format!(
                "the node's key is unreadable, because it was sealed under another decryption key of {}",
                file.display()
            ),
            format!(
                "a new decryption key cannot open it, so keep all older copies of that file, and restore the one with which the node last ran; \
                 if that is lost, run synod node renew --dir {}",
                dir.display()
            ),
        ));
    }
    if to_platform {
        eprintln!("warning: replace all copies of this file, because the node cannot start with an older one");
    }
    match to_node {
        true => eprintln!(
            "added a decryption key to the node's key\n\
             hint: restart the node, which then reports the key; synod node status names the parties that still lack one"
        ),
        false => eprintln!("the node's key already has a decryption key"),
    }
    Ok(())
}
