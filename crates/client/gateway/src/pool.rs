//! Queues transactions that arrive before their predecessors.
//!
//! Tools send transactions with ascending nonces in parallel, so they may arrive out of order. An Ethereum node would
//! keep an early transaction in its pool. Synod nodes have no pool and refuse it (`nonce too high`). The gateway
//! therefore queues the transaction and sends it as soon as its predecessor is accepted.
//!
//! A script that signs thousands of transactions may send a sender's first one half a minute after its last, so the
//! queue waits as long as transactions of any sender arrive. The predecessor may also take another way to the nodes, so
//! the gateway retries the queue of each sender now and then.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::value::RawValue;
use synod_client::Client;
use synod_types::TxId;
use synod_types::limits::{REQUEST_BODY_BYTES_MAX, REQUEST_CALLS_MAX};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::forward::{SERVER_ERROR, error_answer, with_request_id};
use crate::item::Item;
use crate::lock;
use crate::quota::{Permit, Quota};
use crate::retry::{Answers, NO_ROOM, SENDING, raw};

/// The queued transactions. Shared by cloning.
#[derive(Clone)]
pub(crate) struct Pool(Arc<Mutex<Queues>>);

struct Queues {
    /// The transactions of each sender, lowest nonce first. A task serves each entry.
    of_senders: HashMap<Sender, Vec<QueuedTransaction>>,
    /// When a tool last sent a transaction, early or not.
    last_arrival: Instant,
    bytes: Quota,
}

/// An account on an instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Sender {
    instance: String,
    address: Address,
}

/// A transaction whose nonce is too high.
struct QueuedTransaction {
    nonce: u64,
    request: Box<RawValue>,
    /// The latest error from the nodes.
    refusal: Box<RawValue>,
    since: Instant,
    to: oneshot::Sender<QueueOutcome>,
    _bytes: Permit,
}

/// The outcome of a queued transaction.
pub(crate) struct QueueOutcome {
    pub answer: Box<RawValue>,
    /// The ledger transaction.
    pub txid: Option<TxId>,
}

