//! The requests that the node serves itself: attestation, payloads, certificates, queries and governance.

use std::sync::Arc;

use bytes::Bytes;
use synod_governance::statement::may_propose;
use synod_node::Query;
use synod_payloads::Refusal as PayloadRefusal;
use synod_transport::Permit;
use synod_types::{AdapterId, Digest, Encode};
use synod_worker::{ContentType, Plan, Reply, Then};

use super::{Exchange, Failed, not_yet_applied};
use crate::committed::waits::Expired;
use crate::connection::Connection;
use crate::governance::query::GovernanceQuery;
use crate::governance::settings;
use crate::http::error::Failure;
use crate::http::response::Response;
use crate::queries;
use crate::router::PayloadRoute;
use crate::router::governance::GovRoute;
use crate::service::Service;

impl Exchange {
    /// Presents evidence of the code that this node runs.
    pub(super) async fn attest(&self, nonce: Digest) -> Result<Response, Failed> {
        let exporter = self.connection.client.exporter();
        let read = move |service: &Service| {
            let reply = match service.attester.evidence(exporter, nonce.0) {
                Ok(evidence) => Reply::new(200, ContentType::Binary, evidence.to_bytes().into()),
                Err(error) => Reply::text(503, format!("the processor does not report: {error}")),
            };
            (reply, service.committed.snapshot().1)
        };
        self.read_in(&self.connection.service.pools.reports, self.turn(&self.connection.reads).await, None, read).await
    }

    /// Reads or stores the content of a payload.
    pub(super) async fn payload(&self, id: u64, route: PayloadRoute, body: Bytes) -> Result<Response, Failed> {
        let (service, actor) = (&self.connection.service, self.actor.id);
        let _body = self.charge_waiting(&body)?;
        self.wait_for_snapshot().await?;
        let respond = |reply| Ok(Response { reply, txid: Some(service.committed.snapshot().1) });
        let payloads = service.payloads().ok_or(PayloadRefusal::PayloadsNotSupported);
        let (record, payloads) = match payloads.and_then(|payloads| Ok((payloads.held(actor, id)?, payloads))) {
            Ok(held) => held,
            Err(refusal) => return respond(refusal.reply()),
        };
        let with = |content| Reply::new(200, ContentType::Binary, content);
        match route {
            PayloadRoute::Read => {
                let read = move |service: &Service| {
                    let content = payloads.read(id, &record);
                    (
                        content.map_or_else(|| PayloadRefusal::ContentMissing.reply(), with),
                        service.committed.snapshot().1,
                    )
                };
                self.read_in(&service.pools.payloads, self.turn(&self.connection.reads).await, None, read).await
            }
            PayloadRoute::Write => {
                let written = payloads.write(actor, id, record, body).await;
                respond(written.map_or_else(PayloadRefusal::reply, |()| with(Bytes::new())))
            }
        }
    }

    /// Reads the service certificates.
    pub(super) async fn read_certificates(&self) -> Result<Response, Failed> {
        let service = &self.connection.service;
        self.wait_for_snapshot().await?;
        // The certificates are replaced before the snapshot, so they are at least as new as the snapshot.
        let txid = service.committed.snapshot().1;
        Ok(Response { reply: Reply::text(200, service.committed.certificates.lock().clone()), txid: Some(txid) })
    }

    /// Queries the node.
    pub(super) async fn query(&self, query: Query) -> Result<Response, Failed> {
        let service = &self.connection.service;
        let mut answer = service.node.query(query, self.kept.clone()).await;
        if queries::is_denial(&answer) {
            // The node may lag behind: repeat the query when it has applied everything that is committed. A node that
            // is not part of the network cannot get a read index.
            if let Some(failure) = service.admission.serving.refusal() {
                return Err(failure.into());
            }
            let committed = service.node.read_index(self.kept.clone()).await?;
            service.committed.reached(committed.seqno).await.map_err(|Expired| not_yet_applied(service))?;
            answer = service.node.query(query, self.kept.clone()).await;
        }
        Ok(queries::response(service, query, answer?))
    }

    /// Answers a governance request.
    pub(super) async fn govern(self, route: GovRoute, body: Bytes) -> Result<Response, Failed> {
        let (service, actor) = (&self.connection.service, self.actor);
        let query = match route {
            GovRoute::Requests => return self.submit_to_governance(body).await,
            GovRoute::DryRun => GovernanceQuery::DryRun { _permit: self.charge_waiting(&body)?, body },
            GovRoute::Constitution => GovernanceQuery::Constitution,
            GovRoute::Proposals(listed) => GovernanceQuery::Proposals(listed),
            GovRoute::Proposal(id) => GovernanceQuery::Proposal(id),
            GovRoute::Rules(member) => GovernanceQuery::Rules(member),
            GovRoute::Events(_) => unreachable!("event streams begin at once"),
        };
        service.telemetry.metrics.reads.count();
        self.wait_for_snapshot().await?;
        let permit = service.admission.charge_waiting_read(actor.id)?;
        let read = move |service: &Service| {
            let _permit = permit;
            query.answer(service, &actor.id)
        };
        self.read_in_pool(None, read).await
    }

    /// Submits a request to governance. Adapters check a proposal first.
    async fn submit_to_governance(self, request: Bytes) -> Result<Response, Failed> {
        let plan = if may_propose(&request) {
            let (size, permit) = (request.len(), self.charge_waiting(&request)?);
            let plan = move |service: &Service| {
                let _permit = permit;
                settings::plan(service, request)
            };
            self.plan_in_pool(size, plan).await?
        } else {
            Plan::Execute { calls: vec![request], then: Then::Reply }
        };
        self.execute(AdapterId::GOVERNANCE, plan).await
    }

    /// Charges the body to the actor's quota while it waits for a thread.
    fn charge_waiting(&self, body: &[u8]) -> Result<Arc<Permit>, Failure> {
        let Connection { service, purpose, .. } = &*self.connection;
        let charge = || service.admission.charge_waiting_body(*purpose, self.actor.id, body.len());
        self.permit.as_ref().map_or_else(charge, |permit| Ok(Arc::clone(permit)))
    }
}
