//! Finds the PEM blocks of a text (RFC 7468), as leniently as its section 2 allows.
//!
//! A block is found wherever it begins, also after a byte order mark or within a line. A parser that skips what it does not
//! recognise would drop such a block without a word.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use zeroize::Zeroizing;

/// One block.
pub struct Block {
    /// Its label, such as `CERTIFICATE`.
    pub label: String,
    /// Its content; `None` if it is encrypted as in RFC 1421.
    pub bytes: Option<Zeroizing<Vec<u8>>>,
}

/// The blocks of `text`. Base64 alone counts as one block without a label.
///
/// # Errors
/// If a block is incomplete or damaged.
pub fn blocks(text: &str) -> Result<Vec<Block>, String> {
    if text.matches("--END ").count() > text.matches(BEGIN).count() {
        return Err("a PEM block has no first line of the form -----BEGIN ...-----".into());
    }
    let blocks: Vec<_> = text.split(BEGIN).skip(1).map(block).collect::<Result<_, _>>()?;
    let bare = || {
        base64(text).filter(|bytes| !bytes.is_empty()).map(|bytes| Block { label: String::new(), bytes: Some(bytes) })
    };
    Ok(if blocks.is_empty() { bare().into_iter().collect() } else { blocks })
}

/// Reads a block from its label on.
fn block(text: &str) -> Result<Block, String> {
    let is_label = |label: &str| label.len() <= 64 && label.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    let (label, rest) = text
        .split_once(DASHES)
        .filter(|(label, _)| is_label(label))
        .ok_or("the first line of a PEM block is damaged")?;
    let end = format!("{DASHES}END {label}{DASHES}");
    let (body, _) =
        rest.split_once(&end).ok_or_else(|| format!("the PEM block {label} is incomplete: {end} is missing"))?;
    if body.contains("Proc-Type: 4,ENCRYPTED") {
        return Ok(Block { label: label.into(), bytes: None });
    }
    let bytes = base64(body).ok_or_else(|| format!("the PEM block {label} is damaged: its content is not base64"))?;
    Ok(Block { label: label.into(), bytes: Some(bytes) })
}

fn base64(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let mut digits = Zeroizing::new(String::with_capacity(text.len()));
    digits.extend(text.chars().filter(|character| !character.is_whitespace()));
    BASE64_STANDARD.decode(&*digits).ok().map(Zeroizing::new)
}

const DASHES: &str = "-----";
const BEGIN: &str = "-----BEGIN ";
