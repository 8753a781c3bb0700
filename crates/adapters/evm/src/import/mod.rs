//! Imports of other chains: `requests` converts bodies to calls, `historic` and `steps` execute them, and `continuation` verifies
//! that a live instance can follow. Until one does, `reopening` lets an import grow.

pub(crate) mod continuation;
pub(crate) mod historic;
pub(crate) mod reopening;
pub(crate) mod requests;
pub(crate) mod steps;
