//! `synod source`.

use std::path::Path;

use synod_crypto::random_bytes;
use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::{Credential, host_and_port};
use synod_governance::limits::CREDENTIAL_BYTES_MAX;
use synod_threshold::{CredentialUse, is_header_value};
use zeroize::Zeroizing;

use crate::cli::{SourceCommand, SourceCredentialArgs};
use crate::failure::{Failure, Hint};
use crate::output;

/// Encrypts a credential to the service's key in force.
///
/// # Errors
/// If an argument or the file is not valid, or no node responds.
pub async fn source(SourceCommand::Credential(args): SourceCommand, json: bool) -> Result<(), Failure> {
    let SourceCredentialArgs { network, origin, header, file } = args;
    if host_and_port(&origin).is_none() {
        let hint = "write https://host or https://host:port, in lower case and without a path";
        return Err(Failure::new(format!("{origin:?} is not an origin"), hint));
    }
    let lower = header.to_ascii_lowercase();
    let name = Name::new(&lower).ok().filter(|_| Credential::may_use(&lower)).ok_or_else(|| {
        Failure::new(
            format!("{header:?} cannot carry a credential"),
            "name a header such as authorization or x-api-key",
        )
    })?;
    let hint = "the file has only the value of the header, on one line";
    let path = if file == Path::new("-") { Path::new("/dev/stdin") } else { &file };
    let text = Zeroizing::new(synod_files::text(path, KEY_FILE_BYTES_MAX).hint(hint)?);
    let value = text.trim().as_bytes();
    if !is_header_value(value) {
        let flaw = if value.is_empty() { "is empty" } else { "is not one line of printable ASCII" };
        return Err(Failure::new(format!("{} {flaw}", file.display()), hint));
    }
    let service = network.client()?.service().await?.certificates;
    let key = &service.history.in_force().key;
    let encrypted = CredentialUse { origin: &origin, header: &lower }.encrypt(key, value, &random_bytes());
    let encrypted = Blob::new(encrypted).expect("the file's limit leaves room for padding and encryption");
    // The file to which this is appended may lack its last line break.
    let digits = encrypted.to_hex();
    let line = format!("\ncredential = {{ header = \"{lower}\", encrypted = \"{digits}\" }} # for {origin}\n");
    output::json_or_text(json, &Credential { header: name, encrypted }, || line)
}

/// The largest file with a credential, in bytes.
const KEY_FILE_BYTES_MAX: usize = CREDENTIAL_BYTES_MAX - (1 << 10);
