//! HTTP/1.1 and HTTP/2 sessions.

pub mod answers;
pub mod error;
pub mod events;
pub mod h1;
pub mod h2;
pub mod head;
pub mod once;
pub mod response;
pub mod slow;
