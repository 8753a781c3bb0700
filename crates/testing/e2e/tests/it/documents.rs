//! The commands in the documents work and print the documented output.

use std::collections::BTreeMap;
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
fn voting_guide_commands_work() {
    run_each_example_alone(&["docs/src/govern/vote.md"]);
}

#[test]
fn members_guides_commands_work() {
    run_each_example_alone(&[
        "docs/src/govern/members.md",
        "docs/src/govern/policies.md",
        "docs/src/govern/retention.md",
    ]);
    run_each_example_alone(&["docs/src/govern/code.md", "docs/src/govern/accountability.md"]);
}

#[test]
fn operators_guides_commands_work() {
    run_each_example_alone(&["docs/src/operate/monitoring.md", "docs/src/operate/nodes.md"]);
}

#[test]
fn developers_guides_commands_work() {
    run_each_example_alone(&[
        "docs/src/develop/http.md",
        "docs/src/develop/json-api.md",
        "docs/src/develop/feed.md",
        "docs/src/develop/deletion.md",
        "docs/src/develop/payloads.md",
    ]);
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
    examples_of(document).swap_remove(0).script
}

/// Runs all examples in one network, in their order.
fn run_examples_of(documents: &[&str]) {
    let sandbox = Sandbox::start();
    for document in documents {
        for example in examples_of(document) {
            run_example(&sandbox, document, &example);
        }
    }
}

/// Gives each example a new network, because readers look up single sections.
fn run_each_example_alone(documents: &[&str]) {
    for document in documents {
        for example in examples_of(document) {
            run_example(&Sandbox::start(), document, &example);
        }
    }
}

/// Every documented output line must be printed, in this order, possibly among others.
fn run_example(sandbox: &Sandbox, document: &str, Example { script, shown }: &Example) {
    eprintln!("{document}: {script}");
    // What an example leaves running ends with it.
    let line = format!("exec 2>&1\n{TRAP}\n{}", with_free_ports(script));
    let finished = sandbox.shell(&line);
    assert_eq!(finished.status, 0, "{document}: {script}\n{}", finished.stdout);
    let mut printed = finished.stdout.lines().map(shape);
    for line in shown {
        let is_printed = printed.any(|found| found == shape(line));
        assert!(is_printed, "{document} shows {line:?}\nof {script}\nwhich printed\n{}", finished.stdout);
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
    let mut commands = Vec::new();
    collect_help(&mut Vec::new(), &mut commands);
    let helps = reference_of(&commands);
    if std::env::var_os("SYNOD_FIX").is_some() {
        fs::write(root().join(path), format!("{before}{BEGIN}{helps}{END}{after}")).expect("the page can be written");
    } else {
        assert!(written == helps, "{path} is behind the binary: run SYNOD_FIX=1 cargo test -p synod-e2e documents::");
    }
}

/// Appends the help of `command` and of all below it.
fn collect_help(command: &mut Vec<String>, out: &mut Vec<Help>) {
    let help = run(command.iter().map(String::as_str).chain(["--help"])).succeeded().stdout;
    out.push(Help::parse(format!("synod {}", command.join(" ")).trim(), &help));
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

/// The options that every command has. The page's introduction describes them.
const GLOBAL_OPTIONS: [&str; 3] = ["--json", "--help", "--version"];

/// An option is common if at least this many commands describe it in the same words. Rarer ones are easier to read in
/// place.
const COMMON_OPTION_USES_MIN: usize = 5;

/// The help of a command: the text before its options, each option that is not global, and the text after them.
struct Help {
    command: String,
    head: String,
    options: Vec<String>,
    tail: String,
}

impl Help {
    fn parse(command: &str, text: &str) -> Self {
        let text = text.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
        let (head, rest) = text.split_once("\nOptions:\n").expect("every command has options");
        let (mut options, mut tail) = (Vec::<String>::new(), String::new());
        for line in rest.split_inclusive('\n') {
            if !tail.is_empty() || !line.starts_with([' ', '\n']) {
                tail.push_str(line);
            } else if line.starts_with("  -") || line.starts_with("      --") {
                options.push(line.to_owned());
            } else {
                options.last_mut().expect("a description follows its option").push_str(line);
            }
        }
        options.retain(|option| !GLOBAL_OPTIONS.contains(&option_name(option)));
        Self { command: command.to_owned(), head: head.to_owned(), options, tail }
    }
}

fn option_name(option: &str) -> &str {
    option.split_whitespace().find(|word| word.starts_with("--")).expect("an option has a long name")
}

/// The common options, and then a section for each command.
fn reference_of(commands: &[Help]) -> String {
    let mut common = BTreeMap::<&str, usize>::new();
    for option in commands.iter().flat_map(|help| &help.options) {
        *common.entry(option.trim_end()).or_default() += 1;
    }
    common.retain(|_, uses| *uses >= COMMON_OPTION_USES_MIN);

    let described = common.keys().copied().collect::<Vec<_>>().join("\n\n");
    let mut page = format!("## Common options\n\n```text\n{described}\n```\n\n");
    for Help { command, head, options, tail } in commands {
        let (shared, own): (Vec<&str>, Vec<&str>) =
            options.iter().map(String::as_str).partition(|option| common.contains_key(option.trim_end()));
        let own = if own.is_empty() { String::new() } else { format!("Options:\n{}", own.concat()) };
        let mut parts = vec![head.trim_end(), own.trim_end(), tail.trim_end()];
        parts.retain(|part| !part.is_empty());
        page.push_str(&format!("## `{command}`\n\n```text\n{}\n```\n\n", parts.join("\n\n")));
        if !shared.is_empty() {
            let names: Vec<_> = shared.into_iter().map(option_name).collect();
            page.push_str(&format!("[Common options](#common-options): `{}`.\n\n", names.join("`, `")));
        }
    }
    page
}

/// Commands that a document marks, and what it shows of their output.
struct Example {
    script: String,
    shown: Vec<String>,
}

/// Between two marks are commands: lines after `$ `, or indented by four. Other lines there are output, and so is what
/// follows the marks indented.
fn examples_of(document: &str) -> Vec<Example> {
    let text = read(document);
    let marked = text.split("<!-- run in a sandbox: begin -->").skip(1);
    let marked = marked.filter_map(|rest| rest.split_once("<!-- run in a sandbox: end -->"));
    let example = |(block, after): (&str, &str)| Example { script: commands(block), shown: output(block, after) };
    let examples: Vec<_> = marked.map(example).collect();
    assert!(!examples.is_empty(), "{document} marks the commands that run in a sandbox");
    examples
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
