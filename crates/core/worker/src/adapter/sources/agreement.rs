//! Makes one answer of the reports of several nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_types::codec::field::List;
use synod_types::limits::{NODES_MAX, SOURCE_TIMEOUT_MS_MAX};
use synod_types::{ActorId, NodeId, Time, are_two_thirds, encode_fields};

use super::{Answer, Failure, Question};

/// The nodes whose reports count. A result needs more than two thirds of them and of their owners, like a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panel {
    /// The nodes, with their owners.
    pub nodes: Vec<(NodeId, ActorId)>,
    /// Whether all numbers count as one result, whose value is their median.
    pub takes_median: bool,
}

encode_fields! { Panel { nodes: List(NODES_MAX), takes_median } }

/// How long the last voters may take to break a tie: the longest fetch, and a change of the leader.
pub const AGREEMENT_WAIT: Duration = Duration::from_millis(SOURCE_TIMEOUT_MS_MAX as u64 + 10_000);

/// Which reports count as the same result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rules {
    Protocol5,
    /// Numbers have 256 bits. All statuses of success are alike, because a server may send 201 first, and 200 for a copy.
    Protocol6,
}

impl Panel {
    /// Like [`Self::decide`], for a write from protocol 6 on.
    ///
    /// The one copy that the server has executed may be the last to be reported. So a refusal needs all reports that arrive in time.
    pub(super) fn decide_write(
        &self,
        question: &Question,
        reports: &BTreeMap<NodeId, Answer>,
        now: Time,
        waited: Duration,
    ) -> Option<Answer> {
        let mut answer = self.decide(reports, Rules::Protocol6, now, waited)?;
        if answer.value == Err(Failure::ServerRefused) {
            if reports.values().any(|other| other.value != answer.value) {
                answer.value = Err(Failure::Disagreed);
            } else if waited < AGREEMENT_WAIT && self.nodes.iter().any(|(node, _)| !reports.contains_key(node)) {
                return None;
            }
        }
        let is_open = matches!(answer.value, Err(Failure::TimedOut | Failure::Interrupted | Failure::Disagreed));
        if is_open && question.key().is_some() {
            answer.value = Err(Failure::Unknown);
        }
        Some(answer)
    }

    /// The answer, if `reports` decide it. The last of them was ordered `waited` before `now`.
    pub(super) fn decide(
        &self,
        reports: &BTreeMap<NodeId, Answer>,
        rules: Rules,
        now: Time,
        waited: Duration,
    ) -> Option<Answer> {
        let mut groups: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (node, answer) in self.nodes.iter().filter_map(|(node, _)| Some((*node, reports.get(node)?))) {
            let (has_number, status) = match (rules, answer.status) {
                (Rules::Protocol5, status) => (answer.number().is_some(), status),
                (Rules::Protocol6, 200..300) => (answer.wide_number().is_some(), 200),
                (Rules::Protocol6, status) => (false, status),
            };
            let is_number = self.takes_median && has_number;
            let result = (status, answer.value.as_ref().map_err(|failure| *failure as u8));
            groups.entry((!is_number).then_some(result)).or_default().insert(node, answer);
        }
        if let Some(group) = groups.values().find(|group| self.suffice(|node| group.contains_key(node))) {
            return self.median(group);
        }
        let may_suffice =
            |group: &BTreeMap<_, _>| self.suffice(|it| group.contains_key(it) || !reports.contains_key(it));
        // Liars alone can neither begin this wait, nor rule out a result.
        let is_over = waited >= AGREEMENT_WAIT && self.suffice(|node| reports.contains_key(node));
        (is_over || !groups.values().any(may_suffice)).then_some(Answer {
            time: now,
            status: 0,
            value: Err(Failure::Disagreed),
        })
    }

    fn suffice(&self, counts: impl Fn(&NodeId) -> bool) -> bool {
        are_two_thirds(self.nodes.iter().map(|(node, owner)| (owner, counts(node))))
    }

    /// The middle answer, with the middle time and status. Each organisation counts once, so one with many nodes cannot choose either.
    fn median(&self, group: &BTreeMap<NodeId, &Answer>) -> Option<Answer> {
        let mut owners: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (node, owner) in &self.nodes {
            owners.entry(owner).or_default().extend(group.get(node).copied());
        }
        Some(Answer {
            time: middle_of_owners(&owners, |answer| answer.time)?.time,
            status: middle_of_owners(&owners, |answer| answer.status)?.status,
            value: middle_of_owners(&owners, Answer::wide_number)?.value.clone(),
        })
    }
}

