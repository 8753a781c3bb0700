//! External programs for tests: unmodified Ethereum tools from npm, the Python packages `ccf` and `web3`, and a few
//! Debian packages. Their lists, and the scripts that use them, are in `tests/tools`.
//!
//! [`npm`] and [`python`] install pinned versions once, below `target/tools`. `./test.sh --all` installs
//! the Debian packages. If a program is missing, the test fails with the command that installs it.

mod data;
pub mod debian;

use std::env;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

pub use data::data;

/// The file or folder `tests/tools/<name>` of the repository.
///
/// # Panics
/// If it does not exist.
pub fn source(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/tools").join(name);
    path.canonicalize().unwrap_or_else(|error| panic!("cannot find tests/tools/{name}: {error}"))
}

/// A command that runs `program`, one of those in `debian.txt`.
///
/// # Panics
/// If the program is not in `PATH`, with the command that installs it.
pub fn command(program: &str) -> Command {
    debian::require(program);
    Command::new(program)
}

/// Notes that the calling test skips a check, such as one that needs root. `test.sh` lists these notes at its end.
///
/// # Panics
/// In CI, where every check must run.
pub fn skip(reason: &str) {
    assert!(env::var_os("CI").is_none_or(|ci| ci.is_empty()), "this test would be skipped: {reason}");
    note_skip(reason);
}

fn note_skip(reason: &str) {
    let test = std::thread::current().name().unwrap_or("a test").to_owned();
    eprintln!("skipped: {reason}");
    if let Some(list) = env::var_os("SYNOD_SKIPPED") {
        let list = File::options().create(true).append(true).open(list);
        let line = format!("{test}: {reason}\n");
        list.and_then(|mut list| list.write_all(line.as_bytes())).expect("the list of skipped tests can be written");
    }
}

/// Sends a signal, as in `-9`, to processes: all at once, as far as that is possible.
///
/// # Panics
/// If one of them does not run.
pub fn kill(signal: &str, pids: impl IntoIterator<Item = u32>) {
    // The shell has `kill` built in; the program is missing on a small system.
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"kill "$@""#, "sh", signal]).args(pids.into_iter().map(|pid| pid.to_string()));
    assert!(shell.status().expect("the shell starts").success(), "kill {signal}: a process is not running");
}

/// The folder whose `node_modules` holds `cast`, ethers, viem, Playwright, axe, solc and OpenZeppelin's contracts, and
/// whose `contracts.json` holds the compiled contracts of the tests.
///
/// # Panics
/// If npm is missing or cannot install them.
pub fn npm() -> &'static Path {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    FOLDER.get_or_init(|| {
        install("npm", &["npm"], NPM_INPUTS, |folder| {
            let mut compile = command("node");
            compile.arg("compile.mjs").current_dir(folder);
            vec![npm_ci(folder), compile]
        })
    })
}

/// The folder whose `node_modules` holds the clients of Besu and GoQuorum, with their own tests.
///
/// # Panics
/// If npm is missing or cannot install them.
pub fn quorum() -> &'static Path {
    static FOLDER: OnceLock<PathBuf> = OnceLock::new();
    FOLDER.get_or_init(|| install("quorum", &["npm"], QUORUM_INPUTS, |folder| vec![npm_ci(folder)]))
}

/// The folder whose `contracts.json` holds tokens, T-REX and Safe as their makers publish them, and the contracts of a rival.
///
/// # Panics
/// If npm is missing or cannot install them.
pub fn securities() -> PathBuf {
    let inputs = [
        "package.json",
        "package-lock.json",
        "compile.mjs",
        "Contracts.sol",
        "Libraries.sol",
        "Mistakes.sol",
        "Standards.sol",
        "Upgrades.sol",
    ];
    install("securities", &["npm"], &inputs, |folder| {
        let mut compile = command("node");
        compile.arg("compile.mjs").current_dir(folder);
        vec![npm_ci(folder), compile]
    })
}

