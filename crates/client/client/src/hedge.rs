//! Hedged requests: sends a request to a second node when the first one stays silent.
//!
//! A node that hangs may still accept connections without ever responding. A request that waits longer than usual
//! therefore also goes to the next node, and the first response wins (Dean and Barroso, "The tail at scale", 2013).
//! Writes keep their id at every node, so they are executed once.

use std::collections::BTreeSet;

use synod_types::NodeId;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::client::{Delivery, is_unavailable};
use crate::{Client, LinkError, Request, Response};

/// The error of one node.
#[derive(Debug)]
pub(crate) struct Failed {
    /// The node's index.
    pub place: usize,
    /// The node.
    pub node: NodeId,
    /// The error.
    pub error: LinkError,
}

impl Client {
    /// Sends a request to the preferred node, and to one more node whenever the last one stays silent. The node that
    /// responds first becomes the preferred one. If there are `own` nodes, no others are asked.
    ///
    /// # Errors
    /// If the preferred node fails at once, or stays silent while all others fail.
    pub(crate) async fn send_hedged(
        &self,
        request: &Request,
        delivery: &Delivery,
        own: Option<&BTreeSet<NodeId>>,
        give_up_at: Instant,
    ) -> Result<Response, Failed> {
        let (nodes, mut first) = self.known();
        let is_allowed = |place: &usize| own.is_none_or(|own| own.contains(&nodes.at(*place).entry.id));
        if !is_allowed(&first) {
            let node = nodes.at(first).entry.id;
            // The network file may have changed just now.
            let unlisted = Failed { place: first, node, error: LinkError::NotKnown { node } };
            first = nodes.after(first).into_iter().find(is_allowed).ok_or(unlisted)?;
            self.prefer(first);
        }
        let ask = |place| {
            let (client, node, request) = (self.clone(), nodes.at(place).clone(), request.clone());
            let delivery = delivery.clone();
            async move {
                let answer = client.ask(&node, request, &delivery, give_up_at).await;
                // Also for a refusal: after a recovery, the mark may be a lost transaction. The node's last one has a later view, and replaces it.
                let error = match answer.inspect(|response| client.note_from(node.entry.id, response)) {
                    Ok(response) if !is_unavailable(&response) => return Ok((place, response)),
                    Ok(response) => LinkError::unavailable(&response),
                    Err(error) => error,
                };
                Err(Failed { place, node: node.entry.id, error })
            }
        };
        if request.body.len() > HEDGED_BODY_BYTES_MAX {
            return ask(first).await.map(|(_, response)| response);
        }
        let asked_at = Instant::now();
        let mut waiting = Box::pin(ask(first));
        if let Ok(answer) = timeout(nodes.at(first).hedge_delay(), &mut waiting).await {
            return answer.map(|(_, response)| response);
        }

        let mut race = Race(JoinSet::new());
        race.0.spawn(waiting);
        let _permit = tokio::select! {
            Some(answer) = race.next() => return answer.map(|(_, response)| response),
            permit = self.hedges().acquire() => permit,
        };
        let mut order = Vec::from_iter(nodes.after(first).into_iter().filter(is_allowed)).into_iter();
        let (mut asked, mut last, mut denied) = (vec![first], None, None);
        let (place, response) = loop {
            let answer = match order.next() {
                Some(place) => {
                    asked.push(place);
                    race.0.spawn(ask(place));
                    timeout(nodes.at(place).hedge_delay(), race.next()).await.ok().flatten()
                }
                None => match (race.next().await, denied.take()) {
                    (Some(answer), before) => {
                        denied = before;
                        Some(answer)
                    }
                    (None, Some(denied)) => break denied,
                    (None, None) => return Err(last.expect("a node that was asked answers or fails")),
                },
            };
            match answer {
                // A node that lags may not know the actor yet, while another one accepts the request.
                Some(Ok(answer)) if matches!(answer.1.status, 401 | 403) => denied = Some(answer),
                Some(Ok(won)) => break won,
                Some(Err(failed)) => last = Some(failed),
                None => {}
            }
        };
        for silent in asked.into_iter().filter(|silent| *silent != place) {
            nodes.at(silent).mark_slow(asked_at);
        }
        self.prefer(place);
        Ok(response)
    }
}

/// The pending requests to several nodes. Dropping it cancels them.
struct Race(JoinSet<Result<(usize, Response), Failed>>);

impl Race {
    /// The next response or error; `None` if no request is pending.
    async fn next(&mut self) -> Option<Result<(usize, Response), Failed>> {
        Some(self.0.join_next().await?.expect("asking a node does not panic"))
    }
}

/// The largest body of a hedged request: sending a larger one may take longer than the usual response time.
const HEDGED_BODY_BYTES_MAX: usize = 64 << 10;

/// The maximum number of hedged requests at one time: enough to move all requests away from a node that hangs, and
/// little load for a network that is slow as a whole.
pub(crate) const HEDGES_MAX: usize = 32;
