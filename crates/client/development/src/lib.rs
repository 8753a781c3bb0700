//! The development chain: Synod's Ethereum adapter in one process, with the methods that test suites expect of Hardhat and anvil.
//!
//! `synod sandbox --dev` serves it. It has no nodes and no files. The state is immutable, so a snapshot is a
//! copy of it, and the adapter takes the time as an argument. The adapter also decides who may read: this crate only adds
//! logins for the accounts that a test controls.
//!
//! | layer | modules |
//! |---|---|
//! | HTTP and WebSocket | `server`, `websocket`, `messages`, `subscriptions`, `shared` |
//! | the methods | `chain` |
//! | its parts | `ledger`, `logins`, `clock`, `accounts`, `endpoint` |
//! | formats | `transaction`, `typed_data`, `console`, `rpc` |
//! | shared with the sandbox's front for anvil | [`hardhat`] |

mod accounts;
mod chain;
mod clock;
mod console;
mod endpoint;
pub mod hardhat;
mod ledger;
mod logins;
mod messages;
mod rpc;
mod server;
mod shared;
mod subscriptions;
mod transaction;
mod typed_data;
mod websocket;

pub use chain::Options;
pub use endpoint::Organisation;
pub use server::{AccessCheck, RunningChain, serve};
