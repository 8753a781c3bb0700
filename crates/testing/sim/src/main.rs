//! `cargo run -p synod-sim -- --seed N [--log]` replays a seed; `--count N` runs many.

use std::io::Write;
use std::process::ExitCode;

use synod_sim::lifetimes::{Coverage, Lifetime, Operation, coverage_table};
use synod_sim::{
    Failure, Probes, Report, simulate, simulate_cosigned, simulate_liar, simulate_members, simulate_product,
    simulate_quorums, simulate_relays, simulate_tampering, simulate_upgrade,
};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Prints a line. Ignores a closed pipe.
macro_rules! say {
    ($($text:tt)*) => {{
        let _ = writeln!(std::io::stdout(), $($text)*);
    }};
}

/// The command line options.
struct Options {
    seed: u64,
    count: u64,
    log: bool,
    /// `None` for lifetimes.
    run: Option<Simulate>,
    /// Those of each lifetime, in place of the drawn ones.
    operations: Option<Vec<Operation>>,
    has_vault: bool,
    shrinks: bool,
}

/// Runs a seed, and prints its events if asked to.
type Simulate = fn(u64, bool) -> Result<Report, Failure>;

const USAGE: &str = "\
usage: synod-sim [--seed N] [--count N] [--log] [--liars | --cosigned | --tampering | --members | --quorums | --relays | --upgrade | --product]
       synod-sim [--seed N] [--count N] [--log] --lifetimes [--operations NAME[:PICK],...] [--no-shrink] [--vault]

--seed N      the first seed; 0 by default
--count N     the number of seeds; 1 by default
--log         print each event
--operations  carry out up to 40 operations in place of the drawn ones. PICK selects a node or an organisation; 0 is the oldest
--no-shrink   do not search for the fewest operations that cause a failure
--vault       let the network hold bitcoin, and pay all of it out in the end";

/// How many failures end a run: the first few are enough.
const FAILURES_MAX: u64 = 10;

fn main() -> ExitCode {
    if std::env::args().any(|argument| argument == "--help" || argument == "-h") {
        say!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let options = match parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(cause) => {
            eprintln!("error: {cause}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let seeds = options.seed..options.seed.saturating_add(options.count);
    let mut coverage = Coverage::new();
    let mut total = Probes::default();
    let (mut slowest, mut failures) = (0, 0);
    for seed in seeds {
        let result = match options.run {
            Some(run) => run(seed, options.log).inspect_err(|failure| say!("{failure}")),
            None => live(seed, &options, &mut coverage),
        };
        match result {
            Ok(report) => {
                total.add(&report.probes);
                slowest = slowest.max(report.recovery);
                if options.count == 1 {
                    say!("seed {seed}: every claim holds; event log {:016x}", report.trace);
                }
            }
            Err(_) => {
                failures += 1;
                if failures == FAILURES_MAX {
                    break;
                }
            }
        }
    }
    say!("{} seeds, {failures} failures; slowest recovery {slowest} us", options.count);
    total.named().for_each(|(name, count)| say!("{count:>12}  {name}"));
    if options.run.is_none() {
        say!("{}", coverage_table(&coverage, options.has_vault));
    }
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs a lifetime. After a failure, prints it with the fewest operations that cause it.
fn live(seed: u64, options: &Options, total: &mut Coverage) -> Result<Report, Failure> {
    let lifetime = lifetime(seed, options);
    let (report, coverage) = lifetime.run(options.log).inspect_err(|failure| {
        say!("{failure}");
        if options.shrinks && options.operations.is_none() && !options.log {
            let operations: Vec<_> = lifetime.shrunk(failure).operations.iter().map(Operation::to_string).collect();
            say!("  these suffice: --operations '{}'", operations.join(","));
        }
    })?;
    coverage.into_iter().for_each(|(pair, count)| *total.entry(pair).or_default() += count);
    Ok(report)
}

fn lifetime(seed: u64, options: &Options) -> Lifetime {
    match options.operations.clone() {
        Some(operations) => Lifetime { seed, has_vault: options.has_vault, operations },
        None if options.has_vault => Lifetime::draw_with_vault(seed),
        None => Lifetime::draw(seed),
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        seed: 0,
        count: 1,
        log: false,
        run: Some(simulate),
        operations: None,
        has_vault: false,
        shrinks: true,
    };
    let mut kinds: Vec<Option<Simulate>> = Vec::new();
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
        let number = |text: String| text.parse::<u64>().map_err(|cause| format!("{argument} {text}: {cause}"));
        match argument.as_str() {
            "--seed" => options.seed = number(value()?)?,
            "--count" => options.count = number(value()?)?,
            "--log" => options.log = true,
            "--liars" => kinds.push(Some(simulate_liar)),
            "--cosigned" => kinds.push(Some(simulate_cosigned)),
            "--tampering" => kinds.push(Some(simulate_tampering)),
            "--members" => kinds.push(Some(simulate_members)),
            "--quorums" => kinds.push(Some(simulate_quorums)),
            "--relays" => kinds.push(Some(simulate_relays)),
            "--upgrade" => kinds.push(Some(simulate_upgrade)),
            "--product" => kinds.push(Some(simulate_product)),
            "--lifetimes" => kinds.push(None),
            "--operations" => {
                options.operations = Some(value()?.split_terminator(',').map(str::parse).collect::<Result<_, _>>()?);
            }
            "--vault" => options.has_vault = true,
            "--no-shrink" => options.shrinks = false,
            _ => return Err(format!("there is no option {argument}")),
        }
    }
    match kinds[..] {
        [] => {}
        [kind] => options.run = kind,
        _ => return Err("choose one kind of seed".into()),
    }
    if options.operations.is_some() && options.run.is_some() {
        return Err("--operations needs --lifetimes".into());
    }
    if options.has_vault && options.run.is_some() {
        return Err("--vault needs --lifetimes".into());
    }
    Ok(options)
}
