//! The short commands.

pub mod audit;
pub mod backup;
pub mod bench;
pub mod decrypt;
pub mod evm;
pub mod gateway;
pub mod governance;
pub mod identity;
pub mod init;
pub mod join;
pub mod key_holders;
pub mod ledger;
pub mod ledger_copy;
pub mod log;
pub mod network;
pub mod node;
pub mod payload;
pub mod proof;
pub mod receipt;
pub mod recover;
pub mod renew;
pub mod replay;
pub mod run_node;
pub mod service;
pub mod share;
mod share_backup;
pub mod verify;
