//! The state of an instance: the names of its `maps`, reads through `store`, and writes of accounts through `settle`.

pub(crate) mod account_topics;
pub(crate) mod alloc;
pub(crate) mod code_cache;
pub(crate) mod log_index;
pub(crate) mod maps;
pub(crate) mod predeploys;
pub(crate) mod retention;
pub(crate) mod settle;
pub(crate) mod state_root;
pub(crate) mod state_trie;
pub(crate) mod store;
