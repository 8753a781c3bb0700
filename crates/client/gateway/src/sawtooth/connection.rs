//! A connection to the component port: a transaction processor, a subscriber of events, or both.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::Sawtooth;
use super::context::Context;
use super::events::{self, Subscription};
use super::ledger::{LedgerError, RETRY_PAUSE};
use super::messages::{
    Addresses, Entries, EventAdd, Message, OK, REFUSED, ReceiptAddData, Register, Registered, StateSet, Status,
    Subscribe, Written, kind,
};
use super::processors::Job;
use super::zmtp::{FRAME_BYTES_MAX, IDLE_FRAME_BYTES_MAX, Socket, invalid};
use crate::access_log::{AccessLog, Asked, Origin, Reason, Visit};
use crate::listener::Place;

/// How long a Sawtooth processor may take for a transaction, without the time that it waits for the nodes. All other batches of the
/// gateway wait meanwhile.
const PROCESS_TIME_MAX: Duration = Duration::from_secs(10);

struct Connection<'p, S> {
    place: &'p Place,
    access_log: Option<&'p AccessLog>,
    /// Whether it has registered or subscribed. It then keeps its place, because processors and subscribers are often silent for long.
    is_active: bool,
    socket: Socket<S>,
    sawtooth: Arc<Sawtooth>,
    /// The sender in this connection's registrations.
    jobs: mpsc::Sender<Job>,
    job: Option<Job>,
    /// When the job must be done.
    deadline: Instant,
    subscription: Option<Subscription>,
}

pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    place: Place,
    sawtooth: Arc<Sawtooth>,
    access_log: Option<Arc<AccessLog>>,
) {
    let (jobs, incoming) = mpsc::channel(1);
    let served = async {
        let (socket, sawtooth, jobs) = (Socket::accept(stream).await?, Arc::clone(&sawtooth), jobs.clone());
        Connection {
            place: &place,
            access_log: access_log.as_deref(),
            is_active: false,
            socket,
            sawtooth,
            jobs,
            job: None,
            deadline: Instant::now(),
            subscription: None,
        }
        .run(incoming)
        .await
    };
    let served: io::Result<()> = tokio::select! {
        biased;
        // ZeroMQ connects again by itself.
        () = place.evicted() => Ok(()),
        served = served => served,
    };
    sawtooth.processors.remove(&jobs);
    match served {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::TimedOut | ErrorKind::Other) => {
            eprintln!("warning: closing the connection of the processor or subscriber at {}: {error}", place.client);
        }
        _ => {}
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    async fn run(mut self, mut jobs: mpsc::Receiver<Job>) -> io::Result<()> {
        loop {
            let (is_idle, poll_at) = (self.job.is_none(), self.subscription.as_ref().map(Subscription::poll_at));
            let bytes_max = if is_idle { IDLE_FRAME_BYTES_MAX } else { FRAME_BYTES_MAX };
            tokio::select! {
                frame = self.socket.receive(bytes_max) => self.on_message(decode(frame?)?).await?,
                Some(job) = jobs.recv(), if is_idle => {
                    self.send(kind::PROCESS, job.request.context_id.clone(), job.request.encode_to_vec()).await?;
                    (self.job, self.deadline) = (Some(job), Instant::now() + PROCESS_TIME_MAX);
                }
                () = sleep_until(self.deadline), if !is_idle => {
                    return Err(io::Error::new(ErrorKind::TimedOut, "it has not finished a transaction in time"));
                }
                Some(()) = async { sleep_until(poll_at?).await; Some(()) } => self.send_events().await?,
            }
        }
    }

    async fn on_message(&mut self, Message { kind, correlation_id, content }: Message) -> io::Result<()> {
        self.admit(kind).await?;
        let ledger = &self.sawtooth.ledger;
        let response = match kind {
            kind::REGISTER => self.register(decode(content)?).encode_to_vec(),
            kind::UNREGISTER => {
                self.sawtooth.processors.remove(&self.jobs);
                Status { status: OK, ..Status::default() }.encode_to_vec()
            }
            kind::PROCESSED => {
                if let Some(Job { context, done, .. }) =
                    self.job.take_if(|job| job.request.context_id == correlation_id)
                {
                    let _ = done.send((context, decode(content)?));
                }
                return Ok(());
            }
            kind::STATE_GET => self.get(decode(content)?).await.encode_to_vec(),
            kind::STATE_SET => {
                let StateSet { context_id, entries } = decode(content)?;
                let values = entries.into_iter().map(|entry| (entry.address, Some(entry.data)));
                self.write(&context_id, |context| context.write(values))
            }
            kind::STATE_DELETE => {
                let Addresses { context_id, addresses } = decode(content)?;
                self.write(&context_id, |context| context.write(addresses.into_iter().map(|address| (address, None))))
            }
            kind::RECEIPT_ADD_DATA => {
                let ReceiptAddData { context_id, data } = decode(content)?;
                self.write(&context_id, |context| context.add_receipt_data(&data).map(|()| Vec::new()))
            }
            kind::EVENT_ADD => {
                let EventAdd { context_id, event } = decode(content)?;
                self.write(&context_id, |context| context.add_event(event?).map(|()| Vec::new()))
            }
            kind::SUBSCRIBE => self.subscribe(decode(content)?).await?.encode_to_vec(),
            kind::UNSUBSCRIBE => {
                self.subscription = None;
                Status { status: OK, ..Status::default() }.encode_to_vec()
            }
            kind::EVENTS_GET => events::get(ledger, decode(content)?).await.encode_to_vec(),
            kind::PING => Vec::new(),
            _ => return Err(invalid(format!("messages of type {kind} are not supported; use the REST API"))),
        };
        self.send(kind + 1, correlation_id, response).await
    }

    /// Updates the connection's place, and writes the access log. The messages of a registered processor about its job get no line.
    async fn admit(&mut self, kind: u32) -> io::Result<()> {
        let (method, stays) = match kind {
            kind::REGISTER => ("sawtooth_register", true),
            kind::SUBSCRIBE => ("sawtooth_subscribe", true),
            kind::EVENTS_GET => ("sawtooth_events", false),
            _ => return Ok(()),
        };
        if !self.is_active && stays {
            self.is_active = self.place.set_active().await.is_ok();
        } else if !self.is_active {
            self.place.set_idle(None);
        }
        let refusal = (stays && !self.is_active).then_some(Reason::Limit);
        let origin = Origin { client: self.place.client, forwarded_for: None, front: "sawtooth_component" };
        Visit::new(self.access_log, origin).write(Asked::method(method), refusal).await.map_err(io::Error::other)?;
        match refusal {
            Some(_) => Err(io::Error::other("there are too many processors and subscribers")),
            None => Ok(()),
        }
    }

    fn register(&self, request: Register) -> Registered {
        let (protocol_version, family) =
            (request.protocol_version, format!("{:.64} {:.16}", request.family, request.version));
        let is_accepted = self.sawtooth.processors.add(request, &self.jobs);
        eprintln!("{} a processor for {family:?}", if is_accepted { "registered" } else { "warning: refused" });
        Registered { status: if is_accepted { OK } else { REFUSED }, protocol_version }
    }

    async fn get(&mut self, Addresses { context_id, addresses }: Addresses) -> Entries {
        let asked_at = Instant::now();
        let entries = async { self.context(&context_id)?.get(addresses).await }.await;
        self.deadline += asked_at.elapsed();
        Entries { status: if entries.is_some() { OK } else { REFUSED }, entries: entries.unwrap_or_default() }
    }

    fn write(&mut self, context_id: &str, write: impl FnOnce(&mut Context) -> Option<Vec<String>>) -> Vec<u8> {
        let addresses = self.context(context_id).and_then(write);
        Written { status: if addresses.is_some() { OK } else { REFUSED }, addresses: addresses.unwrap_or_default() }
            .encode_to_vec()
    }

    fn context(&mut self, id: &str) -> Option<&mut Context> {
        self.job.as_mut().map(|job| &mut job.context).filter(|context| context.id() == id)
    }

    /// Waits for the nodes: ZeroMQ would hide a closed connection from the subscriber.
    async fn subscribe(&mut self, request: Subscribe) -> io::Result<Status> {
        loop {
            match Subscription::new(&self.sawtooth.ledger, request.clone()).await {
                Ok((status, subscription)) => {
                    self.subscription = subscription;
                    return Ok(status);
                }
                Err(LedgerError::Unavailable(_)) => sleep(RETRY_PAUSE).await,
                Err(refused) => return Err(io::Error::other(refused)),
            }
        }
    }

    async fn send_events(&mut self) -> io::Result<()> {
        let Some(subscription) = &mut self.subscription else { return Ok(()) };
        for (number, events) in subscription.poll(&self.sawtooth.ledger).await.map_err(io::Error::other)? {
            self.send(kind::EVENTS, format!("block-{number}"), events.encode_to_vec()).await?;
        }
        Ok(())
    }

    async fn send(&mut self, kind: u32, correlation_id: String, content: Vec<u8>) -> io::Result<()> {
        self.socket.send(&Message { kind, correlation_id, content: content.into() }.encode_to_vec()).await
    }
}

fn decode<M: prost::Message + Default>(bytes: bytes::Bytes) -> io::Result<M> {
    M::decode(bytes).map_err(|_| invalid("a message is malformed"))
}
