//! Verifies receipts with an independent implementation, the Python package `ccf`.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::common::{Network, call, content, moment, request};
use bytes::Bytes;
use synod_ledger::{
    AdminRecord, CertifiedReceipt, Content, NO_CLAIMS, PublicChange, Receipt, SealedBlock, governance_claims, open,
};
use synod_types::{Digest, Seqno};

#[test]
fn the_python_package_ccf_verifies_our_receipts() {
    let network = Network::new();
    let mut input = format!("{}\n", json(&network.service.verifying_key().to_spki_pem()));
    cases(&network).iter().for_each(|case| case.write(&mut input));

    let mut child = Command::new(synod_tools::python())
        .arg(synod_tools::source("python/verify_with_ccf.py"))
        .stdin(Stdio::piped())
        .spawn()
        .expect("the environment's python starts");
    child.stdin.take().unwrap().write_all(input.as_bytes()).expect("the script reads to the end");
    assert!(child.wait().unwrap().success(), "the package ccf judged a receipt otherwise; see above");
}

struct Case {
    name: String,
    receipt: Vec<u8>,
    claims: Digest,
    valid: bool,
}

impl Case {
    fn write(&self, out: &mut String) {
        let hex = self.receipt.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let (name, claims, valid) = (json(&self.name), self.claims, self.valid);
        writeln!(out, r#"{{"name": {name}, "receipt": "{hex}", "claims": "{claims}", "valid": {valid}}}"#).unwrap();
    }
}

/// A JSON string of a text that holds nothing but printable ASCII and line feeds.
fn json(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

fn cases(network: &Network) -> Vec<Case> {
    let service = network.service.verifying_key();
    let mut cases = Vec::new();
    let mut add = |what: &str, block: &SealedBlock, seqno: Seqno, claims: Digest| {
        let opened = open(block, &network.keys).unwrap();
        let receipt = Receipt::build(block, &opened, seqno, &network.keys).unwrap().to_cose(service);
        assert_eq!(Receipt::verify(&receipt, service).unwrap().claims.unwrap_or(NO_CLAIMS), claims);
        let name = format!("{what}, transaction {seqno}");
        let other_claims = Case {
            name: format!("{name}, other claims"),
            receipt: receipt.clone(),
            claims: Digest([0xee; 32]),
            valid: false,
        };
        cases.extend([Case { name, receipt, claims, valid: true }, other_claims]);
    };

    add("genesis", &network.genesis.block, Seqno(1), NO_CLAIMS);
    let (_, opening) = network.elect(1, &network.genesis.tip);
    let mut tip = opening.tip;
    for count in [1, 2, 3, 5, 8, 1000] {
        let made = network.node(1).application(&tip, moment(&tip, tip.open_view), &content(count)).unwrap();
        for place in [0, count / 2, count - 1] {
            add(&format!("block of {count}"), &made.block, tip.seqno.plus(place as u64 + 1), NO_CLAIMS);
        }
        tip = made.tip;
    }
    let claims = Digest([0xc1; 32]);
    let claiming =
        Content { requests: vec![request(1, vec![call("a", None), call("b", Some(claims))])], ..Content::default() };
    let made = network.node(1).application(&tip, moment(&tip, tip.open_view), &claiming).unwrap();
    add("block with claims", &made.block, tip.seqno.plus(2), claims);
    tip = made.tip;
    let admin = AdminRecord { write_set: Bytes::from_static(b"w"), detail: Bytes::new() };
    let made = network.node(1).governance(&tip, moment(&tip, tip.open_view), &admin, PublicChange::default()).unwrap();
    add("governance block", &made.block, tip.seqno.plus(1), governance_claims(&made.block.public));

    let Case { receipt, claims, .. } = &cases[2];
    let certified = CertifiedReceipt { receipt: receipt.clone().into(), proof: crate::certificates::proof().0 };
    let cose = certified.to_cose().unwrap();
    assert_eq!(CertifiedReceipt::from_file(&cose), Ok(certified));
    assert!(
        (0..cose.len())
            .all(|end| CertifiedReceipt::from_file(&cose[..end]).map(|it| it.receipt) != Ok(receipt.clone().into()))
    );
    cases.push(Case { name: "with a certificate".into(), receipt: cose, claims: *claims, valid: true });

    // Each part of a receipt changed: what proves it to us proves it to them.
    let whole = cases[2].receipt.clone();
    for at in (0..whole.len()).step_by(7) {
        let mut receipt = whole.clone();
        receipt[at] ^= 1;
        assert!(Receipt::verify(&receipt, service).is_err(), "byte {at}");
        cases.push(Case { name: format!("byte {at} changed"), receipt, claims: NO_CLAIMS, valid: false });
    }
    cases
}
