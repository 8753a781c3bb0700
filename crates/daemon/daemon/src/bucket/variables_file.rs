//! The files in a node's directory that give it access to its bucket. They also travel in the settings of a VM.
//!
//! ```text
//! # archive.env
//! export AWS_ACCESS_KEY_ID=AKIA...
//! AWS_SECRET_ACCESS_KEY="..."
//! GOOGLE_SERVICE_ACCOUNT_KEY='{
//!   "type": "service_account", ...
//! }'
//! ```
//! Values are literal: nothing is expanded or unescaped. No error quotes the file, because any part of it may be a secret.

use std::io::ErrorKind;
use std::path::Path;

use synod_files::{FileError, SMALL_FILE_BYTES_MAX};
use zeroize::Zeroizing;

use super::url::Provider;
use super::variables::{ROOTS_VARIABLE, is_for, is_path};
use crate::node_dir::IN_VM;

/// The file in a node's directory with the variables for its bucket.
pub const VARIABLES_FILE: &str = "archive.env";

/// The file in a node's directory with the root certificates for its bucket, in PEM.
pub const ROOTS_FILE: &str = "archive.crt";

/// The variables that the files of a node set. A relative path starts in the node's directory.
pub(super) fn read(node: &Path) -> Result<Vec<(String, String)>, FileError> {
    let mut variables = Vec::new();
    if node.join(ROOTS_FILE).exists() {
        variables.push((ROOTS_VARIABLE.to_owned(), ROOTS_FILE.to_owned()));
    }
    variables.extend(if node == Path::new(IN_VM) { variables_for_vm(node)? } else { variables_in(node)? });
    for (name, value) in &mut variables {
        if is_path(name) && !value.is_empty() {
            *value = node.join(&value).to_string_lossy().into_owned();
        }
    }
    Ok(variables)
}

/// The variables in the [`VARIABLES_FILE`] of a node that runs in a VM. None of them may name a file.
///
/// The operator of a confidential VM writes these variables, and must not read the VM's files. An operator could otherwise declare the
/// sealing key to be a token, and have it sent to their own server.
pub(crate) fn variables_for_vm(node: &Path) -> Result<Vec<(String, String)>, FileError> {
    let variables = variables_in(node)?;
    if let Some((name, _)) = variables.iter().find(|(name, _)| is_path(name) || name == "HOME") {
        let reason = format!(
            "{name} names a file, which a VM does not allow; put root certificates into {ROOTS_FILE}, and Google's key itself into \
             GOOGLE_SERVICE_ACCOUNT_KEY"
        );
        return Err(FileError::Invalid { path: node.join(VARIABLES_FILE), reason });
    }
    Ok(variables)
}

fn variables_in(node: &Path) -> Result<Vec<(String, String)>, FileError> {
    let path = node.join(VARIABLES_FILE);
    // A broken link is an error, and not a reason to use the machine's identity.
    if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        return Ok(Vec::new());
    }
    let text = Zeroizing::new(synod_files::text(&path, SMALL_FILE_BYTES_MAX)?);
    parse(&text).map_err(|reason| FileError::Invalid { path, reason })
}

fn parse(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut variables = Vec::new();
    let mut lines = (1..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let assignment = line.strip_prefix("export ").unwrap_or(line);
        let Some((name, start)) = assignment.split_once('=') else {
            return Err(format!("line {number} does not have the form NAME=VALUE"));
        };
        let name = name.trim();
        let is_known = [Provider::S3, Provider::Google, Provider::Azure].into_iter().any(|cloud| is_for(cloud, name));
        if !is_known {
            return Err(format!("line {number} sets no variable for object storage, such as AWS_ACCESS_KEY_ID"));
        }
        let following = lines.by_ref().map(|(_, line)| line);
        let value = value(start, following).map_err(|fault| format!("the value in line {number} {fault}"))?;
        variables.push((name.to_owned(), value));
    }
    Ok(variables)
}

/// The value that begins with `start`. A quoted one may continue in the `following` lines.
fn value<'a>(start: &str, mut following: impl Iterator<Item = &'a str>) -> Result<String, &'static str> {
    let trimmed = start.trim_start();
    let Some(quote) = trimmed.chars().next().filter(|first| matches!(first, '"' | '\'')) else {
        let before_comment = start.split_once(" #").map_or(start, |(before, _)| before);
        return Ok(before_comment.trim().to_owned());
    };
    let mut quoted = trimmed[1..].to_owned();
    loop {
        if let Some((value, after)) = quoted.split_once(quote) {
            let after = after.trim_start();
            if !after.is_empty() && !after.starts_with('#') {
                return Err("continues after its closing quote");
            }
            return Ok(value.to_owned());
        }
        quoted.push('\n');
        quoted.push_str(following.next().ok_or("has no closing quote")?);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn files_of_shells_and_editors_are_read() {
        let node = tempfile::tempdir().unwrap();
        assert_eq!(read(node.path()).unwrap(), []);
        let text = "\u{feff}# access\r\n\r\nexport AWS_ACCESS_KEY_ID=id # ours\r\nAWS_SECRET_ACCESS_KEY = \"a#b=$c\"\r\n\
                    GOOGLE_SERVICE_ACCOUNT_KEY='{\r\n\"k\": \"\\n\"}' # pasted\r\nAWS_WEB_IDENTITY_TOKEN_FILE=token";
        fs::write(node.path().join(VARIABLES_FILE), text).unwrap();
        fs::write(node.path().join(ROOTS_FILE), "").unwrap();
        let inside = |name| node.path().join(name).display().to_string();
        let expected = [
            ("SSL_CERT_FILE", inside(ROOTS_FILE)),
            ("AWS_ACCESS_KEY_ID", "id".into()),
            ("AWS_SECRET_ACCESS_KEY", "a#b=$c".into()),
            ("GOOGLE_SERVICE_ACCOUNT_KEY", "{\n\"k\": \"\\n\"}".into()),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", inside("token")),
        ];
        assert_eq!(read(node.path()).unwrap(), expected.map(|(name, value)| (name.to_owned(), value)));
    }

    #[test]
    fn an_error_names_only_the_line() {
        for (text, cause) in [
            ("\nhunter2", "line 2 does not have the form"),
            ("hunter2==", "line 1 sets no variable"),
            ("GOOGLE_service_account=hunter2", "line 1 sets no variable"),
            ("LD_PRELOAD=hunter2", "line 1 sets no variable"),
            ("AWS_TOKEN hunter2=", "line 1 sets no variable"),
            ("AWS_TOKEN='hunter2\nAWS_REGION=a", "line 1 has no closing quote"),
            ("AWS_TOKEN=\"a\"hunter2", "line 1 continues"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
        }
    }
}
