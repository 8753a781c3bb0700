//! Signs writes, in networks whose members require it.
//!
//! A client learns that from the first refusal, and the ID of the network from the nodes' status. Each attempt gets a new signature,
//! because a signature is valid only for seconds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use data_encoding::HEXLOWER;
use synod_ledger::{SignedMessage, SignedRequest};
use synod_types::{Digest, NodeId, Threshold};

use super::lock;
use crate::link::RequestEncoder;
use crate::{Identity, LinkError, Method, NodeStatus, Request, RequestIds, Response};

/// The network for which writes must be signed, if any. All links of a client share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SignFor(Arc<Mutex<Option<Digest>>>);

impl SignFor {
    pub(crate) fn get(&self) -> Option<Digest> {
        *lock(&self.0)
    }

    /// Adopts what most of the nodes say, if those are more than a third. A liar alone could collect signatures for another network.
    /// One node suffices if it names the `pinned` network.
    pub(crate) fn learn(&self, statuses: &[(NodeId, Result<NodeStatus, LinkError>)], pinned: Option<Digest>) {
        let mut votes = BTreeMap::<Option<Digest>, usize>::new();
        for status in statuses.iter().filter_map(|(_, status)| status.as_ref().ok()) {
            *votes.entry(status.sign_for.as_deref().and_then(Digest::from_hex)).or_default() += 1;
        }
        if pinned.is_some() && votes.contains_key(&pinned) {
            *lock(&self.0) = pinned;
            return;
        }
        let most = votes.into_iter().max_by_key(|(_, count)| *count);
        if let Some((network, _)) = most.filter(|(_, count)| Threshold::SigningNetwork.is_met(*count, statuses.len())) {
            *lock(&self.0) = network;
        }
    }
}

/// Whether the node wants a signature, or another one.
pub(crate) fn lacks_signature(response: &Response) -> bool {
    response.status == 401 && response.error().is_some_and(|error| error.code.starts_with("Signature"))
}

/// Signs the writes on one link, with the identity that has opened it.
#[derive(Debug)]
pub(crate) struct Signer {
    identity: Identity,
    network: SignFor,
    ids: RequestIds,
}

impl Signer {
    pub(crate) fn new(identity: Identity, network: SignFor) -> Self {
        Self { identity, network, ids: RequestIds::default() }
    }
}

impl RequestEncoder for Signer {
    /// If the key cannot sign, the node's refusal says which keys can.
    fn encode(&mut self, request: &Request, headers: &str, out: &mut BytesMut) {
        let may_write = request.method != Method::Get && request.path.starts_with("/app/");
        let Some(network) = may_write.then(|| self.network.get()).flatten() else {
            return request.encode_with(headers, out);
        };
        let (id, signed_at) = (request.id.unwrap_or_else(|| self.ids.next_id()), crate::now());
        let message = SignedMessage {
            method: request.method.name().into(),
            target: request.path.clone(),
            body: request.body.clone(),
            signed_at,
            signature: Bytes::new(),
            planned_at: signed_at,
        };
        let chain = self.identity.certificates().iter().map(|der| Bytes::copy_from_slice(der)).collect();
        let signature = self.identity.sign_fixed(&SignedRequest { chain, message }.to_be_signed(network, id));
        let header = signature.map(|it| format!("synod-signature: {}:{}\r\n", signed_at.0, HEXLOWER.encode(&it)));
        request.clone().id(id).encode_with(&(header.unwrap_or_default() + headers), out);
    }
}
