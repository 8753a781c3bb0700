//! `eth_syncing` at a gateway that is not ready. Otherwise, the nodes answer `false`.

use serde::Deserialize;
use serde_json::json;
use synod_client::Request;
use synod_types::TxId;

use crate::ethereum::filters::{RpcError, Upstream};
use crate::ethereum::forward::SERVER_ERROR;

/// The name of the method.
pub(crate) const METHOD: &str = "eth_syncing";

/// The result: the last block of the node that answers. That node cannot know the network's last block.
pub(crate) async fn progress(upstream: Upstream<'_>) -> Result<String, RpcError> {
    #[derive(Deserialize)]
    struct Head {
        result: String,
    }
    let body = r#"{"jsonrpc":"2.0","id":0,"method":"eth_blockNumber","params":[]}"#;
    let request = Request::post(format!("/app/evm/{}", upstream.instance()), body).at_least(TxId::default());
    let response = upstream.turns.send(upstream.user, request).await;
    let response = response.map_err(|error| RpcError::new(SERVER_ERROR, &error.to_string()))?;
    let Ok(Head { result: head }) = serde_json::from_slice(&response.body) else {
        let message = format!("no node is ready, and none reports its last block: {}", response.summary());
        return Err(RpcError::new(SERVER_ERROR, &message));
    };
    Ok(json!({"startingBlock": head, "currentBlock": head, "highestBlock": head}).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::net::TcpStream;

    use crate::test_server::{Reaction, Server, World};
    use crate::tests::{ask, start};

    #[tokio::test]
    async fn a_gateway_without_a_ready_node_is_syncing() {
        let world = World::new();
        let cut_off = Server::start(&world, |seen| {
            if seen.head.starts_with("GET ") || seen.header("synod-recent").is_some() {
                return Reaction::Answer(503, "", Vec::new());
            }
            Reaction::Answer(200, "", br#"{"jsonrpc":"2.0","id":1,"result":"0x7"}"#.to_vec())
        })
        .await;
        let mut stream = TcpStream::connect(start(world.network(&[&cut_off])).await).await.unwrap();
        let progress = json!({"startingBlock": "0x7", "currentBlock": "0x7", "highestBlock": "0x7"});
        for (method, expected) in [("eth_syncing", progress), ("eth_chainId", json!("0x7"))] {
            let request = json!({"jsonrpc": "2.0", "id": 1, "method": method}).to_string();
            assert_eq!(ask(&mut stream, "POST", "", request.as_bytes()).await.json()["result"], expected);
        }
    }
}
