//! The event log: always as a digest, optionally also as text.

use std::io::Write;

use synod_types::NodeId;

use crate::clock::Instant;

/// The event log of a run.
///
/// Two runs of a seed have the same digest. Signatures are excluded, because they are random.
#[derive(Debug)]
pub struct Trace {
    digest: u64,
    prints: bool,
}

/// A named number in an event.
pub type Field = (&'static str, u64);

impl Trace {
    /// An event log. With `prints`, each event is also a line on stdout.
    pub fn new(prints: bool) -> Self {
        Self { digest: 0xcbf2_9ce4_8422_2325, prints }
    }

    /// Adds the event `what` of `node` (0: of no node).
    pub fn note(&mut self, at: Instant, node: NodeId, what: &'static str, fields: &[Field]) {
        self.mix(at.0);
        self.mix(node.0);
        what.bytes().for_each(|byte| self.mix(u64::from(byte)));
        fields.iter().for_each(|(_, value)| self.mix(*value));
        if self.prints {
            print(at, node, what, fields);
        }
    }

    /// Prints a line that is not part of the digest.
    pub fn remark(&self, at: Instant, node: NodeId, text: impl FnOnce() -> String) {
        if self.prints {
            write_line(&format!("{at}  {}  # {}", name(node), text()));
        }
    }

    /// The digest of all events.
    pub const fn digest(&self) -> u64 {
        self.digest
    }

    /// A variant of FNV-1a that takes whole words and ends with a rotation: fast, and sensitive to every difference.
    const fn mix(&mut self, value: u64) {
        self.digest = (self.digest ^ value).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23);
    }
}

/// The first eight bytes of a digest, as a field.
pub fn short(digest: &[u8]) -> u64 {
    digest.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

fn print(at: Instant, node: NodeId, what: &str, fields: &[Field]) {
    let fields: String = fields.iter().map(|(name, value)| format!(" {name}={value}")).collect();
    write_line(&format!("{at}  {}  {what}{fields}", name(node)));
}

fn name(node: NodeId) -> String {
    if node == NodeId(0) { "       ".into() } else { format!("node {node:<2}") }
}

fn write_line(line: &str) {
    // Ignore a closed pipe.
    let _ = writeln!(std::io::stdout().lock(), "{line}");
}
