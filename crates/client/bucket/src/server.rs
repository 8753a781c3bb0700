//! The child's end of the [protocol](synod_daemon::bucket::protocol).
//!
//! Each call has its own thread, and one more drives the sockets. So a call that hashes a large object delays no other. The parent's
//! callers block, which limits the number of calls.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use bytes::Bytes;
use synod_daemon::bucket::protocol::{Frame, one_line};
use synod_daemon::bucket::{BucketUrl, Confinement, Variables};
use synod_types::{Decode, Encode};
use tokio::runtime;

use crate::diagnosis::{Fault, diagnose};
use crate::store::Store;

/// Confines this process, and serves `url` until standard input ends.
pub(crate) fn run(url: &str) -> io::Result<()> {
    synod_tee::protect_memory()?;
    let url = BucketUrl::parse(url).map_err(|failure| io::Error::other(failure.message()))?;
    let variables = Variables::of_process(url.provider);
    // `Stdout` would search binary data for line breaks.
    let mut output = BufWriter::new(File::from(io::stdout().as_fd().try_clone_to_owned()?));
    let mut input = io::stdin().lock();

    // These steps need files and system calls that the confinement forbids. None of them uses the network, or starts a thread.
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    synod_client::https::load_roots();
    let store = Store::open(&url, &variables);
    confine(&variables, &mut input, &mut output)?;

    let server = Arc::new(Server { url, variables, store, runtime: runtime.handle().clone(), output: output.into() });
    thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    read_requests(&mut input, &server)
}

/// Enters the confinement that the parent asks for, and reports the mechanisms that the kernel has accepted.
fn confine(variables: &Variables, input: &mut impl Read, output: &mut impl Write) -> io::Result<()> {
    // One byte for each mechanism.
    let mut wanted = [0; 2];
    input.read_exact(&mut wanted)?;
    let wanted = Confinement::from_bytes(&wanted).map_err(io::Error::other)?;
    let entered = cfg_select! {
        target_os = "linux" => crate::confinement::enter(wanted, &variables.token_files())?,
        _ => {{
            let _ = (wanted, variables);
            Confinement::default()
        }}
    };
    output.write_all(&entered.to_bytes())?;
    output.flush()
}

fn read_requests(input: &mut impl Read, server: &Arc<Server>) -> io::Result<()> {
    let mut uploads: HashMap<u64, Vec<u8>> = HashMap::new();
    loop {
        match Frame::read(input) {
            Ok((call, Frame::Data(part))) => uploads.entry(call).or_default().extend_from_slice(&part),
            Ok((call, request)) => {
                let data = Bytes::from(uploads.remove(&call).unwrap_or_default());
                let server = Arc::clone(server);
                thread::Builder::new().spawn(move || server.answer(call, request, data))?;
            }
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(()),
            Err(error) => return Err(error),
        }
    }
}

struct Server {
    url: BucketUrl,
    variables: Variables,
    /// If the variables are not usable, each call fails with the reason.
    store: Result<Store, Fault>,
    runtime: runtime::Handle,
    output: Mutex<BufWriter<File>>,
}

impl Server {
    fn answer(&self, call: u64, request: Frame, data: Bytes) {
        let last = match &self.store {
            Ok(store) => {
                let send = |frame| self.send(call, &frame);
                // `object_store` panics on some input, such as a token that does not fit into a header.
                let work = AssertUnwindSafe(|| self.runtime.block_on(store.serve(request, data, send)));
                match panic::catch_unwind(work).unwrap_or(Err(Fault::Panic)) {
                    Ok(()) => Frame::Done,
                    Err(fault) => self.failure(&fault),
                }
            }
            Err(fault) => self.failure(fault),
        };
        self.send(call, &last);
    }

    fn failure(&self, fault: &Fault) -> Frame {
        let (kind, reason) = diagnose(fault, &self.url);
        // In this order, because a shortened secret would no longer be found.
        Frame::Failed(kind, one_line(&self.variables.redact(&reason)))
    }

    fn send(&self, call: u64, frame: &Frame) {
        let mut output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        // If the parent is gone, the main thread finds its input closed, and ends the process.
        let _ = frame.write(call, &mut *output);
        if !matches!(frame, Frame::Entry(..)) {
            let _ = output.flush();
        }
    }
}
