//! Exhaustive models of co-signatures: `locking` for the current rule, and `legacy` for protocol 5.

#![cfg(all(test, feature = "check"))]

mod legacy;
mod locking;
