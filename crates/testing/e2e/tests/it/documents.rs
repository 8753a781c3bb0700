//! The commands in the documents work and print the documented output.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use synod_e2e::{Sandbox, free_ports, run, synod};

#[test]
fn readme_and_tutorial_commands_work() {
    // One after the other in one network: each begins where a reader of both would be.
    run_examples_of(&["README.md", "docs/src/start/tutorial.md"]);
}

#[test]
fn members_guide_commands_work() {
    run_examples_of(&["docs/src/govern/vote.md"]);
}

#[test]
fn monitoring_guide_commands_work() {
    run_examples_of(&["docs/src/operate/monitoring.md"]);
}

#[test]
fn releases_guide_commands_work() {
    run_examples_of(&["docs/src/internals/releases.md"]);
}

#[test]
fn corda_guide_commands_work() {
    let [port, _] = free_ports();
    let script = shell_blocks_of("docs/src/develop/corda.md").concat().replace("7004", &port.to_string());
    let printed = Sandbox::start().shell(&format!("{TRAP}\n{script}")).succeeded().stdout;
    assert!(printed.lines().any(|line| line == "200") && printed.contains("Success"), "{printed}");
}

/// The other commands of the guide need a processor: see `protocols.rs`.
#[test]
fn sawtooth_guide_names_an_executor() {
    let vote = shell_blocks_of("docs/src/develop/sawtooth.md").pop().expect("the guide has commands");
    let script = vote + "synod constitution show --adapter sawtooth";
    let printed = Sandbox::start().shell(&script).succeeded().stdout;
    assert!(printed.contains("ca4960"), "{printed}");
}

fn shell_blocks_of(document: &str) -> Vec<String> {
    let text = read(document);
    text.split("```").filter_map(|block| block.strip_prefix("sh\n")).map(str::to_owned).collect()
}

/// The first commands that a document marks.
pub fn first_example_of(document: &str) -> String {
    examples(&read(document)).swap_remove(0).script
}

/// Every documented output line must be printed, in this order, possibly among others.
fn run_examples_of(documents: &[&str]) {
    let sandbox = Sandbox::start();
    for document in documents {
        let examples = examples(&read(document));
        assert!(!examples.is_empty(), "{document} marks the commands that run in a sandbox");
        for Example { script, shown } in examples {
            eprintln!("{document}: {script}");
            // What an example leaves running ends with it.
            let line = format!("exec 2>&1\n{TRAP}\n{}", with_free_ports(&script));
            let finished = sandbox.shell(&line);
            assert_eq!(finished.status, 0, "{document}: {script}\n{}", finished.stdout);
            let mut printed = finished.stdout.lines().map(shape);
            for line in &shown {
                let is_printed = printed.any(|found| found == shape(line));
                assert!(is_printed, "{document} shows {line:?}\nof {script}\nwhich printed\n{}", finished.stdout);
            }
        }
    }
}

const TRAP: &str = r#"trap '[ -z "$!" ] || kill "$!" 2>/dev/null || true' EXIT"#;

/// Replaces the documented ports by free ones.
fn with_free_ports(script: &str) -> String {
    ["127.0.0.1:8104", "127.0.0.1:8204"]
        .into_iter()
        .zip(free_ports())
        .fold(script.to_owned(), |script, (port, free)| script.replace(port, &format!("127.0.0.1:{free}")))
}