fn middle_of_owners<'a, K: Ord>(
    owners: &BTreeMap<&ActorId, Vec<&'a Answer>>,
    key: fn(&Answer) -> K,
) -> Option<&'a Answer> {
    middle(owners.values().filter_map(|answers| middle(answers.clone(), key)).collect(), key)
}

/// The median; of an even number, the lower one.
fn middle<K: Ord>(mut answers: Vec<&Answer>, key: fn(&Answer) -> K) -> Option<&Answer> {
    answers.sort_by_cached_key(|answer| key(answer));
    answers.get(answers.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is the report of a node: `-` for none, `!` for a timeout. `owners` has a letter for each node.
    fn decide(owners: &str, takes_median: bool, reports: &str, waited: Duration) -> Option<Result<String, Failure>> {
        let nodes = (1..).map(NodeId).zip(owners.bytes().map(|owner| ActorId([owner; 32]))).collect();
        let answer = |word: &str| match word {
            "!" => Answer { time: Time(1), status: 0, value: Err(Failure::TimedOut) },
            _ => Answer { time: Time(1), status: 200, value: Ok(word.to_owned().into()) },
        };
        let words = (1..).map(NodeId).zip(reports.split(' ')).filter(|(_, word)| *word != "-");
        let reports = words.map(|(node, word)| (node, answer(word))).collect();
        let answer = Panel { nodes, takes_median }.decide(&reports, Rules::Protocol5, Time(9), waited)?;
        Some(answer.value.map(|value| String::from_utf8(value.into()).unwrap()))
    }

    #[test]
    fn a_result_needs_more_than_two_thirds() {
        let (value, disagreed) = (|text: &str| Some(Ok(text.to_owned())), || Some(Err(Failure::Disagreed)));
        let rows = [
            ("a", false, "x", value("x")),
            ("abcd", false, "x x - -", None),
            ("abcd", false, "x lie x -", None),
            ("abcd", false, "x lie x x", value("x")),
            ("abcd", false, "x x y y", disagreed()),
            ("abcd", false, "x y z -", disagreed()),
            ("abcd", false, "! ! - !", Some(Err(Failure::TimedOut))),
            ("abcd", false, "x x - - x", None),
            ("aaaaabc", false, "x x x x x - -", None),
            ("abcd", true, "1.2 999 - 1.1", value("1.2")),
            ("abcd", true, "1.2 -999 - 1.1", value("1.1")),
            ("abcd", true, "1.2 999 ! -", None),
            ("abcd", true, "x x x -", value("x")),
            ("aaabcde", true, "9 9 9 1 2 3 -", value("2")),
        ];
        for (owners, takes_median, reports, expected) in rows {
            assert_eq!(decide(owners, takes_median, reports, Duration::ZERO), expected, "{owners}: {reports}");
        }
    }

    #[test]
    fn a_write_is_refused_only_if_no_voter_differs() {
        let decide = |path: &str, statuses: &[u16], waited| {
            let (source, body, pointer, asker, token) = Default::default();
            let question =
                Question { source, method: crate::Method::Post, path: path.into(), body, pointer, asker, token };
            let answer = |&status| Answer {
                time: Time(1),
                status,
                value: if status < 300 { Ok("paid".into()) } else { Err(Failure::ServerRefused) },
            };
            let nodes = (1..=4).map(|node| (NodeId(node.into()), ActorId([node; 32]))).collect();
            let reports = (1..).map(NodeId).zip(statuses.iter().map(answer)).collect();
            Some(Panel { nodes, takes_median: false }.decide_write(&question, &reports, Time(9), waited)?.value)
        };
        assert_eq!(decide("/", &[201, 200, 200], Duration::ZERO), Some(Ok("paid".into())));
        assert_eq!(decide("/", &[422; 3], Duration::ZERO), None);
        assert_eq!(decide("/", &[422; 3], AGREEMENT_WAIT), Some(Err(Failure::ServerRefused)));
        assert_eq!(decide("/#1", &[422; 4], Duration::ZERO), Some(Err(Failure::ServerRefused)));
        assert_eq!(decide("/", &[422, 422, 422, 201], Duration::ZERO), Some(Err(Failure::Disagreed)));
        assert_eq!(decide("/#1", &[422, 422, 422, 201], Duration::ZERO), Some(Err(Failure::Unknown)));
    }

    #[test]
    fn only_a_quorum_begins_the_wait_for_the_rest() {
        assert_eq!(decide("abcd", false, "x y x -", AGREEMENT_WAIT), Some(Err(Failure::Disagreed)));
        assert_eq!(decide("abcd", false, "x - x -", AGREEMENT_WAIT), None);
    }
}
