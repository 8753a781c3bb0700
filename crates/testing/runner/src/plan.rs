//! Which tests are long, and what they need. `crates/testing/plan.txt` describes its own format.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::catalogue::Test;

/// The lines of the plan, in their order.
pub struct Plan(Vec<Rule>);

struct Rule {
    /// The file and the line, for messages.
    place: String,
    package: String,
    /// The start of a test's name. Empty for every test.
    prefix: String,
    words: Vec<Word>,
}

enum Word {
    Tier(Tier),
    Queue(Queue),
    Early,
    Tool(&'static str),
}

/// What the plan says about one test.
#[derive(Default)]
pub struct Terms {
    pub tier: Tier,
    pub queue: Queue,
    /// It takes minutes, and would hold up the end of a run if it started late.
    pub starts_early: bool,
    /// The outside tools that it needs, by their names in `debian.txt`.
    pub tools: BTreeSet<&'static str>,
}

/// Which runs include a test.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// `./test.sh` runs it.
    #[default]
    Quick,
    /// `--all` adds it.
    Long,
    /// It runs with `--nightly`, or with `--all` and a filter that matches it.
    Nightly,
}

/// What a test runs beside.
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Queue {
    /// It runs beside a few others of this queue.
    #[default]
    Waiting,
    /// It waits for no clock, socket or other process, so a low priority cannot make it fail.
    Computing,
    /// It needs whole cores to meet the timeouts of its nodes. Only tests with a low priority run beside it.
    Alone,
}

impl Tier {
    /// Its word in the plan.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Quick => "quick",
            Self::Long => "long",
            Self::Nightly => "nightly",
        }
    }
}

impl Plan {
    pub fn read(file: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
        let mut rules = Vec::new();
        for (index, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            let place = format!("{}:{}", file.display(), index + 1);
            let fields: Vec<_> = line.split_whitespace().take_while(|field| !field.starts_with('#')).collect();
            match fields[..] {
                [] => {}
                [package, prefix, ref words @ ..] if !words.is_empty() => rules.push(Rule {
                    package: package.to_owned(),
                    prefix: prefix.trim_end_matches('*').to_owned(),
                    words: words.iter().map(|word| Word::parse(word, &place)).collect::<Result<_, _>>()?,
                    place,
                }),
                _ => return Err(format!("{place}: expected a package, the start of a name, and at least one word")),
            }
        }
        Ok(Self(rules))
    }

    /// Refuses a line that matches no test. Its test was renamed, and would silently become a quick one.
    pub fn check_against(&self, tests: &[Test]) -> Result<(), String> {
        match self.0.iter().find(|rule| !tests.iter().any(|test| rule.matches(test))) {
            Some(rule) => Err(format!("{}: no test matches this line\nhint: correct or remove it", rule.place)),
            None => Ok(()),
        }
    }

    pub fn terms_of(&self, test: &Test) -> Terms {
        let mut terms = Terms::default();
        for word in self.0.iter().filter(|rule| rule.matches(test)).flat_map(|rule| &rule.words) {
            match word {
                Word::Tier(tier) => terms.tier = *tier,
                Word::Queue(queue) => terms.queue = *queue,
                Word::Early => terms.starts_early = true,
                Word::Tool(tool) => {
                    terms.tools.insert(tool);
                }
            }
        }
        // The quick tests need only Rust.
        if !terms.tools.is_empty() {
            terms.tier = terms.tier.max(Tier::Long);
        }
        // Ignored tests boot machines or run for hours, and expect no other load.
        if test.is_ignored {
            terms.queue = Queue::Alone;
        }
        terms
    }
}

impl Rule {
    fn matches(&self, test: &Test) -> bool {
        self.package == test.package && test.name.starts_with(&self.prefix)
    }
}

impl Word {
    fn parse(word: &str, place: &str) -> Result<Self, String> {
        match word {
            "quick" => Ok(Self::Tier(Tier::Quick)),
            "long" => Ok(Self::Tier(Tier::Long)),
            "nightly" => Ok(Self::Tier(Tier::Nightly)),
            "computes" => Ok(Self::Queue(Queue::Computing)),
            "alone" => Ok(Self::Queue(Queue::Alone)),
            "early" => Ok(Self::Early),
            _ => match synod_tools::debian::files().find(|file| file.tool == word) {
                Some(file) => Ok(Self::Tool(file.tool)),
                None => Err(format!(
                    "{place}: {word} is neither quick, long, nightly, computes, alone, early nor a tool of debian.txt"
                )),
            },
        }
    }
}
