//! Against a mock of a caching service.

use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use alloy_primitives::hex;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use synod_pki::cloud::Cloud;
use synod_pki::machine::Machine;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

/// Serves the parts of `collateral`, and returns its URL.
async fn start_mock(collateral: Value) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/sgx/certification/v4/", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            stream.write_all(&respond(&collateral, head.split(' ').nth(1).unwrap())).await.unwrap();
        }
    });
    url
}

fn respond(collateral: &Value, target: &str) -> Vec<u8> {
    let text = |name: &str| collateral[name].as_str().unwrap_or_default();
    let signed = |field, part| {
        format!(r#"{{"{field}":{},"signature":"{}"}}"#, text(part), text(&format!("{part}_signature"))).into_bytes()
    };
    let (part, header, body) = match target {
        "/tdx/certification/v4/tcb?fmspc=010203040506" => ("tcb_info", "TCB-Info", signed("tcbInfo", "tcb_info")),
        "/tdx/certification/v4/qe/identity" => {
            ("qe_identity", "SGX-Enclave-Identity", signed("enclaveIdentity", "qe_identity"))
        }
        "/sgx/certification/v4/pckcrl?ca=platform&encoding=der" => {
            ("pck_crl", "SGX-PCK-CRL", hex::decode(text("pck_crl")).unwrap())
        }
        "/sgx/certification/v4/rootcacrl" => ("", "No", text("root_ca_crl").into()),
        _ => return b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n".to_vec(),
    };
    let issuers = utf8_percent_encode(text(&format!("{part}_issuer_chain")), NON_ALPHANUMERIC);
    let head = format!("HTTP/1.1 200 OK\r\n{header}-Issuer-Chain: {issuers}\r\ncontent-length: {}\r\n\r\n", body.len());
    [head.into_bytes(), body].concat()
}

#[test]
fn only_a_refused_certificate_gets_the_hint_to_trust_it() {
    let cache = Some("https://cache.example");
    let refused = rustls::Error::from(rustls::CertificateError::UnknownIssuer).to_string();
    assert!(service::hint(cache, &refused).contains("set SSL_CERT_FILE to that copy"));
    assert!(service::hint(None, &refused).contains("Intel's service"));
    assert!(!service::hint(cache, "connection refused").contains("SSL_CERT_FILE"));
}

#[tokio::test]
async fn only_collateral_that_endorses_the_quote_replaces_the_file() {
    let machine = Machine::default();
    let evidence = machine.quote(Platform::Tdx, "OutOfDate", |_| ());
    let served: Value = serde_json::from_slice(&evidence.endorsements[0]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("platform.crt");
    let run = async |service: &str, now| {
        let args = ImageCollateralArgs {
            file: None,
            vm: None,
            dir: None,
            out: out.clone(),
            service: Some(service.into()),
            tpm_issuers: None,
            discard_earlier: false,
        };
        renew(&args, evidence.report.clone(), now, &machine.roots()).await.map_err(|failure| failure.to_string())
    };
    let url = start_mock(served.clone()).await;
    let claims = run(&url, Cloud::NOW).await.unwrap();
    assert_eq!(claims.tcb_status, Some(TcbStatus::OutOfDate));
    let written = fs::read_to_string(&out).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&written).unwrap(), served);

    let mut forged = served.clone();
    forged["tcb_info"] = served["tcb_info"].as_str().unwrap().replace("OutOfDate", "UpToDate").into();
    assert!(run(&start_mock(forged).await, Cloud::NOW).await.unwrap_err().to_lowercase().contains("signature"));
    assert!(
        run(&url, claims.valid_until.after(EXPIRY_NOTICE.unsigned_abs()))
            .await
            .unwrap_err()
            .to_lowercase()
            .contains("expired")
    );
    assert!(run(&format!("{url}other"), Cloud::NOW).await.unwrap_err().contains("404"));
    assert_eq!(fs::read_to_string(&out).unwrap(), written);

    let warning =
        |days: u64| expiry_warning(&written, UNIX_EPOCH + Duration::from_secs(Cloud::NOW.seconds() + days * 86_400));
    assert_eq!(warning(0), None);
    assert!(warning(12).unwrap().contains("expires at 2026-02-01"));
    assert!(warning(150).unwrap().contains("expired at 2026-02-01"));

    fs::write(&out, "the user's notes").unwrap();
    assert!(run(&url, Cloud::NOW).await.is_err());
    assert_eq!(fs::read_to_string(&out).unwrap(), "the user's notes");
}
