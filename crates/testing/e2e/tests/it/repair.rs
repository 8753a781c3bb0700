//! A node fetches damaged records again from its peers.

use std::fs;
use std::os::unix::fs::FileExt;

use synod_e2e::{Sandbox, wait_until};
use synod_types::LogIndex;
use synod_types::chunk::{Scan, file_name};

#[test]
fn a_flipped_bit_is_repaired_while_running_and_at_a_start() {
    let sandbox = Sandbox::start();
    let mut client = sandbox.client(0);
    let written = [(); 2].map(|()| client.put("/app/log/1", "x".repeat(60_000)).unwrap());
    let receipt = format!("/node/receipt/{}", written[0].header("synod-txid").unwrap());

    let name = file_name(LogIndex(1));
    let path = sandbox.nodes[0].dir.join("ledger").join(&name);
    let at = wait_until("both blocks are on the node's disk", || {
        let records = Scan::new(fs::read(&path).unwrap().into()).unwrap().map_while(Result::ok);
        let large: Vec<_> = records.filter(|placed| placed.record.index.0 > 1 && placed.size > 60_000).collect();
        (large.len() == 2).then(|| large[0].offset + large[0].size / 2)
    });
    let right = fs::read(&path).unwrap()[at];
    let flip = || fs::File::options().write(true).open(&path).unwrap().write_all_at(&[right ^ 1], at as u64).unwrap();

    // The failed read has the file checked.
    flip();
    wait_until("the receipt is readable again", || (client.get(&receipt).unwrap().status == 200).then_some(()));
    wait_until("the status names the file", || {
        sandbox.synod(&["node", "status"]).stderr.contains(&format!("repaired its damaged file {name}")).then_some(())
    });

    // The sandbox starts a killed node again. Without a snapshot, it needs this record.
    let pid = sandbox.nodes[0].pid();
    synod_tools::kill("-STOP", [pid]);
    flip();
    synod_tools::kill("-KILL", [pid]);
    wait_until("the start has repaired the file", || (fs::read(&path).unwrap()[at] == right).then_some(()));
}
