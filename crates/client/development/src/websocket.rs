//! JSON-RPC over WebSocket.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{SinkExt as _, StreamExt as _};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::upgrade::Upgraded;
use hyper::{Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::chain::Client;
use crate::messages::answer_body;
use crate::shared::SharedChain;
use crate::subscriptions::Subscriptions;

/// Accepts the handshake in `request` (RFC 6455, section 4.2), and serves the connection in a new task.
pub(crate) fn accept(chain: Arc<SharedChain>, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
    let key = derive_accept_key(request.headers()[header::SEC_WEBSOCKET_KEY].as_bytes());
    tokio::spawn(async move {
        let Ok(upgraded) = hyper::upgrade::on(request).await else { return };
        let mut subscriptions = Subscriptions::default();
        // An error affects only this client.
        let _ = converse(&chain, &client, upgraded, &mut subscriptions).await;
        subscriptions.end(&chain, &client);
    });
    let response = Response::builder().status(StatusCode::SWITCHING_PROTOCOLS);
    let response = response.header(header::CONNECTION, "upgrade").header(header::UPGRADE, "websocket");
    response.header(header::SEC_WEBSOCKET_ACCEPT, key).body(Full::default()).expect("base64 is a valid value")
}

async fn converse(
    chain: &SharedChain,
    client: &Client,
    upgraded: Upgraded,
    subscriptions: &mut Subscriptions,
) -> Result<(), Error> {
    let config = WebSocketConfig::default().max_message_size(Some(REQUEST_BODY_BYTES_MAX));
    let mut socket = WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let mut requests = chain.requests.subscribe();
    loop {
        let outgoing = tokio::select! {
            incoming = socket.next() => match incoming.transpose()? {
                Some(message @ (Message::Text(_) | Message::Binary(_))) => {
                    vec![answer_body(chain, client, &message.into_data(), Some(&mut *subscriptions)).await]
                }
                Some(_) => continue,
                None => return Ok(()),
            },
            _ = requests.changed() => match subscriptions.notifications(chain, client) {
                Ok(notifications) => notifications,
                // JSON-RPC has no error for a subscription, and the client must not miss events in silence.
                Err(_) => return socket.close(None).await,
            },
        };
        for text in outgoing.into_iter().filter(|text| !text.is_empty()) {
            socket.send(Message::text(text)).await?;
        }
    }
}
