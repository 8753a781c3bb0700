//! Genesis files and exports of each client, and what the command makes of them.

mod exports;
mod files;
mod rules;

use alloy_consensus::Header;

use super::dialect::Dialect;
use super::genesis::Genesis;
use super::object::Object;

const HOLDER: &str = "00000000000000000000000000000000000000aa";

/// A file of chain 7 with these members of `config`, and further members after the required ones.
fn file(config: &str, more: &str) -> String {
    let comma = if more.is_empty() { "" } else { "," };
    let text =
        format!(r#"{{"Config": {{"chainID": 7, {config}}}, "gaslimit": "8000000", "difficulty": "0x1"{comma}{more}}}"#);
    text.replace("HOLDER", HOLDER)
}

/// Reads such a file as its most likely client does.
fn read(config: &str, more: &str) -> Result<Genesis, String> {
    let text = file(config, more);
    let file = Object::parse(&text)?;
    Genesis::read(&file, Dialect::candidates(&file.object("config")?)?[0])
}

/// The header of block `number`, whose time is a thousand more.
fn header(number: u64) -> Header {
    Header { number, timestamp: 1_000 + number, difficulty: alloy_primitives::U256::ONE, ..Header::default() }
}
