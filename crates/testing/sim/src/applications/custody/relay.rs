//! An organisation's relay between a [`Chain`] and the adapter. It takes the steps of the gateway's relay, without bitcoind's RPC.

use bitcoin::block::Header;
use bitcoin::consensus::encode::serialize;
use bitcoin::{Block, ScriptBuf};
use serde::de::DeserializeOwned;
use synod_bitcoin::api::Watched;
use synod_bitcoin::{NAME, Watch};
use synod_regtest::Chain;
use synod_types::Encode;

use crate::check::{Checked, violated};
use crate::users::{Http, User};

#[derive(Clone)]
pub struct Relay<'t> {
    user: User<'t>,
    /// The blocks that it has searched, by height.
    scanned: Vec<Header>,
}

impl<'t> Relay<'t> {
    pub fn new(user: User<'t>, chain: &Chain) -> Self {
        Self { user, scanned: vec![chain.blocks[0].header] }
    }

    /// Sends the headers of the new blocks, and the proofs of what they have for the network.
    pub async fn follow(&mut self, chain: &Chain) -> Checked {
        let pairs = chain.blocks.iter().zip(&self.scanned);
        let known = pairs.take_while(|(block, scanned)| block.header == **scanned).count();
        let new: &[Block] = &chain.blocks[known..];
        let headers: Vec<u8> = new.iter().flat_map(|block| serialize(&block.header)).collect();
        request::<serde_json::Value>(self.user, &Http::post(NAME, "headers", headers)).await?;
        let Watched { scripts, outpoints } = request(self.user, &Http::get(NAME, "watched")).await?;
        let mut watch = Watch {
            scripts: scripts.iter().map(|script| ScriptBuf::from_hex(script).expect("it is a script")).collect(),
            outpoints: outpoints.iter().map(|outpoint| outpoint.parse().expect("it is an outpoint")).collect(),
        };
        for block in new.iter().filter(|block| block.txdata.len() > 1) {
            for proof in watch.scan(block) {
                request::<serde_json::Value>(self.user, &Http::post(NAME, "proofs", proof.to_bytes())).await?;
            }
        }
        self.scanned = chain.blocks.iter().map(|block| block.header).collect();
        Ok(())
    }
}

/// Sends a request to the adapter that must succeed.
pub async fn request<T: DeserializeOwned>(user: User<'_>, request: &Http) -> Checked<T> {
    let reply = user.send(request).await?;
    match serde_json::from_slice(&reply.body) {
        Ok(answer) if reply.status == 200 => Ok(answer),
        _ => violated("custody accepts valid requests", String::from_utf8_lossy(&reply.body)),
    }
}
