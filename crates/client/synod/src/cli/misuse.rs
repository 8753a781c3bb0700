//! Additional hints for command line errors, where clap's own message does not help new users.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use synod_describe::pasted_keys::redact;

use super::Cli;
use crate::pasted_keys::{variable_with_key, without_pasted_keys};

/// Prints the error or the requested help, followed by a hint if there is one.
pub fn report(error: &clap::Error, arguments: &[OsString]) -> ExitCode {
    // Help shows the values of variables.
    if let Some(variable) = variable_with_key() {
        eprintln!("error: the value of {variable} looks like a private key\nhint: set it to the path of a file");
        return ExitCode::from(2);
    }
    print(error, arguments);
    if let Some(hint) = hint(error, arguments) {
        eprintln!("hint: {}", without_pasted_keys(&hint, arguments));
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2))
}

/// Clap repeats a refused value, or a part of it, which may be a private key.
fn print(error: &clap::Error, arguments: &[OsString]) {
    let text = error.to_string();
    let redacted = redact(&without_pasted_keys(&text, arguments));
    if error.use_stderr() && redacted != text {
        eprint!("{redacted}");
    } else {
        // If the pipe is closed, there is nowhere to report the error.
        let _ = error.print();
    }
}

fn hint(error: &clap::Error, arguments: &[OsString]) -> Option<String> {
    match error.kind() {
        ErrorKind::MissingRequiredArgument if is_missing(error, "--nodes") => {
            Some("run the `export` line that synod sandbox or synod network accept printed, or set the network's directory with --nodes".into())
        }
        ErrorKind::UnknownArgument if is_for_sandbox(arguments) => {
            let options: Vec<_> = arguments.iter().skip(1).map(|word| word.to_string_lossy()).collect();
            Some(format!("add the command: synod sandbox {}", options.join(" ")))
        }
        _ => None,
    }
}

fn is_missing(error: &clap::Error, option: &str) -> bool {
    match error.get(ContextKind::InvalidArg) {
        Some(ContextValue::Strings(missing)) => missing.iter().any(|missing| missing.starts_with(option)),
        _ => false,
    }
}

/// Whether these are options of `synod sandbox`, which is the default command only without arguments.
fn is_for_sandbox(arguments: &[OsString]) -> bool {
    let named = ["synod", "sandbox"].map(OsString::from).into_iter();
    Cli::try_parse_from(named.chain(arguments.iter().skip(1).cloned())).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_follow_the_mistakes_of_new_users() {
        let check = |line: &str, expected: Option<&str>| {
            let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
            let error = Cli::try_parse_from(&arguments).unwrap_err();
            let hint = hint(&error, &arguments);
            assert_eq!(hint.is_some(), expected.is_some(), "{line}: {hint:?}");
            assert!(hint.unwrap_or_default().contains(expected.unwrap_or_default()), "{line}");
        };
        check("synod --rpc-port 8546", Some("synod sandbox --rpc-port 8546"));
        check("synod --colour", None);
        check("synod fly", None);
        check("synod ledger verify", None);
        check("synod --help", None);
        // SYNOD_NODES may be set.
        if std::env::var_os("SYNOD_NODES").is_none() {
            check("synod log get --key 7", Some("export"));
        }
    }

    #[test]
    fn image_commands_name_what_is_missing() {
        for (line, expected) in
            [("proposal", "--vm"), ("doctor", "--vm"), ("settings --dir d --cloud aws --blank-disk=", "empty")]
        {
            let error = Cli::try_parse_from(format!("synod image {line}").split(' ')).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
