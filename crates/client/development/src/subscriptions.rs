//! `eth_subscribe`. A subscription is a filter, which is polled after each request to the chain.

use serde_json::{Value, json};

use crate::chain::Client;
use crate::rpc::{Answer, RpcError, from_quantity, param};
use crate::shared::SharedChain;

/// The subscriptions of one connection.
#[derive(Default)]
pub(crate) struct Subscriptions(Vec<Subscription>);

struct Subscription {
    /// The ID of its filter.
    id: Value,
    /// Whether the filter reports the hashes of blocks, whose headers the client wants.
    is_for_heads: bool,
}

impl Subscriptions {
    /// `eth_subscribe`.
    pub(crate) fn subscribe(&mut self, chain: &SharedChain, client: &Client, params: &[Value]) -> Answer {
        let kind: String = param(params, 0)?;
        let id = match kind.as_str() {
            "newHeads" => chain.ask(client, "eth_newBlockFilter", &[])?,
            "logs" => chain.ask(client, "eth_newFilter", &[params.get(1).cloned().unwrap_or(json!({}))])?,
            _ => return Err(RpcError::invalid_params("the subscriptions are newHeads and logs")),
        };
        self.0.push(Subscription { id: id.clone(), is_for_heads: kind == "newHeads" });
        Ok(id)
    }

    /// `eth_unsubscribe`.
    pub(crate) fn unsubscribe(&mut self, chain: &SharedChain, client: &Client, params: &[Value]) -> Answer {
        let id = params.first().and_then(from_quantity);
        let Some(place) = self.0.iter().position(|own| from_quantity(&own.id) == id) else {
            return Ok(false.into());
        };
        chain.ask(client, "eth_uninstallFilter", &[self.0.remove(place).id])
    }

    /// Ends all subscriptions.
    pub(crate) fn end(self, chain: &SharedChain, client: &Client) {
        for Subscription { id, .. } in self.0 {
            let _ = chain.ask(client, "eth_uninstallFilter", &[id]);
        }
    }

    /// The messages about all that has happened since the last call.
    pub(crate) fn notifications(&self, chain: &SharedChain, client: &Client) -> Result<Vec<String>, RpcError> {
        let mut notifications = Vec::new();
        for Subscription { id, is_for_heads } in &self.0 {
            // A poll reports a limited number of changes, and none only at the latest block.
            while let Value::Array(changes) = chain.ask(client, "eth_getFilterChanges", std::slice::from_ref(id))?
                && !changes.is_empty()
            {
                for change in changes {
                    let result =
                        if *is_for_heads { chain.ask(client, "eth_getHeaderByHash", &[change])? } else { change };
                    let params = json!({"subscription": id, "result": result});
                    notifications
                        .push(json!({"jsonrpc": "2.0", "method": "eth_subscription", "params": params}).to_string());
                }
            }
        }
        Ok(notifications)
    }
}
