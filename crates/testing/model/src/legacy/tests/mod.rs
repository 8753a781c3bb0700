//! The checks.

mod mode_off;
mod protocol;
mod variants;
