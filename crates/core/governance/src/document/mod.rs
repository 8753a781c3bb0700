//! The constitution as a TOML document, used for genesis and to show the constitution in force.
//!
//! [`Document::parse`] reads it and reports errors with their lines. [`to_toml`] writes it with comments. [`diff`]
//! lists the changes of a proposal. [`Document::parse_founding`] reads a founding document, which refers to files for
//! certificates. References between entries are names: the owner of a node, the members that a policy requires.

mod diff;
pub(crate) mod fixed;
mod founding;
mod parse;
mod policy;
pub mod settings;
mod write;

pub use diff::{Change, build, diff, dry_run};
pub use founding::FoundingFiles;
pub use parse::{Document, Problem};
pub use write::to_toml;
pub(crate) use write::{short, value};

/// Begins the line after an actor's name, in place of `id`, if the actor's key has inherited its id.
///
/// It is a comment because released clients refuse unknown fields, and any `id` other than the digest of the key. One
/// organisation's new key would otherwise keep all of them from reading the constitution, and so from voting.
const INHERITED_ID: &str = "# inherited id = ";
