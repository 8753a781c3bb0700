//! Payloads: data that only the nodes of named organisations store. The ledger contains its digest.
//!
//! The content goes only to a node that has said, on the same link, that it belongs to a holder.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use synod_crypto::sha256;
use synod_types::{ActorId, TxId};
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::is_unavailable;
use crate::{Client, ClientError, LinkError, NodeEntry, Purpose, Request, Response};

/// The record of a payload. Actors and the digest are in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayloadRecord {
    /// Its ID: the seqno of the transaction that has created it.
    pub id: u64,
    /// The actor that has created it.
    pub author: String,
    /// The SHA-256 of the content.
    pub digest: String,
    /// The size of the content in bytes.
    pub size: u64,
    /// The actors whose nodes store it.
    pub holders: Vec<String>,
    /// The actor that has deleted it.
    pub deleted_by: Option<String>,
}

impl Client {
    /// Commits the record of a new payload. [`Self::write_payload`] must follow.
    ///
    /// # Errors
    /// If no node responds, or the network refuses.
    pub async fn create_payload(
        &self,
        holders: &[ActorId],
        content: &[u8],
    ) -> Result<(PayloadRecord, Option<TxId>), ClientError> {
        let holders: Vec<_> = holders.iter().map(ActorId::to_hex).collect();
        let body = json!({"digest": sha256(&[content]).to_hex(), "size": content.len(), "holders": holders});
        self.send_json(Request::post("/app/payloads", body.to_string())).await
    }

    /// Sends the content of a payload. When this returns, one node of each holder has it on disk.
    ///
    /// # Errors
    /// If that does not happen in time. Some nodes may have it then, and it can be sent again.
    pub async fn write_payload(&self, id: u64, content: Bytes) -> Result<(), ClientError> {
        self.send_to_holder(id, Request::put(format!("/node/payloads/{id}"), content)).await.map(drop)
    }

    /// Reads the content of a payload.
    ///
    /// # Errors
    /// If the payload is absent, hidden or deleted, or no holder's node sends it in time.
    pub async fn read_payload(&self, id: u64) -> Result<Bytes, ClientError> {
        // This reports a missing record at once, and later requests wait for the same state.
        self.payload(id).await?;
        self.send_to_holder(id, Request::get(format!("/node/payloads/{id}"))).await
    }

    /// The record of a payload.
    ///
    /// # Errors
    /// If no node responds, or the payload is absent or hidden.
    pub async fn payload(&self, id: u64) -> Result<PayloadRecord, ClientError> {
        Ok(self.send_json(Request { linearizable: true, ..Request::get(format!("/app/payloads/{id}")) }).await?.0)
    }

    /// The next records that this actor may read; none after the last.
    ///
    /// # Errors
    /// If no node responds, or the network refuses.
    pub async fn payloads_after(&self, id: u64) -> Result<Vec<PayloadRecord>, ClientError> {
        #[derive(Deserialize)]
        struct Page {
            payloads: Vec<PayloadRecord>,
        }
        let request = Request { linearizable: true, ..Request::get(format!("/app/payloads?after={id}")) };
        Ok(self.send_json::<Page>(request).await?.0.payloads)
    }

    /// Deletes the content of a payload. Each holder's node removes its file soon after it learns of this.
    ///
    /// # Errors
    /// If no node responds, or the payload is absent or hidden.
    pub async fn delete_payload(&self, id: u64) -> Result<PayloadRecord, ClientError> {
        Ok(self.send_json(Request::new(crate::Method::Delete, format!("/app/payloads/{id}"), "")).await?.0)
    }

    async fn send_json<T: serde::de::DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<(T, Option<TxId>), ClientError> {
        let (response, node) = (self.send(request).await?, self.preferred());
        if !response.is_success() {
            return Err(ClientError::refused(node, &response));
        }
        let value = serde_json::from_slice(&response.body);
        Ok((value.map_err(|error| ClientError::InvalidResponse { node, what: error.to_string() })?, response.txid))
    }

    /// Tries the nodes in turn, and again while one of them may still succeed.
    async fn send_to_holder(&self, id: u64, request: Request) -> Result<Bytes, ClientError> {
        let within = self.options().retry_for;
        let give_up_at = Instant::now() + within;
        loop {
            // What a holder has said is the better reason.
            let (mut of_holder, mut unreachable, mut of_other) = (None, None, None);
            for node in self.nodes() {
                let asked = timeout_at(self.answer_until(), self.ask_holder(&node, id, &request)).await;
                let response = match asked.unwrap_or(Err(LinkError::TimedOut)) {
                    Ok(response) if response.is_success() => return Ok(response.body),
                    Ok(response) => response,
                    Err(source) => {
                        unreachable = Some(ClientError::NoNodeAnswered { within, node: node.id, source });
                        continue;
                    }
                };
                let refused = ClientError::refused(node.id, &response);
                match response.status {
                    _ if is_unavailable(&response) => of_holder = Some(refused),
                    // A node that cannot store payloads may be that of a holder.
                    501 => of_other = Some(refused),
                    421 => of_other = of_other.or(Some(refused)),
                    _ => return Err(refused),
                }
            }
            match of_holder.or(unreachable) {
                Some(_) if Instant::now() + RETRY_PAUSE < give_up_at => sleep(RETRY_PAUSE).await,
                error => return Err(error.or(of_other).unwrap_or(ClientError::NoNodes)),
            }
        }
    }

    async fn ask_holder(&self, node: &NodeEntry, id: u64, request: &Request) -> Result<Response, LinkError> {
        let mut link = self.connect(node, Purpose::Application).await?;
        let holder =
            link.ask(&Request { at_least: self.mark(), ..Request::get(format!("/node/payloads/{id}/holder")) }).await?;
        if holder.is_success() { link.ask(request).await } else { Ok(holder) }
    }
}

/// The pause before the nodes are tried again: they fetch missing payloads every second.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
