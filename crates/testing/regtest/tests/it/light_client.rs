//! Headers and proofs: those of the main network, and forged ones. The real data is in the folder `SYNOD_DATA`.

use std::path::PathBuf;

use bitcoin::block::Header;
use bitcoin::consensus::encode::{deserialize, deserialize_hex, serialize, serialize_hex};
use bitcoin::hashes::Hash as _;
use bitcoin::{Block, CompactTarget, Network, ScriptBuf, Transaction};
use serde_json::{Value, json};
use synod_bitcoin::{Proof, next_bits};
use synod_regtest::{ACTOR, World, council_key};
use synod_types::{Encode, Time};

use crate::{deposit_statuses, has_alert, world};

fn real(name: &str) -> Option<PathBuf> {
    synod_tools::data(&format!("bitcoin/{name}"))
}

fn real_headers(name: &str) -> Option<Vec<Header>> {
    Some(std::fs::read(real(name)?).unwrap().chunks(80).map(|bytes| deserialize(bytes).unwrap()).collect())
}

fn main_network(height: u32, checkpoint: &Header) -> World {
    let key = bitcoin::bip32::Xpub::from_priv(&bitcoin::secp256k1::Secp256k1::new(), &council_key(1));
    let council =
        json!({"threshold": 1, "keys": [bitcoin::bip32::Xpub { network: Network::Bitcoin.into(), ..key }.to_string()]});
    let checkpoint = json!({"height": height, "header": serialize_hex(checkpoint)});
    let mut world = World::unconfigured(1);
    world
        .configure(
            &json!({"network": "main", "accept_unaudited_code": true, "checkpoint": checkpoint, "council": council}),
        )
        .unwrap();
    world
}

fn send(world: &mut World, headers: &[Header]) -> Result<(), String> {
    world.request(ACTOR, "headers", Some(&Vec::from_iter(headers.iter().flat_map(serialize)))).map(drop)
}

fn prove(world: &mut World, proof: &Proof) -> Result<(), String> {
    world.request(ACTOR, "proofs", Some(&proof.to_bytes())).map(drop)
}

#[test]
fn all_real_headers_are_accepted() {
    for (name, first, last) in [("headers-0.bin", 0, 4_099), ("headers-586656.bin", 586_656, 589_289)] {
        let Some(headers) = real_headers(name) else { return };
        let mut world = main_network(first, &headers[0]);
        headers.chunks(2_016).for_each(|part| send(&mut world, part).unwrap());
        let tip = world.status().tip;
        assert_eq!((tip.height, tip.hash), (last, headers.last().unwrap().block_hash().to_string()));
    }
}

#[test]
fn all_real_retargets_are_computed() {
    let Some(path) = real("retargets.json") else { return };
    let cases: Vec<Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    assert_eq!(cases.len(), 8);
    for case in cases {
        let [first, last, next] = ["first", "last", "next"]
            .map(|name| deserialize_hex::<Header>(case[name]["header"].as_str().unwrap()).unwrap());
        assert_eq!(next_bits(Network::Bitcoin, first.time, &last), next.bits);
        let target = |began| {
            bitcoin::Target::from(next_bits(Network::Bitcoin, began, &last)).difficulty_float()
                / last.difficulty_float()
        };
        assert!(
            (target(0) - 0.25).abs() < 1e-4 && (target(u32::MAX) - 4.0).abs() < 1e-3,
            "a retarget is limited to a factor of four"
        );
    }
}

#[test]
fn too_little_work_and_a_wrong_retarget_are_refused() {
    let Some(headers) = real_headers("headers-586656.bin") else { return };
    let mut world = main_network(586_656, &headers[0]);
    send(&mut world, &headers[..2_015]).unwrap();
    for place in [2_015, 2_016] {
        let (real, easiest) = (headers[place], CompactTarget::from_consensus(0x207f_ffff));
        let mut cheap = (0..).map(|nonce| Header { bits: easiest, nonce, ..real });
        let cheap = cheap.find(|it| it.validate_pow(it.target()).is_ok()).unwrap();
        let other_period = Header { bits: headers[4_031 - place].bits, ..real };
        let unmined = Header { nonce: real.nonce + 1, ..real };
        for (header, code) in [
            (cheap, "WrongTarget"),
            (other_period, "WrongTarget"),
            (unmined, "TooLittleWork"),
            (headers[place + 1], "ParentUnknown"),
        ] {
            assert_eq!(send(&mut world, &[header]), Err(code.into()));
        }
        send(&mut world, &[real]).unwrap();
    }
    assert_eq!(send(&mut world, &[Header { nonce: 0, ..headers[2] }]), Err("TooLittleWork".into()));
    send(&mut world, &headers[2_017..]).unwrap();
    assert_eq!(send(&mut world, &[Header { nonce: 0, ..headers[2] }]), Err("ForkTooDeep".into()));
}

#[test]
fn each_transaction_of_a_real_block_has_a_proof() {
    let Some(path) = real("block-866342.bin.zst") else { return };
    let block: Block =
        deserialize(&synod_tools::command("zstd").arg("-dc").arg(path).output().unwrap().stdout).unwrap();
    // The block's height is not that of a checkpoint, and its proofs do not depend on it.
    let mut world = main_network(0, &block.header);
    let proofs = Proof::all_of(&block, &Vec::from_iter(0..block.txdata.len()));
    assert!(proofs.len() > 1_000);
    for (proof, other) in proofs.iter().zip(proofs.iter().cycle().skip(1)) {
        prove(&mut world, proof).unwrap();
        let misplaced = Proof { transaction: other.transaction.clone(), ..proof.clone() };
        let beyond = Proof { index: proof.index | 1 << proof.branch.len(), ..proof.clone() };
        [misplaced, beyond].iter().for_each(|wrong| assert_eq!(prove(&mut world, wrong), Err("ProofNotValid".into())));
    }
}

