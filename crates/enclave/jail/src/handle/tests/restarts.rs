use std::sync::mpsc::channel;

use synod_node::CommitPoint;
use tokio::runtime::Builder;

use crate::{Launcher, Loader, WorkerHandle};

/// Nothing commits here. The listener, which wakes the companions, must still run once for each worker, and only when queries reach it.
#[test]
fn each_new_worker_wakes_the_listener() {
    let runtime = Builder::new_current_thread().build().unwrap();
    let manager = synod_transport::TaskThread::start_with_io("manager", 1).unwrap();
    let launcher = Launcher::Threads(vec![synod_log::kit()]);
    let handle = WorkerHandle::new(vec!["log".into()], |_, _| ());
    handle.begin_after(CommitPoint::default());
    let (wake, wakes) = channel();
    let observed = handle.clone();
    handle.on_published(move |_| {
        let takes_queries = observed.0.link.lock().is_open();
        wake.send(takes_queries).unwrap();
    });

    for _ in 0..2 {
        let loader = Loader::start(&launcher, handle.founding_adapters(), None).unwrap();
        let worker = handle.attach(loader, runtime.handle(), |_, _| Ok(())).unwrap();
        assert_eq!(Vec::from_iter(wakes.try_iter()), [true]);
        // A worker ends when the pipe with its commands closes.
        handle.0.commands.lock().outlet.close();
        assert!(worker.supervise(manager.runtime()).is_some());
    }
}
