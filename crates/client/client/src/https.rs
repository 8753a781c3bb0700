//! HTTP(S) to servers that are not nodes, such as proxies. They need a certificate from one of the system's authorities, or from
//! one in the file that the variable `SSL_CERT_FILE` names.

use std::error::Error;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Uri;
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};

/// A client with its own connections.
pub(crate) type Client = hyper_util::client::legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

pub(crate) fn client() -> Client {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let connector = HttpsConnectorBuilder::new().with_tls_config(TLS.clone()).https_or_http().enable_http1();
    hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build(connector.wrap_connector(tcp))
}

/// Fetches a small document. Follows no redirect.
///
/// # Errors
/// A sentence with all causes, if the server does not respond with status 200 and at most a MiB.
pub async fn get(url: Uri) -> Result<Bytes, String> {
    let response = client().get(url).await.map_err(|error| with_causes(&error))?;
    if response.status() != 200 {
        return Err(format!("the response has the status {}", response.status()));
    }
    collect(response.into_body(), DOCUMENT_BYTES_MAX).await
}

/// Reads a body of at most `bytes_max`.
pub(crate) async fn collect(body: Incoming, bytes_max: usize) -> Result<Bytes, String> {
    let body = Limited::new(body, bytes_max).collect().await;
    Ok(body.map_err(|error| with_causes(&*error))?.to_bytes())
}

/// The messages of an error and its sources. Those of HTTP clients say little by themselves.
pub(crate) fn with_causes(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |error| (*error).source())
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

/// Reading the system's authorities takes some milliseconds.
static TLS: LazyLock<ClientConfig> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    // Without any, the handshake fails with a clear error.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("the default provider supports them");
    builder.with_root_certificates(roots).with_no_client_auth()
});

/// The largest document, in bytes: keys and their metadata take a few thousand.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