/// Shown by running it and comparing line by line; numbers and digests differ from run to run, and `...` ends a line that
/// the document cuts short.
#[test]
fn the_first_readme_command_prints_the_documented_output() {
    let readme = read("README.md");
    let block = readme.split("```").nth(1).expect("the README has a code block");
    let mut lines = block.lines().skip(1).map(str::trim_end);
    assert_eq!(lines.next(), Some("$ cargo run --release"));
    let shown: Vec<_> = lines.filter(|line| !line.is_empty() && *line != "...").map(shape).collect();
    assert!(shown.len() >= 5);

    let mut sandbox = Command::new(synod())
        .args(["sandbox", "--rpc-port", "0"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the synod binary starts");
    let mut printed = Vec::new();
    for line in BufReader::new(sandbox.stdout.take().expect("a pipe")).lines() {
        let line = line.expect("the sandbox prints text");
        let is_last = line.starts_with("stop with");
        printed.push(shape(line.trim_end()));
        if is_last {
            break;
        }
    }
    synod_tools::kill("-INT", [sandbox.id()]);
    assert!(sandbox.wait().expect("the sandbox is our child").success(), "Ctrl-C stops the network in good order");
    let mut rest = printed.iter();
    for line in &shown {
        let is_shown = |found: &String| match line.strip_suffix("...") {
            Some(start) => found.starts_with(start),
            None => found == line,
        };
        assert!(rest.any(is_shown), "the sandbox prints, in this order, {line:?}: {printed:#?}");
    }
}

/// `SYNOD_FIX=1 cargo test -p synod-e2e documents::` writes it.
#[test]
fn the_cli_reference_matches_the_help() {
    const BEGIN: &str = "<!-- help from the binary: begin -->\n";
    const END: &str = "<!-- help from the binary: end -->";
    let path = "docs/src/reference/cli.md";
    let document = read(path);
    let (before, rest) = document.split_once(BEGIN).expect("the opening marker is there");
    let (written, after) = rest.split_once(END).expect("the closing marker is there");
    let mut helps = String::new();
    collect_help(&mut Vec::new(), &mut helps);
    if std::env::var_os("SYNOD_FIX").is_some() {
        fs::write(root().join(path), format!("{before}{BEGIN}{helps}{END}{after}")).expect("the page can be written");
    } else {
        assert!(written == helps, "{path} is behind the binary: run SYNOD_FIX=1 cargo test -p synod-e2e documents::");
    }
}

/// Appends the help of `command` and of all below it.
fn collect_help(command: &mut Vec<String>, out: &mut String) {
    let help = run(command.iter().map(String::as_str).chain(["--help"])).succeeded().stdout;
    let heading = format!("synod {}", command.join(" "));
    let trimmed: Vec<_> = help.trim_end().lines().map(str::trim_end).collect();
    out.push_str(&format!("## `{}`\n\n```text\n{}\n```\n\n", heading.trim(), trimmed.join("\n")));
    let commands = help.split("\nCommands:\n").nth(1).unwrap_or_default();
    for line in commands.lines().take_while(|line| !line.is_empty()) {
        let name =
            line.strip_prefix("  ").filter(|rest| !rest.starts_with(' ')).and_then(|rest| rest.split(' ').next());
        if let Some(name) = name.filter(|name| *name != "help") {
            command.push(name.to_owned());
            collect_help(command, out);
            command.pop();
        }
    }
}

/// Commands that a document marks, and what it shows of their output.
struct Example {
    script: String,
    shown: Vec<String>,
}

/// Between two marks are commands: lines after `$ `, or indented by four. Other lines there are output, and so is what
/// follows the marks indented.
fn examples(text: &str) -> Vec<Example> {
    let marked = text.split("<!-- run in a sandbox: begin -->").skip(1);
    let marked = marked.filter_map(|rest| rest.split_once("<!-- run in a sandbox: end -->"));
    marked.map(|(block, after)| Example { script: commands(block), shown: output(block, after) }).collect()
}

fn commands(block: &str) -> String {
    let command = |line: &str| line.strip_prefix("$ ").or(line.strip_prefix("    ")).map(str::to_owned);
    block.lines().filter_map(command).collect::<Vec<_>>().join("\n")
}

fn output(block: &str, after: &str) -> Vec<String> {
    let is_output = |line: &&str| !["$ ", "    ", "```"].iter().any(|other| line.starts_with(other));
    let within = block.lines().filter(is_output);
    let below = after.lines().take_while(|line| line.is_empty() || line.starts_with("    "));
    within.chain(below).map(|line| line.trim().to_owned()).filter(|line| !line.is_empty()).collect()
}

/// A line without what differs from run to run: digits, words of hexadecimal digits, and how wide columns are.
fn shape(line: &str) -> String {
    let words = line.split_whitespace().map(|word| if is_hex(word) { "#".to_owned() } else { without_digits(word) });
    words.collect::<Vec<_>>().join(" ")
}

/// Whether a word is a digest or an id, in parentheses or not; documents shorten them with an ellipsis.
fn is_hex(word: &str) -> bool {
    let word = word.trim_matches(['(', ')', ',', '"']);
    let (digits, size_min) = word.strip_suffix('…').map_or((word, 16), |short| (short, 4));
    digits.len() >= size_min && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn without_digits(word: &str) -> String {
    let mut shape = String::new();
    for c in word.chars() {
        let c = if c.is_ascii_digit() { '#' } else { c };
        if !(c == '#' && shape.ends_with('#')) {
            shape.push(c);
        }
    }
    shape
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
