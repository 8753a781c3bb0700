//! Converts recorded evidence from the formats of the projects that recorded it.

use coset::cbor::Value as Cbor;
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use serde_json::Value;
use synod_attest::boot::{Digests, ImageDigests};
use synod_attest::{CloudReport, Evidence, Platform, TpmQuote};
use synod_pki::tpm::sized;
use synod_pki::{genuine, image};
use x509_parser::asn1_rs::{Any, FromDer};
use x509_parser::pem::Pem;

pub fn azure_snp(family: &str) -> Option<Evidence> {
    let json = json(&format!("azure-snp/{family}.json"))?;
    let vcek = json["vcek"].as_str().unwrap();
    let (hcl_report, quote, vcek) = match json["hcl_report"].as_str() {
        Some(report) => (base64(report), &json["tpm_quote"], vec![base64(vcek)]),
        None => (bytes(&json["report"]), &json["quote"], certificates(vcek)),
    };
    let pcrs: Vec<_> = quote["pcrs"].as_array().unwrap().iter().flat_map(bytes).collect();
    let quote = rsa_quote(bytes(&quote["message"]), &bytes(&quote["signature"]), &pcrs);
    let chain = [vcek, certificates(read(&format!("azure-snp/{family}-ask-ark.pem"))?)].concat();
    Some(Evidence::of_cloud(&CloudReport::AzureSnp { hcl_report, quote, image: image(0) }, chain))
}

pub fn azure_tdx(year: u32) -> Option<Evidence> {
    let yaml = text(&format!("azure-tdx/evidence-{year}.yaml"))?;
    let numbers =
        |key| -> Vec<u8> { field(&yaml, key).split(|c: char| !c.is_ascii_digit()).flat_map(str::parse).collect() };
    let report = CloudReport::AzureTdx {
        hcl_report: base64(&field(&yaml, "hcl_report_base64")),
        td_quote: base64(&field(&yaml, "tdx_quote_base64")),
        quote: rsa_quote(numbers("message"), &numbers("signature"), &numbers("pcrs")),
        image: image(0),
    };
    Some(Evidence::of_cloud(&report, vec![collateral(&format!("azure-tdx/collateral-{year}.yaml"))?]))
}

pub fn google_tdx(name: &str) -> Option<Evidence> {
    let td_quote = read(&format!("gcp-tdx/{name}-quote.bin"))?;
    let report = CloudReport::GcpTdx { td_quote, gpt_event: google_gpt_event(), image: google_image() };
    Some(Evidence::of_cloud(&report, vec![collateral("gcp-tdx/uki-collateral.yaml")?]))
}

/// The image of the sample `uki`: RTMR1 and RTMR2 follow from these digests. Its stub measured no sections.
fn google_image() -> ImageDigests {
    let digests = |sha384: &str| Digests { sha256: [0; 32], sha384: hex(sha384).try_into().unwrap() };
    ImageDigests {
        uki: digests(
            "82500f977e16a1e3fd47db792ac9c9fdd69caa73d8e719fe4489416355f23f5d0863ad796febfc1241bc3e868c3649a6",
        ),
        kernel: digests(
            "b2a6076ae199d325e553a5102cf1f4a18b5e67e36b33261ef20352052199ec5853b5133c0231b16f1198bb086f1cbfac",
        ),
        sections: Vec::new(),
        command_line: digests(
            "e03b89abf354a38976537b7a9138fd312e4cbf73b61eebc44086491701b1d167b9f6cb97a922325866c93e0834723d87",
        ),
        initrd: digests(
            "99251a9997f552ce98364e3f7311ca47471e299b6fdb31226d738a10577959ab741cc2e7b8c268236153de568265d3f2",
        ),
    }
}

/// Only the digest of this event was recorded. It is that of a disk of 1 GiB with a partition of 260 MiB.
fn google_gpt_event() -> Vec<u8> {
    let header = "4546492050415254000001005c00000017fbb1e7000000000100000000000000ffff1f00000000000008000000000000\
                  deff1f00000000007856341234127856123456781234567802000000000000008000000080000000cdf969cb";
    let entry = "28732ac11ff8d211ba4b00a0c93ec93b21436587214365874321876543218765\
                 0008000000000000ff270800000000000000000000000000650073007000";
    [hex(header), 1_u64.to_le_bytes().into(), hex(entry), vec![0; 66]].concat()
}

pub fn google_tpm(name: &str) -> Option<Evidence> {
    let json = json(&format!("gcp-vtpm/{name}.json"))?;
    let signed = &json["attestation"]["tpm"]["ecc_p256"];
    let der = bytes(&signed["signature"]);
    let (_, scalars) = Vec::<Any<'_>>::from_der(&der).unwrap();
    let quote = TpmQuote {
        attest: bytes(&signed["attest_data"]),
        signature: [vec![0, 0x18, 0, 0x0b], sized(scalars[0].data), sized(scalars[1].data)].concat(),
        pcrs: (0..24_u8).map(|index| (index, bytes(&json["pcrs"]["sha256"][index.to_string()]))).collect(),
    };
    let chain = certificates(json["attestation"]["gcp"]["ak_cert_chain"].as_str().unwrap());
    Some(Evidence::of_cloud(&CloudReport::GcpSnp { quote, image: image(0) }, chain))
}

pub fn aws_instance() -> Option<Evidence> {
    Some(aws(bytes(&json("aws-nitrotpm/attestation.json")?["attestation"]["nitro"]["document"])))
}