#[test]
fn the_times_of_headers_are_bounded() {
    let mut world = world();
    let tip = world.chain.blocks.last().unwrap().header;
    let at = |time| {
        let mut headers = (0..).map(|nonce| Header { prev_blockhash: tip.block_hash(), time, nonce, ..tip });
        [headers.find(|it| it.validate_pow(it.target()).is_ok()).unwrap()]
    };
    let (median, late) = (tip.time - 5 * 600, tip.time + 7_201);
    assert_eq!(
        [send(&mut world, &at(median)), send(&mut world, &at(late))],
        [Err("HeaderTooOld".into()), Err("HeaderTooNew".into())]
    );
    world.wait(1);
    assert_eq!([send(&mut world, &at(median + 1)), send(&mut world, &at(late))], [Ok(()), Ok(())]);
}

/// A real transaction of 64 bytes ends with the ID of a forged payment, and so looks like an inner node above it. The forger would have to find an ID
/// that fits the transaction's form, so this test puts the 64 bytes into the tree directly.
#[test]
fn a_transaction_of_64_bytes_proves_nothing() {
    let mut world = world();
    let payment = world.deposit(2, 200_000);
    world.chain.mine(0, |_, _| true);
    let block = world.chain.blocks.last().unwrap().clone();
    let mut forged = Proof::all_of(&block, &[1]).remove(0);
    assert_eq!(forged.transaction.compute_txid(), payment.txid);
    let mut small: Transaction = forged.transaction.clone();
    small.output[0].script_pubkey = ScriptBuf::from(vec![0x51; 4]);
    assert_eq!(small.base_size(), 64);

    let inner = bitcoin::Txid::hash(&[[7; 32], payment.txid.to_byte_array()].concat()).to_byte_array();
    let coinbase = block.txdata[0].compute_txid().to_byte_array();
    for (leaf, transaction, index, branch) in [
        (inner, forged.transaction.clone(), 3, vec![[7; 32], coinbase]),
        (small.compute_txid().to_byte_array(), small, 1, vec![coinbase]),
    ] {
        let merkle_root = bitcoin::TxMerkleNode::hash(&[coinbase, leaf].concat());
        let mut headers = (0..).map(|nonce| Header { merkle_root, nonce, ..block.header });
        let header = headers.find(|it| it.validate_pow(it.target()).is_ok()).unwrap();
        let before = world.state.clone();
        send(&mut world, &[header]).unwrap();
        forged =
            Proof { block: header.block_hash(), transaction, index, branch, coinbase_branch: vec![leaf], ..forged };
        assert_eq!(prove(&mut world, &forged), Err("ProofNotValid".into()));
        assert_eq!(deposit_statuses(&mut world), ["minted"]);
        world.state = before;
    }
}

#[test]
fn a_shallow_private_branch_mints_nothing() {
    let mut world = world();
    let payment = world.deposit(2, 10_000_000);
    world.mine(7);
    assert_eq!(world.status().transaction.unwrap().confirmations, 5);
    world.chain.undo(7);
    world.chain.double_spend(payment.txid);
    world.mine(20);
    assert_eq!((deposit_statuses(&mut world).pop().unwrap(), world.balances.len()), ("confirming".into(), 1));
    assert!(world.status().transaction.is_none(), "the vault has moved on without it");
}

#[test]
fn an_old_tip_mints_nothing() {
    let mut world = world();
    world.deposit(2, 200_000);
    world.mine(7);
    world.chain.mine(0, |_, _| true);
    world.now = Time(world.now.0 + 4 * 3_600_000_000);
    world.run();
    assert!(has_alert(&mut world, "three hours old") && world.balances.len() == 1);
    world.mine(1);
    assert_eq!(world.balances.len(), 2);
}

#[test]
fn a_proof_on_a_losing_branch_replaces_no_other() {
    let mut world = world();
    world.deposit(2, 200_000);
    world.mine(3);
    let (real, scanned) = (world.chain.clone(), world.scanned.clone());
    world.chain.undo(1);
    world.mine(2);
    (world.chain, world.scanned) = (real, scanned);
    world.mine(5);
    assert_eq!(deposit_statuses(&mut world), ["minted"; 2]);
}

#[test]
fn members_cannot_propose_an_easy_checkpoint() {
    let review = |bits| {
        let genesis = bitcoin::constants::genesis_block(Network::Bitcoin).header;
        let mut settings = synod_regtest::settings("");
        settings["network"] = "main".into();
        settings["checkpoint"] = json!({"height": 0, "header": serialize_hex(&Header { bits: CompactTarget::from_consensus(bits), ..genesis })});
        (synod_bitcoin::kit().adapter)().review(b"", settings.to_string().as_bytes()).is_ok()
    };
    assert_eq!([0x1d00_ffff, 0x171f_0d9b, 0x1703_0ecd].map(review), [false, false, true]);
}
