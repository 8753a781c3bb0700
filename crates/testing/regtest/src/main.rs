//! Runs seeds of the custody of bitcoin. A failure prints its seed.

use std::process::ExitCode;

use clap::Parser;
use synod_regtest::{Counts, simulate};

/// Simulates the custody of bitcoin under crashes, old disks, reorganisations and liars.
#[derive(Parser)]
struct Options {
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// The number of seeds.
    #[arg(long, default_value_t = 100)]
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
