//! Finds the lines of `console.log` in anvil's output, which mixes them with its log of requests and blocks.

use synod_describe::escape_invisible;

/// The namespaces of anvil's methods. It logs the name of each request.
const NAMESPACES: [&str; 12] =
    ["eth", "evm", "anvil", "hardhat", "net", "web3", "debug", "trace", "txpool", "ots", "erigon", "personal"];

/// The most lines that are kept of an estimate, which runs its call many times.
const ESTIMATE_LINES_MAX: usize = 10_000;

/// Reads anvil's output line by line.
#[derive(Default)]
pub struct Console {
    /// The lines of the current estimate. They are shown only if it fails, because no transaction follows then.
    estimate: Option<Vec<String>>,
    /// Whether the line before was part of a report, which begins with an empty line, and is indented.
    is_in_report: bool,
}

impl Console {
    /// The lines of contracts that are due after this `line`.
    pub fn read(&mut self, line: &str) -> Vec<String> {
        if line == "RPC request failed:" {
            self.is_in_report = true;
            return self.estimate.take().unwrap_or_default();
        }
        self.is_in_report = line.is_empty() || self.is_in_report && line.starts_with("    ");
        if self.is_in_report || is_labelled(line) {
            return Vec::new();
        }
        if is_method(line) {
            if line == "eth_estimateGas" {
                self.estimate = Some(Vec::new());
            } else if ["call", "Call", "send", "mine", "trace", "simulate"].iter().any(|word| line.contains(word)) {
                self.estimate = None;
            }
            return Vec::new();
        }
        // A contract must not control the terminal.
        let line = escape_invisible(line);
        match &mut self.estimate {
            Some(lines) if lines.len() < ESTIMATE_LINES_MAX => lines.push(line),
            Some(_) => {}
            None => return vec![line],
        }
        Vec::new()
    }
}

/// Whether `line` belongs to a report. The names of concurrent requests may interrupt one.
fn is_labelled(line: &str) -> bool {
    let labels = ["Transaction:", "Contract created:", "Gas used:", "Block ", "Request:", "Error:"];
    line.strip_prefix("    ").is_some_and(|rest| labels.iter().any(|label| rest.starts_with(label)))
}

fn is_method(line: &str) -> bool {
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    line.split_once('_').is_some_and(|(namespace, name)| NAMESPACES.contains(&namespace) && is_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(output: &str) -> Vec<String> {
        let mut console = Console::default();
        output.lines().flat_map(|line| console.read(line)).collect()
    }

    #[test]
    fn a_transaction_logs_once() {
        let output = "eth_estimateGas\nhi\neth_chainId\nhi\neth_sendTransaction\nhi\n\n    Transaction: 0x1\neth_chainId\n    Gas used: 1\n\n\
                      eth_call\n    indented\neth_balance is 5";
        assert_eq!(shown(output), ["hi", "    indented", "eth_balance is 5"]);
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(shown("eth_call\na\u{1b}[2K\rb"), [r"a\u{1b}[2K\rb"]);
    }

    #[test]
    fn a_failed_estimate_shows_its_lines() {
        assert_eq!(shown("eth_estimateGas\nwhy\n\nRPC request failed:\n    Request: x\n    Error: y\n"), ["why"]);
    }
}
