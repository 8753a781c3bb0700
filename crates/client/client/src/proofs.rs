//! The proofs of misbehaviour that nodes report.

use std::collections::BTreeMap;

use serde::Deserialize;
use synod_governance::entries::Consequence;
use synod_types::NodeId;

use crate::{Client, Request};

/// A proof in the response to `GET /node/proofs`. It is not verified.
#[derive(Clone, Debug, Deserialize)]
pub struct ReportedProof {
    /// The accused node.
    pub node: NodeId,
    /// The kind of offence, such as `equivocation`.
    pub offence: String,
    /// What has happened to the node; `None` before a conviction.
    pub consequence: Option<Consequence>,
    /// The proof.
    pub pem: String,
}

impl Client {
    /// The proofs of each node; `None` if it sends none. All nodes are asked, because a culprit would hide its own.
    pub async fn proofs(&self) -> Vec<(NodeId, Option<Vec<ReportedProof>>)> {
        #[derive(Deserialize)]
        struct Body {
            proofs: Vec<ReportedProof>,
        }
        let read =
            |response: crate::Response| serde_json::from_slice::<Body>(&response.body).ok().map(|body| body.proofs);
        let responses = self.send_to_all(&Request::get("/node/proofs")).await;
        responses.into_iter().map(|(node, response)| (node, response.ok().and_then(read))).collect()
    }

    /// One sentence for each node and offence in [`Self::proofs`], such as `node 2 is accused of denial`.
    pub async fn accusations(&self) -> Vec<String> {
        let mut known = BTreeMap::new();
        for proof in self.proofs().await.into_iter().filter_map(|(_, proofs)| proofs).flatten() {
            let consequence: &mut Option<_> = known.entry((proof.node, proof.offence)).or_default();
            *consequence = consequence.or(proof.consequence);
        }
        let sentence = |((node, offence), consequence): ((NodeId, String), _)| {
            // The text must not control a terminal.
            let offence = offence.replace(|letter: char| !letter.is_ascii_lowercase(), " ");
            match consequence {
                None => format!("node {node} is accused of {offence}"),
                Some(Consequence::Eject) => format!("node {node} was ejected for {offence}"),
                Some(Consequence::Suspend) => format!("node {node} was suspended for {offence}"),
                Some(Consequence::Propose) => {
                    format!("node {node} was convicted of {offence}; its removal was proposed")
                }
            }
        };
        known.into_iter().map(sentence).collect()
    }
}
