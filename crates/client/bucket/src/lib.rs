//! The process that talks to object storage: Amazon S3 and compatible servers, Google Cloud Storage, and Azure Blob Storage.
//!
//! A node or a command starts it through [`synod_daemon::bucket`], which also describes the protocol. It holds the credentials of one
//! bucket and no key of a network. Apache Arrow's `object_store` signs its requests and parses the responses.
//!
//! | file | content |
//! |---|---|
//! | `server` | the pipes, and a thread for each call |
//! | `store` | the four calls, with their deadlines |
//! | `transport` | HTTP for `object_store`, on the client that all commands use |
//! | `refusal`, `diagnosis` | what a server has refused, and what the user can do about it |
//! | `confinement` | what the kernel still lets this process do |

#[cfg(target_os = "linux")]
mod confinement;
mod diagnosis;
mod refusal;
mod server;
mod store;
mod transport;

use std::process::ExitCode;

/// Serves a bucket until standard input ends, if a node or a command has started this process for that.
///
/// A program that calls [`synod_daemon::bucket::connect`] must call this at its start, before it has a second thread.
pub fn run_if_bucket_process() -> Option<ExitCode> {
    let url = synod_daemon::bucket::url_to_serve()?;
    // The parent discards standard error, and reports that this process has ended.
    Some(match server::run(&url.to_string_lossy()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    })
}
