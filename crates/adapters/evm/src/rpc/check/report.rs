//! The result of a check. It names functions, views and contracts, but quotes no stored value.

use serde::Serialize;

/// The key under `accept` for the findings that are about no function and no event. Solidity allows no function of this name.
pub(super) const WHOLE_CONTRACT: &str = "contract()";

/// The result of one request.
#[derive(Default, Serialize)]
pub(super) struct Report {
    /// The mistakes. A check with one of them fails.
    findings: Vec<Finding>,
    /// What the preset or the rules accept. Each has a `reason`.
    accepted: Vec<Finding>,
    /// The findings of the kind `incomplete`, also the accepted ones, one sentence each.
    unchecked: Vec<String>,
    /// The contracts whose code the checked contract runs, as a proxy.
    pub(super) implementations: Vec<String>,
    /// The number of functions that the rival has tried.
    pub(super) functions: usize,
    /// The number of calls that have run.
    pub(super) calls: u64,
    /// The work, as gas.
    pub(super) gas: u64,
    /// The step with which another request must continue.
    pub(super) next: Option<usize>,
}

#[derive(Serialize)]
pub(super) struct Finding {
    kind: Kind,
    /// A function or an event, where the finding is about one.
    subject: String,
    message: String,
    hint: String,
    /// The call that shows it.
    call: Option<ShownCall>,
    /// The key under `accept` that would accept it. A function whose signature is unknown has none.
    key: Option<String>,
    /// Why it is accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// A rival observes hidden storage.
    Leak,
    /// An honest holder cannot make a call.
    Blocked,
    /// The entry of an event marks other topics than the contract emits.
    Indexed,
    /// The contract is the code of a proxy.
    Implementation,
    /// No rule applies to the contract.
    Unprotected,
    /// The check could not try something.
    Incomplete,
}

#[derive(Clone, Serialize)]
pub(super) struct ShownCall {
    /// Such as `redeem(1, rival, holder)`.
    pub(super) text: String,
    pub(super) from: String,
    pub(super) data: String,
}

impl Report {
    /// Adds a finding, which is accepted if there is a `reason`.
    pub(super) fn add(&mut self, finding: Finding, reason: Option<&str>) {
        if matches!(finding.kind, Kind::Incomplete) {
            self.unchecked.push(format!("{}: {}", finding.subject, finding.message));
        }
        match reason {
            Some(reason) => self.accepted.push(Finding { reason: Some(reason.into()), ..finding }),
            None => self.findings.push(finding),
        }
    }
}

impl Finding {
    pub(super) fn new(kind: Kind, subject: &str, message: impl Into<String>, hint: impl Into<String>) -> Self {
        let is_signature = subject.ends_with(')') || subject == "receive";
        let key = is_signature.then(|| subject.to_owned());
        Self {
            kind,
            subject: subject.into(),
            message: message.into(),
            hint: hint.into(),
            call: None,
            key,
            reason: None,
        }
    }

    /// A part of the check has used up its gas, or another of its limits.
    pub(super) fn exhausted(subject: &str) -> Self {
        let message = "the check has reached its limits before it was done with this";
        Self::new(Kind::Incomplete, subject, message, "review this part yourself")
    }

    #[must_use]
    pub(super) fn about_whole_contract(self) -> Self {
        Self { key: Some(WHOLE_CONTRACT.into()), ..self }
    }

    #[must_use]
    pub(super) fn shown_by(self, call: ShownCall) -> Self {
        Self { call: Some(call), ..self }
    }
}
