//! One real voter among four. The tests sign for the others, so these can do anything.

#![expect(clippy::unwrap_used, reason = "a test stops at what it does not expect")]

mod locks;
mod reads;
mod views;
mod voter;