/// The folder whose `node_modules` holds Hardhat 2.
///
/// # Panics
/// If npm is missing or cannot install it.
pub fn hardhat() -> PathBuf {
    install("hardhat", &["npm"], &["package.json", "package-lock.json"], |folder| vec![npm_ci(folder)])
}

/// The folder whose `node_modules` holds an OpenID provider.
///
/// # Panics
/// If npm is missing or cannot install it.
pub fn openid() -> PathBuf {
    install("openid", &["npm"], &["package.json", "package-lock.json", "logins.test.mjs"], |folder| {
        vec![npm_ci(folder)]
    })
}

/// The folder with Sawtooth's SDKs: that for JavaScript in `node_modules`, and that for Python in `venv`, with schemathesis.
///
/// # Panics
/// If npm or pip cannot install them.
pub fn sawtooth() -> PathBuf {
    install("sawtooth", &["npm", "python3"], SAWTOOTH_INPUTS, |folder| {
        [npm_ci(folder)].into_iter().chain(pip_install(folder)).collect()
    })
}

/// The folder with what it takes to build and test the packages in `clients/` offline: npm's packages in `node_modules`,
/// Python's in `wheels`, and pip in `venv`.
///
/// # Panics
/// If npm or pip cannot fetch them.
pub fn clients() -> PathBuf {
    install("clients", &["npm", "python3"], &["package.json", "package-lock.json", "requirements.txt"], |folder| {
        // Wheels of earlier pins could otherwise be chosen.
        let _ = fs::remove_dir_all(folder.join("wheels"));
        let mut pip = Command::new(folder.join("venv/bin/pip"));
        pip.args(["download", "--quiet", "--disable-pip-version-check", "--no-deps", "--dest", "wheels"]);
        pip.args(["--requirement", "requirements.txt"]).current_dir(folder);
        vec![npm_ci(folder), venv(folder), pip]
    })
}

/// A command that runs the scenarios for Corda's uniqueness service, with Debian's Apache Avro.
///
/// # Panics
/// If they cannot be compiled.
pub fn corda() -> Command {
    let jars = ["avro", "jackson-core-asl", "jackson-mapper-asl", "slf4j-api", "slf4j-nop"];
    let class_path = jars.map(|jar| format!("/usr/share/java/{jar}.jar:")).concat() + ".";
    let sources = ["Client.java", "Scenarios.java"];
    let folder = install("corda", &["javac"], &sources, |folder| {
        let mut javac = command("javac");
        javac.args(["-cp", &class_path]).args(sources).current_dir(folder);
        vec![javac]
    });
    let mut java = Command::new("java");
    java.args(["-cp", &class_path, "Scenarios"]).current_dir(folder);
    java
}

/// The program `weed` of SeaweedFS, an S3 server, from conda-forge.
///
/// # Panics
/// If micromamba is missing or cannot install it.
pub fn seaweedfs() -> PathBuf {
    let folder = install("seaweedfs", &["micromamba"], &["packages.txt"], |folder| {
        // micromamba refuses the remains of an interrupted installation.
        let _ = fs::remove_dir_all(folder.join("env"));
        let mut micromamba = command("micromamba");
        micromamba.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge"]);
        micromamba.args(["--file", "packages.txt", "--prefix"]).arg(folder.join("env")).current_dir(folder);
        vec![micromamba]
    });
    folder.join("env/bin/weed")
}

/// The script of a proxy that ends TLS, for `node`.
pub fn proxy() -> PathBuf {
    source("proxy.mjs")
}

fn npm_ci(folder: &Path) -> Command {
    let mut npm = command("npm");
    npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel", "error"]).current_dir(folder);
    npm
}

/// The Python interpreter of an environment with web3.py and `ccf`, the independent verifier of receipts.
///
/// # Panics
/// If Python's venv is missing or pip cannot install the packages.
pub fn python() -> &'static Path {
    static PYTHON: OnceLock<PathBuf> = OnceLock::new();
    PYTHON.get_or_init(|| install("python", &["python3"], PYTHON_INPUTS, pip_install).join("venv/bin/python"))
}

fn venv(folder: &Path) -> Command {
    let mut python = command("python3");
    python.args(["-m", "venv", "venv"]).current_dir(folder);
    python
}

