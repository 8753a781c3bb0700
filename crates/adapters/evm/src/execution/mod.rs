//! One run of the EVM: revm, with Synod's instructions, limits and checks of call frames. A run writes nothing to the state.
//!
//! `evm` starts a run, and `marks` holds what the run counts and notes. Before each call frame, revm asks `precompiles`, which
//! first lets `frames` apply the access rules.
//!
//! `evm`, `precompiles` and `public_calls` use each other, because the EVM is recursive there: a call from a privacy group to a
//! public contract starts a second run, on the public state.

mod balances;
mod buffers;
pub(crate) mod console_calls;
pub(crate) mod constant_gas;
mod deployers;
pub(crate) mod evm;
pub(crate) mod frames;
pub(crate) mod guarded;
pub(crate) mod marks;
mod own_frames;
mod paymasters;
pub(crate) mod precompiles;
pub(crate) mod protocol;
pub(crate) mod public_calls;
pub(crate) mod registry;
mod views;
