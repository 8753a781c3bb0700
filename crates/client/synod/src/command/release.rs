//! `synod release`: publishers sign which builds they released, and members read what they signed.

use std::path::Path;

use serde_json::json;
use synod_attest::{CodeId, Publisher, Release};
use synod_crypto::ActorKey;

use super::governance::certificates;
use crate::cli::{ReleaseCommand, ReleaseSignArgs};
use crate::failure::{Failure, Hint};
use crate::output;
use crate::overwrite::replace_older;

/// Signs or verifies a release, and prints it.
///
/// # Errors
/// If a file is not readable or writable, or nodes would refuse the release.
pub fn release(command: &ReleaseCommand, json: bool) -> Result<(), Failure> {
    let Release { publisher: Publisher { issuer, feed }, svn, code } = match command {
        ReleaseCommand::Sign(args) => sign(args)?,
        ReleaseCommand::Show(args) => read(&args.file)?.0,
    };
    let code: Vec<_> = code.iter().map(CodeId::to_string).collect();
    if json {
        return output::json(&json!({"issuer": issuer, "feed": feed, "svn": svn, "code": code}));
    }
    // The signer chooses the texts. Escaped, they can neither add an action nor control the terminal.
    eprintln!(
        "hint: this proposal admits all releases from security version {svn} on; it must not lower the svn_min in force"
    );
    let released: String = code.iter().map(|id| format!("# released: {id}\n")).collect();
    let [issuer, feed] = [issuer, feed].map(|text| toml::Value::from(text.escape_debug().to_string()));
    let rule = format!("issuer = {issuer}\nfeed = {feed}\nvalue = {{ svn_min = {svn} }}\n");
    output::text(&format!("{released}[[action]]\naction = \"set_release_rule\"\n{rule}"))
}

/// Reads the file of the option `--release`. Call it before creating keys, and only once, because the file may be a pipe.
///
/// # Errors
/// If the file is unreadable, or is not a valid release.
pub fn signed_release(file: Option<&Path>) -> Result<Option<Vec<u8>>, Failure> {
    Ok(file.map(read).transpose()?.map(|(_, message)| message))
}

/// The verified release in a file, and its signed message.
fn read(file: &Path) -> Result<(Release, Vec<u8>), Failure> {
    let message = synod_files::bytes(file, synod_files::SMALL_FILE_BYTES_MAX)?;
    let refused = |why| format!("{} is not a valid release: {why}", file.display());
    let release = Release::verify(&message).map_err(refused).hint("get release.cose from the publisher again")?;
    Ok((release, message))
}

fn sign(args: &ReleaseSignArgs) -> Result<Release, Failure> {
    let key: ActorKey = synod_files::p256_key(&args.key)
        .hint("openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 creates one")?;
    let chain = certificates(&args.certificates)?;
    let [_, .., root] = &chain[..] else {
        return Err(Failure::new(format!("{} has fewer than two certificates", args.certificates.display()), CHAIN));
    };
    let code = args.code.iter().map(|id| CodeId(id.0)).collect();
    let release = Release { publisher: Publisher::with_root(root, args.feed.clone()), svn: args.svn.into(), code };
    let message = release.sign(&key, &chain).map_err(|why| format!("nodes would refuse the release: {why}"));
    let is_older =
        |old: &[u8]| Release::verify(old).is_ok_and(|old| old.publisher == release.publisher && old.svn <= release.svn);
    replace_older(&args.out, &message.hint(CHAIN)?, "an earlier release of this publisher", is_older)?;
    Ok(release)
}

const CHAIN: &str = "list the key's certificate first, with the extended key usage codeSigning, and your root last";
