//! `synod source`.

use std::path::Path;

use synod_crypto::random_bytes;
use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::{Credential, host_and_port};
use synod_threshold::{CredentialUse, is_header_value};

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
    let hint = "the file has the value of the header on one line";
    let text = synod_files::secret(if file == Path::new("-") { Path::new("/dev/stdin") } else { &file }).hint(hint)?;
    let value = text.trim().as_bytes();
    if !is_header_value(value) {
        return Err(Failure::new(format!("{} is not one line of printable ASCII", file.display()), hint));
    }
    let service = network.client()?.service().await?.certificates;
    let key = &service.history.in_force().key;
    let encrypted = CredentialUse { origin: &origin, header: &lower }.encrypt(key, value, &random_bytes());
    let encrypted = Blob::new(encrypted).map_err(|_| Failure::new(format!("{} is too long", file.display()), hint))?;
    let line = format!("credential = {{ header = \"{lower}\", encrypted = \"{}\" }}\n", encrypted.to_hex());
    output::json_or_text(json, &Credential { header: name, encrypted }, || line)
}
