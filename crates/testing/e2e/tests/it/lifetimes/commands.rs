//! Runs the commands of `synod` in the folder of a lifetime, and keeps a journal of them. All paths are relative to that folder.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;
use synod_e2e::{Finished, synod};
use synod_explorer::{Actor, Checked, violated};
use synod_types::ActorId;

pub struct Commands {
    pub folder: PathBuf,
}

impl Commands {
    pub fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// Runs a command that may fail.
    pub fn attempt(&self, arguments: &[&str]) -> Finished {
        self.note(&format!("$ synod {}", arguments.join(" ")));
        let mut command = Command::new("timeout");
        command.arg(PATIENCE.as_secs().to_string()).arg(synod()).args(arguments);
        command.current_dir(&self.folder).env("SYNOD_NODES", NETWORK_FILE).env("NO_COLOR", "1");
        let finished = Finished::from(command.env_remove("SYNOD_IDENTITY").stdin(Stdio::null()).output().unwrap());
        if !finished.stderr.is_empty() {
            self.note(finished.stderr.trim());
        }
        finished
    }

    /// The output of a command that must succeed.
    pub fn run(&self, arguments: &[&str]) -> Checked<String> {
        let Finished { status, stdout, stderr } = self.attempt(arguments);
        if status != 0 {
            let seen = format!("synod {} has status {status}\n{}", arguments.join(" "), stderr.trim());
            return violated("the commands of the manual succeed", seen);
        }
        Ok(stdout)
    }

    pub fn json(&self, arguments: &[&str]) -> Checked<Value> {
        Ok(serde_json::from_str(&self.run(&[arguments, &["--json"]].concat())?).unwrap())
    }

    /// Creates a certificate authority of an organisation.
    pub fn create_key(&self, organisation: usize, key: usize) -> Checked<ActorId> {
        let name = format!("org-{organisation}");
        let created = self.json(&["identity", "new", "--name", &name, "--ca", "--out", &identity(key)])?;
        Ok(serde_json::from_value(created["certificates"][0]["id"].clone()).unwrap())
    }

    pub fn has(&self, file: &str) -> bool {
        self.folder.join(file).exists()
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder.join(file)).unwrap()
    }

    pub fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.folder.join(file), content).unwrap();
    }

    /// Adds to the journal. Its times of day are in UTC, like those in the logs of the nodes.
    pub fn note(&self, text: &str) {
        let now = UNIX_EPOCH.elapsed().unwrap();
        let seconds = now.as_secs();
        let time = format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
        let mut journal = File::options().create(true).append(true).open(self.folder.join("journal.log")).unwrap();
        writeln!(journal, "{time}.{:03} {text}", now.subsec_millis()).unwrap();
    }
}

/// The path that stands for the files of a key and its certificate.
pub fn identity(key: usize) -> String {
    format!("identity-{key}")
}

pub fn certificate(actor: Actor) -> String {
    format!("{}.crt", identity(actor.key))
}

pub fn key_file(actor: Actor) -> String {
    format!("{}.key", identity(actor.key))
}

/// An organisation's name in the constitution.
pub fn name(actor: Actor) -> String {
    format!("org-{}", actor.organisation)
}

pub fn share_key(actor: Actor) -> String {
    format!("{}.share", name(actor))
}

pub const NETWORK_FILE: &str = "network.json";

/// How long a command or a claim may take. On a busy machine, a new node needs much of this time to apply the ledger.
pub const PATIENCE: Duration = Duration::from_secs(120);
