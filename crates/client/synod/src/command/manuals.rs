//! `synod completions` and `synod man`: the help of the command line, for shells and for `man`.

use std::path::Path;

use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::cli::Cli;
use crate::failure::{Failure, unwritable};
use crate::output;

/// Prints the script with which `shell` completes commands and options.
///
/// # Errors
/// If standard output is not writable.
pub fn completions(shell: Shell) -> Result<(), Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "synod", &mut script);
    output::bytes(&script)
}

/// Writes one page for each command.
///
/// # Errors
/// If the directory is not writable.
pub fn man(dir: &Path) -> Result<(), Failure> {
    Ok(std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), dir))
        .map_err(unwritable(dir))?)
}
