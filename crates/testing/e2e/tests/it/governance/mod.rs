//! Governance of a real network, with `synod` commands only.

mod actions;
mod certificates;
mod decided_once;
mod defaults;
mod founding;
mod identities;
mod ledger;
mod refusals;
mod renewal;
mod replays;
mod settings;
mod story;
mod watch;
mod world;
