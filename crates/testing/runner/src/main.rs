//! Chooses and runs the tests for `test.sh`, which has built them.
//!
//! `cargo test` runs one test program after another, and cannot tell which tests need an outside tool. cargo-nextest
//! could do both, but a user has only Rust, and nextest takes longer to compile than the quick tests take to run.

mod catalogue;
mod execution;
mod plan;
mod report;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::catalogue::Test;
use crate::execution::Environment;
use crate::plan::{Plan, Terms};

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
        return Err(format!("no test matches {text:?}\nhint: ./test.sh --all --list prints their names"));
    }

    let mut chosen = Vec::new();
    let mut left_to_all = 0;
    for test in tests {
        let is_named = options.filters.is_empty() || options.filters.iter().any(|text| test.id().contains(text));
        if !is_named || test.is_ignored != options.ignored {
            continue;
        }
        let terms = plan.terms_of(&test);
        if !terms.is_quick() && !options.all {
            left_to_all += 1;
        } else if !(terms.is_quick() && options.without_quick) {
            chosen.push((test, terms));
        }
    }

    let list = if options.list { " --list" } else { "" };
    let with_all = format!("./test.sh --all{list} {}", options.filters.join(" "));
    match (chosen.len(), left_to_all) {
        (0, 0) => return Err(
            "the options leave out every test that matches\nhint: tests that are marked #[ignore] need --all --ignored"
                .into(),
        ),
        (0, _) => return Err(format!("only long tests or tests with outside tools match\nhint: run {with_all}")),
        (_, 0) => {}
        (_, _) => eprintln!("{} runs {left_to_all} more", with_all.trim_end()),
    }
    Ok(chosen)
}
