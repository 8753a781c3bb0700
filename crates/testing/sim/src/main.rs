//! `cargo run --release -p synod-sim -- --seed N [--log]` replays a seed; `--count N` runs many.

use std::io::Write;
use std::process::ExitCode;

use synod_sim::lifetimes::{Coverage, Lifetime, Operation, coverage_table};
use synod_sim::{
    Failure, Probes, Report, simulate, simulate_absences, simulate_cosigned, simulate_hybrid, simulate_liar,
    simulate_members, simulate_product, simulate_quorums, simulate_relays, simulate_tampering, simulate_upgrade,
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
    switches_keys: bool,
    shrinks: bool,
}

/// Runs a seed, and prints its events if asked to.
type Simulate = fn(u64, bool) -> Result<Report, Failure>;

const USAGE: &str = "\
usage: synod-sim [--seed N] [--count N] [--log] [--liars | --cosigned | --tampering | --members | --quorums | --relays | --upgrade | --product | --hybrid | --absences]
       synod-sim [--seed N] [--count N] [--log] --lifetimes [--operations NAME[:PICK],...] [--no-shrink] [--vault] [--switch]

--seed N      the first seed; 0 by default
--count N     the number of seeds; 1 by default
--log         print each event
--operations  carry out these in place of the drawn ones. PICK selects a node or an organisation; 0 is the oldest.
              An impossible one is skipped, and after 39, only the last two follow. The final table counts those that ran
--no-shrink   do not search for the fewest operations that cause a failure
--vault       let the network hold bitcoin, and pay all of it out in the end
--switch      let members switch to hybrid keys at a random moment, and attack all that hosts have seen";

/// How many failures end a run: the first few are enough.
const FAILURES_MAX: u64 = 10;

fn main() -> ExitCode {
    let arguments = || std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    if arguments().any(|argument| argument == "--help" || argument == "-h") {
        say!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let options = match parse(arguments()) {
        Ok(options) => options,
        Err(cause) => {
            eprintln!("error: {cause}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let mut coverage = Coverage::new();
    let mut total = Probes::default();
    let (mut slowest, mut played, mut failures) = (0, 0, 0);
    for seed in options.seed..options.seed + options.count {
        played += 1;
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
    // Among many seeds, a counter at zero shows a gap. One seed leaves most of them there.
    let shown = total.named().filter(|(_, count)| *count > 0 || played > 1);
    shown.for_each(|(name, count)| say!("{count:>12}  {name}"));
    if options.run.is_none() {
        say!("{}", coverage_table(&coverage, options.has_vault));
    }
    say!("{played} seeds, {failures} failures; slowest recovery {slowest} us");
    if failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs a lifetime. After a failure, prints it with the fewest operations that cause it.
fn live(seed: u64, options: &Options, total: &mut Coverage) -> Result<Report, Failure> {
    let lifetime = lifetime(seed, options);
    let (report, coverage) = lifetime.run(options.log).inspect_err(|failure| {
        say!("{failure}");
        if let Some(operations) = &options.operations {
            say!("  with: {}", as_option(operations));
        } else if options.shrinks && !options.log {
            say!("  these suffice: {}", as_option(&lifetime.shrunk(failure).operations));
        }
    })?;
    coverage.into_iter().for_each(|(pair, count)| *total.entry(pair).or_default() += count);
    Ok(report)
}

fn as_option(operations: &[Operation]) -> String {
    let names: Vec<_> = operations.iter().map(Operation::to_string).collect();
    format!("--operations '{}'", names.join(","))
}

fn lifetime(seed: u64, options: &Options) -> Lifetime {
    let drawn = if options.has_vault { Lifetime::draw_with_vault(seed) } else { Lifetime::draw(seed) };
    let operations = options.operations.clone().unwrap_or(drawn.operations);
    Lifetime { operations, switches_keys: options.switches_keys, ..drawn }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options {
        seed: 0,
        count: 1,
        log: false,
        run: Some(simulate),
        operations: None,
        has_vault: false,
        switches_keys: false,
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
            "--hybrid" => kinds.push(Some(simulate_hybrid)),
            "--absences" => kinds.push(Some(simulate_absences)),
            "--lifetimes" => kinds.push(None),
            "--operations" => {
                options.operations = Some(value()?.split_terminator(',').map(str::parse).collect::<Result<_, _>>()?);
            }
            "--vault" => options.has_vault = true,
            "--switch" => options.switches_keys = true,
            "--no-shrink" => options.shrinks = false,
            _ => return Err(format!("there is no option {argument}")),
        }
    }
    match kinds[..] {
        [] => {}
        [kind] => options.run = kind,
        _ => return Err("choose one kind of seed".into()),
    }
    check(&options)?;
    Ok(options)
}

/// Refuses options with which a run would pass although it has not done what was asked.
fn check(options: &Options) -> Result<(), String> {
    if options.count == 0 || options.seed.checked_add(options.count).is_none() {
        return Err(format!("--count must be at least 1, and its sum with --seed at most {}", u64::MAX));
    }
    if options.operations.is_some() && options.run.is_some() {
        return Err("--operations needs --lifetimes".into());
    }
    if options.has_vault && options.run.is_some() {
        return Err("--vault needs --lifetimes".into());
    }
    if options.switches_keys && options.run.is_some() {
        return Err("--switch needs --lifetimes".into());
    }
    match options.operations.iter().flatten().find(|operation| operation.kind.needs_vault()) {
        Some(operation) if !options.has_vault => Err(format!("the operation {operation} needs --vault")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_would_skip_work_are_refused() {
        let refusal = |line: &str| parse(line.split(' ').map(String::from)).err().unwrap_or_default();
        assert!(refusal("--count 0").starts_with("--count must be"));
        assert!(refusal("--seed 18446744073709551615").starts_with("--count must be"));
        assert!(refusal("--lifetimes --operations backup,deposit").ends_with("needs --vault"));
        assert_eq!(refusal("--lifetimes --operations remove-two-nodes"), "");
        assert_eq!(refusal("--lifetimes --vault --operations backup,deposit"), "");
    }
}
