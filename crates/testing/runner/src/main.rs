//! Chooses and runs the tests for `test.sh`, which has built them.
//!
//! `cargo test` runs one test program after another, and cannot tell which tests need an outside tool. cargo-nextest
//! could do both, but a user has only Rust, and nextest takes longer to compile than the quick tests take to run.

mod catalogue;
mod execution;
mod plan;
mod report;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::catalogue::Test;
use crate::execution::Environment;
use crate::plan::{Plan, Terms, Tier};

/// `test.sh --help` describes the options that are not hidden, and that script checks their combinations.
#[derive(Parser)]
#[command(name = "./test.sh", override_usage = "./test.sh [OPTIONS] [FILTER...]")]
struct Options {
    filters: Vec<String>,
    #[arg(long)]
    all: bool,
    #[arg(long)]
    without_quick: bool,
    #[arg(long)]
    nightly: bool,
    #[arg(long)]
    ignored: bool,
    #[arg(long)]
    list: bool,
    #[arg(long)]
    show_output: bool,
    /// The JSON messages of the `cargo test --no-run` that has built the tests.
    #[arg(long, hide = true)]
    build: PathBuf,
    /// The file that says which tests are long, and what they need.
    #[arg(long, hide = true)]
    plan: PathBuf,
    /// The file that gets the time of each test.
    #[arg(long, hide = true)]
    times: PathBuf,
}

impl Options {
    /// Whether these options run the tests of `tier`, as far as the filters match them.
    fn include(&self, tier: Tier) -> bool {
        match tier {
            _ if self.nightly => tier == Tier::Nightly,
            Tier::Quick => !self.without_quick,
            Tier::Long => self.all,
            Tier::Nightly => self.all && (self.ignored || !self.filters.is_empty()),
        }
    }

    /// The command that runs or lists the tests of `tier` that the filters match.
    fn command_for(&self, tier: Tier) -> String {
        let mut words = vec!["./test.sh"];
        words.push(if tier == Tier::Nightly { "--nightly" } else { "--all" });
        words.extend(self.list.then_some("--list"));
        words.extend(self.filters.iter().map(String::as_str));
        words.join(" ")
    }
}

fn main() -> ExitCode {
    match run(&Options::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether all chosen tests have passed.
fn run(options: &Options) -> Result<bool, String> {
    let tests = catalogue::read(&options.build)?;
    let plan = Plan::read(&options.plan)?;
    plan.check_against(&tests)?;
    let chosen = choose(options, &plan, tests)?;
    if options.list {
        report::print_list(&chosen);
        return Ok(true);
    }

    let environment = Environment::prepare(&chosen)?;
    let mut report = report::Report::new(chosen.len(), options.show_output);
    execution::run_all(&chosen, &environment, |outcome| report.add(outcome));
    report.finish(&environment.collect_skips()?, &options.times)
}

fn choose(options: &Options, plan: &Plan, tests: Vec<Test>) -> Result<Vec<(Test, Terms)>, String> {
    let matches_nothing = |text: &&String| !tests.iter().any(|test| test.id().contains(*text));
    if let Some(text) = options.filters.iter().find(matches_nothing) {
        return Err(format!("no test matches {text:?}\nhint: --list with --all or --nightly prints their names"));
    }

    let mut chosen = Vec::new();
    let mut left_out = BTreeMap::<Tier, usize>::new();
    for test in tests {
        let is_named = options.filters.is_empty() || options.filters.iter().any(|text| test.id().contains(text));
        if !is_named || test.is_ignored != options.ignored {
            continue;
        }
        let terms = plan.terms_of(&test);
        if options.include(terms.tier) {
            chosen.push((test, terms));
        } else if terms.tier != Tier::Quick {
            *left_out.entry(terms.tier).or_default() += 1;
        }
    }

    if chosen.is_empty() {
        let hint = match left_out.keys().next() {
            Some(tier) => format!("run {}", options.command_for(*tier)),
            None => "tests that are marked #[ignore] need --all --ignored".into(),
        };
        return Err(format!("the options leave out every test that matches\nhint: {hint}"));
    }
    for (tier, count) in left_out {
        eprintln!("{} runs {count} more", options.command_for(tier));
    }
    Ok(chosen)
}