impl Pool {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Mutex::new(Queues {
            of_senders: HashMap::new(),
            last_arrival: Instant::now(),
            bytes: Quota::new(POOL_BYTES_MAX),
        })))
    }

    /// Records that a tool sent transactions.
    pub(crate) fn record_arrival(&self) {
        lock(&self.0).last_arrival = Instant::now();
    }

    /// Whether no transaction waits.
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).of_senders.is_empty()
    }

    /// Queues `request` if `refusal` reports a nonce gap and the queue has capacity. Returns a receiver for the
    /// response.
    pub(crate) fn hold(
        &self,
        client: &Client,
        user: Option<&str>,
        instance: &str,
        request: &RawValue,
        refusal: &RawValue,
    ) -> Option<oneshot::Receiver<QueueOutcome>> {
        let Gap { address, nonce, .. } = Gap::of(refusal).filter(|_| Item::read(request).is_one_of(&SENDING))?;
        let sender = Sender { instance: instance.to_owned(), address };
        let (to, settled) = oneshot::channel();
        let _bytes = lock(&self.0).bytes.take(user, request.get().len().max(POOL_BYTES_MAX / EARLY_MAX))?;
        {
            let queues = &lock(&self.0).of_senders;
            let own = queues.get(&sender).map_or(&[][..], Vec::as_slice);
            if own.len() >= EARLY_PER_SENDER_MAX || request.get().len() > EARLY_BYTES_MAX {
                return None;
            }
            if own.iter().any(|early| is_same_transaction(&early.request, request)) {
                let answer = raw(&error_answer(request.get().as_bytes(), SERVER_ERROR, ALREADY_KNOWN))?;
                // The receiver exists.
                let _ = to.send(QueueOutcome { answer, txid: None });
                return Some(settled);
            }
        }
        let (request, refusal) = (request.to_owned(), refusal.to_owned());
        self.queue(client, sender, QueuedTransaction { nonce, request, refusal, since: Instant::now(), to, _bytes });
        Some(settled)
    }

    fn queue(&self, client: &Client, sender: Sender, early: QueuedTransaction) {
        let queues = &mut lock(&self.0).of_senders;
        let is_new = !queues.contains_key(&sender);
        let queue = queues.entry(sender.clone()).or_default();
        queue.insert(queue.partition_point(|other| other.nonce <= early.nonce), early);
        if is_new {
            tokio::spawn(self.clone().serve(client.clone(), sender));
        }
    }

    /// Retries the first transaction of `sender` until its queue is empty. The others follow it.
    async fn serve(self, client: Client, sender: Sender) {
        while let Some(first) = self.take_first(&sender) {
            let (nonce, waited) = (first.nonce, first.since.elapsed());
            if self.send(&client, &sender.instance, vec![(sender.address, first)]).await {
                self.clone()
                    .send_successors(client.clone(), sender.instance.clone(), vec![(sender.address, nonce)])
                    .await;
                continue;
            }
            self.refuse_late(&sender);
            sleep((waited / 8).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }

    /// Sends the queued transactions that follow `accepted`: senders with the nonce of their latest transaction.
    /// If one of them remains early, the rest waits for the next retry.
    pub(crate) async fn send_successors(self, client: Client, instance: String, mut accepted: Vec<(Address, u64)>) {
        loop {
            let next = self.take_successors(&instance, &mut accepted);
            if next.is_empty() || !self.send(&client, &instance, next).await {
                return;
            }
        }
    }

    /// Sends queued transactions. Returns whether they need not be sent again.
    async fn send(&self, client: &Client, instance: &str, queued: Vec<(Address, QueuedTransaction)>) -> bool {
        let requests: Vec<&RawValue> = queued.iter().map(|(_, early)| &*early.request).collect();
        let mut answers = Answers::ask(client, instance, &requests).await;
        if let Ok(answers) = &mut answers {
            answers.find_executed(client, instance, &requests).await;
        }
        let mut is_settled = true;
        for (place, (address, early)) in queued.into_iter().enumerate() {
            let again = match &answers {
                Ok(answers) => early.settle(&answers.all[place], answers.txid),
                Err(refusal) => early.refuse(refusal),
            };
            if let Some(early) = again {
                is_settled = false;
                self.queue(client, Sender { instance: instance.to_owned(), address }, early);
            }
        }
        is_settled
    }

    /// Takes the first transaction of `sender`. `None` if the queue is empty; its task then ends.
    fn take_first(&self, sender: &Sender) -> Option<QueuedTransaction> {
        let queues = &mut lock(&self.0).of_senders;
        let queue = queues.get_mut(sender)?;
        if queue.is_empty() {
            queues.remove(sender);
            return None;
        }
        Some(queue.remove(0))
    }

    /// Takes the transactions that follow `accepted`, as many as fit into a request, and moves `accepted` to the last
    /// ones taken.
    fn take_successors(&self, instance: &str, accepted: &mut [(Address, u64)]) -> Vec<(Address, QueuedTransaction)> {
        let queues = &mut lock(&self.0).of_senders;
        let (mut taken, mut bytes) = (Vec::new(), 0);
        for (address, nonce) in accepted {
            let Some(queue) = queues.get_mut(&Sender { instance: instance.to_owned(), address: *address }) else {
                continue;
            };
            while let Some(early) = queue.first().filter(|early| early.nonce <= nonce.saturating_add(1)) {
                bytes += early.request.get().len() + 1;
                if bytes >= REQUEST_BODY_BYTES_MAX || taken.len() == REQUEST_CALLS_MAX {
                    return taken;
                }
                *nonce = early.nonce.max(*nonce);
                taken.push((*address, queue.remove(0)));
            }
        }
        taken
    }

    /// Refuses transactions that waited too long. If no tool sends transactions any more, that is all for whose response
    /// a tool waits.
    fn refuse_late(&self, sender: &Sender) {
        let Queues { of_senders: queues, last_arrival, .. } = &mut *lock(&self.0);
        let Some(queue) = queues.get_mut(sender) else { return };
        let is_quiet = last_arrival.elapsed() >= QUIET_MAX;
        let is_late =
            |early: &mut QueuedTransaction| early.since.elapsed() >= WAIT_MAX || (is_quiet && !early.to.is_closed());
        for early in queue.extract_if(.., is_late) {
            // The tool may have disconnected.
            let _ = early.to.send(QueueOutcome { answer: early.refusal, txid: None });
        }
    }
}

impl QueuedTransaction {
    /// Responds with the nodes' answer. Returns the transaction if it is still early.
    fn settle(self, answer: &RawValue, txid: Option<TxId>) -> Option<Self> {
        let answer = answer.to_owned();
        if Gap::of(&answer).is_some() || answer.get().contains(NO_ROOM) {
            return Some(Self { refusal: answer, ..self });
        }
        // The tool may have disconnected.
        let _ = self.to.send(QueueOutcome { answer, txid });
        None
    }

    /// Responds with an error that the nodes returned for the whole batch. Returns the transaction if the tool has its
    /// hash already and so cannot send it again.
    fn refuse(self, error: &[u8]) -> Option<Self> {
        if self.to.is_closed() {
            return Some(self);
        }
        let answer = with_request_id(error, &self.request).and_then(|answer| RawValue::from_string(answer).ok());
        let _ = self.to.send(QueueOutcome { answer: answer.unwrap_or(self.refusal), txid: None });
        None
    }
}

/// The distance between a transaction's nonce and the next expected one.
#[derive(Debug, PartialEq, Eq)]
struct Gap {
    address: Address,
    nonce: u64,
    next: u64,
}

impl Gap {
    /// Parses go-ethereum's error message: `nonce too high: address 0x…, tx: 7 state: 5`.
    fn of(answer: &RawValue) -> Option<Self> {
        #[derive(Deserialize)]
        struct Answer {
            error: Message,
        }
        #[derive(Deserialize)]
        struct Message {
            message: String,
        }
        if !answer.get().contains(TOO_HIGH) {
            return None;
        }
        let answer: Answer = serde_json::from_str(answer.get()).ok()?;
        let (address, numbers) =
            answer.error.message.strip_prefix(TOO_HIGH)?.strip_prefix(": address ")?.split_once(", tx: ")?;
        let (nonce, next) = numbers.split_once(" state: ")?;
        let (nonce, next) = (nonce.parse().ok()?, next.parse().ok()?);
        (nonce > next).then_some(Self { address: address.parse().ok()?, nonce, next })
    }
}

/// Whether two requests send the same transaction.
fn is_same_transaction(one: &RawValue, other: &RawValue) -> bool {
    let params = |request| match Item::read(request) {
        Item::Call { params, .. } => params.map(RawValue::get),
        Item::Refused => None,
    };
    params(one) == params(other)
}

/// The nodes' error for a nonce gap.
pub(crate) const TOO_HIGH: &str = "nonce too high";

/// go-ethereum's error for a transaction in its pool.
const ALREADY_KNOWN: &str = "already known";

/// The maximum number of queued transactions of a gateway, which serves one participant.
const EARLY_MAX: usize = 16_384;

/// The memory of all queued transactions, in bytes.
const POOL_BYTES_MAX: usize = 256 << 20;

/// The maximum number of queued transactions of one sender: enough for scripts that send everything at once.
const EARLY_PER_SENDER_MAX: usize = 1_024;

/// The longest request that waits, in bytes: twice what a transaction of Ethereum mainnet takes, 128 KiB, in hexadecimal digits.
const EARLY_BYTES_MAX: usize = 512 << 10;

/// How long tools wait for a response after the last transaction arrived. A busy script pauses for seconds while it
/// signs.
const QUIET_MAX: Duration = Duration::from_secs(10);

/// The maximum waiting time of a transaction, even if others arrive all the time.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The first pause between retries: the minimum time to execute a transaction. Pauses grow with the time waited.
const PAUSE_MIN: Duration = Duration::from_millis(4);

/// The maximum pause. Hundreds of senders may wait, and each retry costs the nodes some work.
const PAUSE_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_nonce_errors_count_as_early_transactions() {
        let gap = |message: &str| {
            let json = json!({"error": {"code": -32_003, "message": message}}).to_string();
            Gap::of(&RawValue::from_string(json).unwrap())
        };
        assert_eq!(
            gap("nonce too high: address 0xabababababababababababababababababababab, tx: 7 state: 5"),
            Some(Gap { address: Address::repeat_byte(0xab), nonce: 7, next: 5 })
        );
        for other in [
            "nonce too low: address 0xabababababababababababababababababababab, tx: 4 state: 5",
            "nonce too high: address 0xabababababababababababababababababababab, tx: 5 state: 7",
            "nonce too high",
            "nonce too high: address 0xabababababababababababababababababababab, tx: x state: 5",
            "execution reverted: nonce too high: address 0xabababababababababababababababababababab, tx: 7 state: 5",
        ] {
            assert_eq!(gap(other), None, "{other:?}");
        }
    }
}