pub fn aws_enclave() -> Option<Evidence> {
    let framed = read("aws-nitro-enclave/document.bin")?;
    // The size is a compact integer of SCALE. Other fields follow the document.
    let size = u16::from_le_bytes([framed[2], framed[3]]) >> 2;
    Some(aws(framed[4..][..usize::from(size)].to_vec()))
}

pub fn aws_vlek() -> Option<Evidence> {
    let endorsements =
        [vec![read("aws-snp-vlek/vlek.der")?], certificates(read("aws-snp-vlek/asvk-ark.pem")?)].concat();
    Some(Evidence { platform: Platform::SevSnp, report: read("aws-snp-vlek/report.bin")?, endorsements, release: None })
}

pub fn turin() -> Option<Evidence> {
    let endorsements = [read("snp-turin/turin_vcek.pem")?, read("snp-turin/ask-ark.pem")?].map(certificates).concat();
    let report = read("snp-turin/turin_attestation_report.bin")?;
    Some(Evidence { platform: Platform::SevSnp, report, endorsements, release: None })
}

pub fn new_containers() -> Option<Evidence> {
    Some(containers(
        statement("attestation")?,
        statement("uvm_endorsements")?,
        certificates(statement("snp_endorsements")?),
    ))
}

pub fn old_containers() -> Option<Evidence> {
    let json = json("azure-aci/uvm_host_amd_certificate.json")?;
    let chain = ["vcekCert", "certificateChain"].map(|key| certificates(json[key].as_str().unwrap())).concat();
    Some(containers(read("azure-aci/snp_report.bin")?, read("azure-aci/body.uvm_reference_info.bin")?, chain))
}

pub fn containers(snp_report: Vec<u8>, reference_info: Vec<u8>, chain: Vec<Vec<u8>>) -> Evidence {
    Evidence::of_cloud(&CloudReport::AzureContainers { snp_report, reference_info }, chain)
}

/// A part of the evidence in a statement that a container signed.
pub fn statement(part: &str) -> Option<Vec<u8>> {
    let get =
        |map: Cbor, label| map.into_map().unwrap().into_iter().find(|(key, _)| key.as_text() == Some(label)).unwrap().1;
    let [header, ..] = sign1_parts(&read("azure-aci/statement-2026.cose")?);
    let header = coset::cbor::from_reader(&header[..]).unwrap();
    Some(get(get(header, "attestedsvc"), part).into_bytes().unwrap())
}

/// Protected header, payload and signature.
pub fn sign1_parts(message: &[u8]) -> [Vec<u8>; 3] {
    let message: Cbor = coset::cbor::from_reader(message.strip_prefix(&[0xd2]).unwrap_or(message)).unwrap();
    [0, 2, 3].map(|at| message.as_array().unwrap()[at].as_bytes().unwrap().clone())
}

pub fn text(name: &str) -> Option<String> {
    Some(String::from_utf8(read(name)?).unwrap())
}

pub fn hex(text: &str) -> Vec<u8> {
    HEXLOWER.decode(text.as_bytes()).unwrap()
}

fn aws(document: Vec<u8>) -> Evidence {
    Evidence::of_cloud(&CloudReport::AwsNitroTpm { document, image: image(0) }, Vec::new())
}

fn rsa_quote(attest: Vec<u8>, signature: &[u8], pcrs: &[u8]) -> TpmQuote {
    let signature = [vec![0, 0x14, 0, 0x0b], sized(signature)].concat();
    TpmQuote { attest, signature, pcrs: (0..).zip(pcrs.chunks(32).map(<[u8]>::to_vec)).collect() }
}

/// Intel's collateral, from YAML to JSON.
fn collateral(name: &str) -> Option<Vec<u8>> {
    let yaml = text(name)?;
    Some(
        yaml.lines().filter_map(key_of).map(|key| (key, field(&yaml, key))).collect::<Value>().to_string().into_bytes(),
    )
}

fn key_of(line: &str) -> Option<&str> {
    line.split_once(':').map(|(key, _)| key).filter(|key| !key.contains('"'))
}

/// The text of a field, in the little of YAML that the samples use: a quoted string, or the lines up to the next key.
fn field(yaml: &str, key: &str) -> String {
    let mut lines = yaml.lines().map(str::trim).filter(|line| !line.is_empty());
    let inline = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(':')).unwrap();
    serde_json::from_str(inline)
        .unwrap_or_else(|_| lines.take_while(|line| key_of(line).is_none()).collect::<Vec<_>>().join("\n"))
}

fn read(name: &str) -> Option<Vec<u8>> {
    genuine::read(&format!("clouds/{name}"))
}

fn json(name: &str) -> Option<Value> {
    Some(serde_json::from_slice(&read(name)?).unwrap())
}

/// From hexadecimal digits, or from an array of numbers.
fn bytes(value: &Value) -> Vec<u8> {
    value.as_str().map_or_else(|| serde_json::from_value(value.clone()).unwrap(), hex)
}

fn base64(text: &str) -> Vec<u8> {
    BASE64URL_NOPAD.decode(text.trim_end_matches('=').as_bytes()).unwrap()
}

pub fn certificates(pem: impl AsRef<[u8]>) -> Vec<Vec<u8>> {
    Pem::iter_from_buffer(pem.as_ref()).map(|pem| pem.unwrap().contents).collect()
}
