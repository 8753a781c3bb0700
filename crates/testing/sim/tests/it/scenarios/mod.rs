//! Single faults at chosen moments. `SYNOD_SIM_LOG=1` prints the events.

mod accountability;
mod catching_up;
mod clocks;
mod cosigning;
mod detours;
mod disks;
mod health;
mod hostile;
mod kills;
mod leaders;
mod membership;
mod partitioned;
mod relays;
mod requests;
mod roll_backs;
mod rotation;
mod stalled_disks;
mod wide_area;

/// Two clients with rights. Client 0 is an unknown actor.
const ONE: usize = 1;
const OTHER: usize = 2;
