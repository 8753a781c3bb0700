//! Runs seeds of the custody of bitcoin. A failure prints its seed.

use std::process::ExitCode;

use clap::{Parser, value_parser};
use synod_regtest::{Counts, simulate};

/// The sum of two numbers below this cannot overflow.
const HALF: u64 = 1 << 63;

/// Simulates the custody of bitcoin under crashes, old disks, reorganisations and liars.
#[derive(Parser)]
struct Options {
    /// The first seed.
    #[arg(long, default_value_t = 0, value_parser = value_parser!(u64).range(..HALF))]
    seed: u64,
    /// The number of seeds.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..HALF))]
    count: u64,
}

fn main() -> ExitCode {
    let (Options { seed, count }, mut total, mut failures) = (Options::parse(), Counts::new(), 0);
    for seed in seed..seed + count {
        match std::panic::catch_unwind(|| simulate(seed)) {
            Ok(counts) => counts.into_iter().for_each(|(name, count)| *total.entry(name).or_default() += count),
            Err(_) => {
                println!("seed {seed} has failed");
                failures += 1;
            }
        }
    }
    total.iter().for_each(|(name, count)| println!("{count:9} {name}"));
    println!("{count} seeds, {failures} failures");
    ExitCode::from(u8::from(failures > 0))
}
