//! What the doctor has found.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use synod_attest::{Assurance, Tee};

/// The result of `synod image doctor`.
#[derive(Debug, Default, Serialize)]
pub struct Diagnosis {
    /// The steps and checks that have succeeded.
    pub passed: Vec<String>,
    /// What members would approve, if the evidence is valid.
    pub machine: Option<Machine>,
    /// The registers that the platform has signed, in hexadecimal digits.
    pub registers: BTreeMap<&'static str, String>,
    /// The firmware's event log, if it was asked for.
    pub events: Vec<String>,
    /// What may explain a problem, or is still to be done.
    pub notes: Vec<String>,
    /// What keeps the node from running.
    pub problems: Vec<Problem>,
}

/// What valid evidence says.
#[derive(Debug, Serialize)]
pub struct Machine {
    pub platform: Tee,
    pub assurance: Assurance,
    pub also_trusts: Option<&'static str>,
    pub code: String,
    pub firmware: Option<String>,
    pub chip: Option<String>,
    pub family: String,
    pub tcb: BTreeMap<String, u32>,
}

/// A cause, and its remedy.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    pub error: String,
    pub hint: String,
}

impl Diagnosis {
    /// Adds a problem.
    pub fn fail(&mut self, error: impl ToString, hint: &str) {
        self.problems.push(Problem { error: error.to_string(), hint: hint.to_owned() });
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = |label: &str, text: &dyn fmt::Display| writeln!(f, "{label:<10}{text}");
        self.passed.iter().try_for_each(|step| line("ok", step))?;
        if let Some(Machine { platform, assurance, also_trusts, code, firmware, chip, family, tcb }) = &self.machine {
            line("platform", &format!("{}; assurance at best: {assurance}", platform.name()))?;
            also_trusts.iter().try_for_each(|party| line("trusts", party))?;
            line("code", code)?;
            firmware.iter().try_for_each(|id| line("firmware", id))?;
            chip.iter().try_for_each(|id| line("chip", id))?;
            if !tcb.is_empty() {
                let versions: Vec<_> = tcb.iter().map(|(name, version)| format!("{name} {version}")).collect();
                line("versions", &format!("{family}: {}", versions.join(", ")))?;
            }
        }
        self.events.iter().try_for_each(|event| line("event", event))?;
        self.notes.iter().try_for_each(|note| line("note", note))?;
        self.problems.iter().try_for_each(|Problem { error, hint }| line("problem", error).and(line("  hint", hint)))
    }
}
