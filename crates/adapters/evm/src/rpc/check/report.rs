//! The result of a check. It names functions, views and contracts, but quotes no stored value.

use serde::Serialize;

/// The result of one request.
#[derive(Default, Serialize)]
pub(super) struct Report {
    /// The mistakes. A check with one of them fails.
    pub(super) findings: Vec<Finding>,
    /// What the preset or the rules accept. Each has a `reason`.
    pub(super) accepted: Vec<Finding>,
    /// What the check could not examine, one sentence each.
    pub(super) unchecked: Vec<String>,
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
    /// A part of the check has exceeded its limits.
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
        match reason {
            Some(reason) => self.accepted.push(Finding { reason: Some(reason.into()), ..finding }),
            None => self.findings.push(finding),
        }
    }
}

impl Finding {
    pub(super) fn new(kind: Kind, subject: &str, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { kind, subject: subject.into(), message: message.into(), hint: hint.into(), call: None, reason: None }
    }

    pub(super) fn incomplete(subject: &str) -> Self {
        let message = "the check has reached its limits before it was done with this";
        Self::new(
            Kind::Incomplete,
            subject,
            message,
            "review this part yourself; if it is one function, the rules can then name it under [accept]",
        )
    }

    #[must_use]
    pub(super) fn shown_by(self, call: ShownCall) -> Self {
        Self { call: Some(call), ..self }
    }
}
