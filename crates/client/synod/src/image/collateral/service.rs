//! A client of Intel's Provisioning Certification Service, version 4, or of a cache with the same routes.

use std::collections::BTreeMap;
use std::time::Duration;

use alloy_primitives::hex;
use bytes::Bytes;
use hyper::Response;
use percent_encoding::percent_decode;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use synod_attest::CollateralQuery;
use synod_client::https::get_signed_document;

const INTEL: &str = "https://api.trustedservices.intel.com";

/// Only caches serve this list with the others.
const INTEL_ROOT_CRL: &str = "https://certificates.trustedservices.intel.com/IntelSGXRootCA.der";

/// A cache may have to ask Intel first.
const COLLATERAL_TIMEOUT: Duration = Duration::from_secs(60);

/// The unverified collateral of a machine with TDX, as `QuoteCollateralV3`.
pub async fn fetch(
    cache: Option<&str>,
    CollateralQuery { fmspc, authority }: &CollateralQuery,
) -> Result<Value, String> {
    // Intel's own tools name a cache with this path.
    let service = cache.unwrap_or(INTEL).trim_end_matches('/').trim_end_matches("/sgx/certification/v4");
    let [sgx, tdx] = ["sgx", "tdx"].map(|kind| format!("{service}/{kind}/certification/v4"));
    let pck_crl = Document::get(format!("{sgx}/pckcrl?ca={authority}&encoding=der")).await?;
    let tcb_info = Document::get(format!("{tdx}/tcb?fmspc={fmspc}")).await?;
    let qe_identity = Document::get(format!("{tdx}/qe/identity")).await?;
    let root_crl =
        Document::get(if service == INTEL { INTEL_ROOT_CRL.into() } else { format!("{sgx}/rootcacrl") }).await?;
    Ok(json!({
        "root_ca_crl": root_crl.revocation_list(),
        "pck_crl": pck_crl.revocation_list(),
        "pck_crl_issuer_chain": pck_crl.issuers("SGX-PCK-CRL-Issuer-Chain")?,
        "tcb_info": tcb_info.field("tcbInfo")?,
        "tcb_info_signature": tcb_info.field("signature")?.trim_matches('"'),
        "tcb_info_issuer_chain": tcb_info.issuers("SGX-TCB-Info-Issuer-Chain").or(tcb_info.issuers("TCB-Info-Issuer-Chain"))?,
        "qe_identity": qe_identity.field("enclaveIdentity")?,
        "qe_identity_signature": qe_identity.field("signature")?.trim_matches('"'),
        "qe_identity_issuer_chain": qe_identity.issuers("SGX-Enclave-Identity-Issuer-Chain")?,
    }))
}

/// What the user can do about an `error` of [`fetch`].
pub fn hint(cache: Option<&str>, error: &str) -> &'static str {
    // The HTTP client returns only a sentence. These are the words of rustls.
    let is_untrusted = error.contains("invalid peer certificate");
    match (cache, is_untrusted) {
        (Some(_), true) => {
            "copy the cache's own certificate, which a PCCS keeps in ssl_key/file.crt, and set SSL_CERT_FILE to that copy"
        }
        (Some(_), false) => "check the address in --service, the cache's log, and HTTPS_PROXY",
        (None, true) => {
            "check this machine's clock; if SSL_CERT_FILE is set, it must contain the authority of Intel's service or of your proxy"
        }
        (None, false) => "check the connection and HTTPS_PROXY, or name a cache with --service",
    }
}

struct Document {
    url: String,
    response: Response<Bytes>,
}

impl Document {
    async fn get(url: String) -> Result<Self, String> {
        let parsed = url.parse().map_err(|error| format!("{url} is no URL: {error}"))?;
        let response = tokio::time::timeout(COLLATERAL_TIMEOUT, get_signed_document(parsed)).await;
        match response.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
            Ok(response) => Ok(Self { url, response }),
            Err(cause) => Err(format!("cannot fetch {url}: {cause}")),
        }
    }

    /// The body in hexadecimal digits. Caches send some lists in that form, and others in DER.
    fn revocation_list(&self) -> String {
        let body = self.response.body();
        hex::decode(body.trim_ascii()).map_or_else(|_| hex::encode(body), hex::encode)
    }

    /// The exact text of a field, because a signature covers it.
    fn field(&self, name: &str) -> Result<&str, String> {
        let mut fields: BTreeMap<String, &RawValue> = serde_json::from_slice(self.response.body())
            .map_err(|error| format!("the response from {} is not JSON: {error}", self.url))?;
        fields.remove(name).map(RawValue::get).ok_or_else(|| format!("the response from {} lacks {name}", self.url))
    }

    /// The certificates in a header, in PEM.
    fn issuers(&self, header: &str) -> Result<String, String> {
        let value = self.response.headers().get(header);
        let value = value.ok_or_else(|| format!("the response from {} lacks the header {header}", self.url))?;
        Ok(percent_decode(value.as_bytes()).decode_utf8_lossy().into_owned())
    }
}