fn pip_install(folder: &Path) -> Vec<Command> {
    let mut pip = Command::new(folder.join("venv/bin/pip"));
    // `ccf` asks for Python 3.12; what is used of it here runs on 3.11 too, which Debian 12 has.
    pip.args(["install", "--quiet", "--disable-pip-version-check", "--ignore-requires-python", "--no-deps"]);
    pip.args(["--requirement", "requirements.txt"]).current_dir(folder);
    vec![venv(folder), pip]
}

/// A folder that later runs of the tests find again, such as for downloads: `target/tools/<name>`.
///
/// # Panics
/// If it cannot be created.
pub fn folder(name: &str) -> PathBuf {
    let folder = target().join("tools").join(name);
    fs::create_dir_all(&folder).expect("the tools' folder can be created");
    folder
}

/// Copies `inputs` from `tests/tools/<name>` to `target/tools/<name>` and runs the commands there, unless that
/// was done with the same inputs. The commands use `programs`.
fn install(name: &str, programs: &[&str], inputs: &[&str], commands: impl FnOnce(&Path) -> Vec<Command>) -> PathBuf {
    programs.iter().for_each(|program| debian::require(program));
    let folder = folder(name);
    // Test processes may run side by side: one installs, the others wait.
    let lock = File::create(folder.join("lock")).expect("a lock file can be created");
    lock.lock().expect("a file can be locked");

    let source = source(name);
    let wanted: String = inputs.iter().map(|input| read(&source.join(input))).collect();
    let done = folder.join("installed");
    if fs::read_to_string(&done).is_ok_and(|found| found == wanted) {
        return folder;
    }
    for input in inputs {
        let copy = folder.join(input);
        fs::create_dir_all(copy.parent().expect("an input lies in the folder")).expect("a folder can be created");
        fs::copy(source.join(input), copy).expect("an input can be copied");
    }
    for mut command in commands(&folder) {
        let output = command.output().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
        assert!(
            output.status.success(),
            "{command:?} failed\n{}{}\nhint: ./test.sh --all installs the Debian packages that tests need",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
    }
    fs::write(&done, wanted).expect("the marker file can be written");
    folder
}

/// The folder of the running test's profile: `target/debug` or `target/release`.
pub fn profile_folder() -> PathBuf {
    let test = env::current_exe().expect("a running test has a path");
    let build = test.ancestors().find(|folder| folder.ends_with("build"));
    build.and_then(Path::parent).expect("tests lie below target/<profile>/build").to_path_buf()
}

/// Cargo's target folder.
fn target() -> PathBuf {
    profile_folder().parent().expect("the parent of a profile's folder is the target folder").to_path_buf()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()))
}

const NPM_INPUTS: &[&str] = &[
    "package.json",
    "package-lock.json",
    "blockscout.mjs",
    "compile.mjs",
    "development.test.mjs",
    "ethers-story.mjs",
    "http2-story.mjs",
    "old-chain.mjs",
    "payments.mjs",
    "websocket.test.mjs",
    "contracts/Asker.sol",
    "contracts/ConfidentialERC20.sol",
    "contracts/ISynodAccess.sol",
    "contracts/ISynodRegistry.sol",
    "contracts/Notes.sol",
    "contracts/SynodAccess.sol",
    "contracts/SynodBitcoin.sol",
    "contracts/SynodSources.sol",
    "contracts/Token.sol",
    "contracts/Vault.sol",
];

const QUORUM_INPUTS: &[&str] = &["package.json", "package-lock.json", "clients.test.mjs", "redirect.cjs"];

const SAWTOOTH_INPUTS: &[&str] = &[
    "package.json",
    "package-lock.json",
    "requirements.txt",
    "asyncio_compat.py",
    "client.py",
    "processor.cjs",
    "processor.py",
    "sdk.mjs",
    "sdk.test.mjs",
    "zeromq/index.js",
    "zeromq/package.json",
];

const PYTHON_INPUTS: &[&str] = &["requirements.txt", "judge-blocks.py", "verify-receipt.py"];
