//! `synod evm import`.

mod export;
mod genesis;

use alloy_consensus::Transaction;
use alloy_eips::eip2718::Encodable2718 as _;
use alloy_genesis::Genesis;
use alloy_primitives::{B256, Bytes};
use serde_json::{Map, Value, json};
use synod_client::governance::Governance;
use synod_client::{Client, Request};
use synod_governance::document::Document;

use crate::cli::{EvmCommand, EvmImportArgs};
use crate::failure::{Failure, Hint};
use crate::output;
use export::Block;

/// The most slots of one account, and the most transactions, in one request.
const SLOTS_AT_ONCE: usize = 5_000;
const TRANSACTIONS_AT_ONCE: usize = 100;

/// The size at which accounts are sent, in bytes of JSON.
const ALLOC_BYTES_FULL: usize = 1 << 20;

const START_AGAIN: &str = "check that both files belong to one chain, and import again with another --instance";

/// Imports a chain.
///
/// # Errors
/// If a file is invalid, no node responds, or the nodes compute another block or state.
pub async fn evm(EvmCommand::Import(args): EvmCommand, json: bool) -> Result<(), Failure> {
    let EvmImportArgs { network, genesis, chain, instance } = args;
    let genesis = export::genesis(&genesis)?;
    let first = export::genesis_block(&genesis);
    let Survey { blocks, transactions, head, merge } =
        Survey::of(genesis.config.chain_id, &first, export::blocks(&chain)?)?;
    let client = network.client()?;
    let proposal =
        proposal(&client, json!({"name": instance, "chain_id": genesis.config.chain_id, "continues": head})).await?;

    let import = Import { client, path: format!("/app/evm/{instance}") };
    let create = json!({"chain_id": genesis.config.chain_id, "forks": export::forks(&genesis.config, merge)});
    import.send(Request::put(&import.path, create.to_string())).await?;
    import.allocate(&genesis).await?;
    let progress = output::progress("importing blocks", blocks);
    for block in [Ok(first)].into_iter().chain(export::blocks(&chain)?) {
        import.block(&block?).await?;
        progress.inc(1);
    }
    progress.finish_and_clear();
    let completed = import.post("complete", "").await?;
    if completed["verified"] != true {
        let flaw = completed["flaw"].as_str().unwrap_or("it is not verified");
        let message = format!("{instance} has all blocks, but cannot become live: {flaw}");
        return Err(Failure::new(message, "you can still read the instance at the gateway"));
    }
    if json {
        let facts = json!({"instance": instance, "blocks": blocks, "transactions": transactions, "head": head, "proposal": proposal});
        return output::json(&facts);
    }
    eprintln!("imported {blocks} blocks with {transactions} transactions as {instance}; the last one is {head}");
    eprintln!("hint: to accept new transactions there, save the output and run synod proposal submit FILE as a member");
    output::text(&proposal)
}

/// What a first pass over the blocks has found. It also finds broken files before they use up a name.
struct Survey {
    blocks: u64,
    transactions: usize,
    head: B256,
    /// The first block under proof of stake.
    merge: Option<u64>,
}

impl Survey {
    fn of(chain_id: u64, first: &Block, rest: impl Iterator<Item = Result<Block, Failure>>) -> Result<Self, Failure> {
        let merge = first.header.difficulty.is_zero().then_some(0);
        let mut survey = Self { blocks: 1, transactions: 0, head: first.header.hash_slow(), merge };
        for block in rest {
            let Block { header, body } = block?;
            if header.parent_hash != survey.head {
                let message = format!(
                    "block {} does not follow block {} with the hash {}",
                    header.number,
                    survey.blocks - 1,
                    survey.head
                );
                return Err(Failure::new(
                    message,
                    "check that both files belong to one chain, and export it from its first block",
                ));
            }
            if let Some(other) = body.transactions.iter().filter_map(Transaction::chain_id).find(|id| *id != chain_id) {
                let message = format!("block {} has a transaction for chain {other}, not {chain_id}", header.number);
                return Err(Failure::new(message, "check chainId in the genesis file"));
            }
            survey.blocks += 1;
            survey.transactions += body.transactions.len();
            survey.head = header.hash_slow();
            survey.merge = survey.merge.or(header.difficulty.is_zero().then_some(header.number));
        }
        Ok(survey)
    }
}

/// The proposal that adds `instance` to the settings in force.
async fn proposal(client: &Client, instance: Value) -> Result<String, Failure> {
    let toml = Governance::new(client).agreed_constitution().await?.view.toml;
    let document =
        Document::parse(&toml).map_err(|_| "the constitution is not valid").hint("check the versions of the nodes")?;
    let evm = document.constitution().adapters.iter().find(|adapter| adapter.name.as_str() == synod_evm::NAME);
    let mut settings: Value = evm.and_then(|evm| serde_json::from_slice(&evm.settings).ok()).unwrap_or_default();
    let instances = settings.get_mut("instances").and_then(Value::as_array_mut);
    instances.ok_or("the network has no adapter evm").hint("choose another network")?.push(instance);
    let settings = toml::Value::from(format!("{settings:#}"));
    Ok(format!("[[action]]\naction = \"set_adapter\"\nname = \"evm\"\nsettings = {settings}\n"))
}

struct Import {
    client: Client,
    path: String,
}

impl Import {
    async fn allocate(&self, genesis: &Genesis) -> Result<(), Failure> {
        let (mut accounts, mut size) = (Map::new(), 0);
        for (address, account) in &genesis.alloc {
            let slots: Vec<_> =
                account.storage.iter().flatten().map(|(slot, word)| (slot.to_string(), json!(word))).collect();
            for slots in slots.chunks(SLOTS_AT_ONCE).chain(slots.is_empty().then_some(&[][..])) {
                let (nonce, code) = (account.nonce.unwrap_or_default(), account.code.clone().unwrap_or_default());
                let part = json!({"balance": account.balance, "nonce": nonce, "code": code, "storage": Map::from_iter(slots.to_vec())});
                size += part.to_string().len();
                accounts.insert(address.to_string(), part);
                // The next part of this account has the same key.
                if size >= ALLOC_BYTES_FULL || slots.len() == SLOTS_AT_ONCE {
                    self.post("alloc", Value::from(std::mem::take(&mut accounts)).to_string()).await?;
                    size = 0;
                }
            }
        }
        self.post("alloc", Value::from(accounts).to_string()).await.map(drop)
    }

    async fn block(&self, Block { header, body }: &Block) -> Result<(), Failure> {
        let mut object = json!(header);
        (object["uncles"], object["withdrawals"]) = (json!(body.ommers), json!(body.withdrawals));
        self.post("blocks", object.to_string()).await?;
        for transactions in body.transactions.chunks(TRANSACTIONS_AT_ONCE) {
            let signed: Vec<Bytes> = transactions.iter().map(|transaction| transaction.encoded_2718().into()).collect();
            self.post("transactions", alloy_rlp::encode(signed)).await?;
        }
        if self.post("blocks/close", "").await?["hash"] != json!(header.hash_slow()) {
            return Err(Failure::new(format!("block {} has another result here", header.number), START_AGAIN));
        }
        Ok(())
    }

    async fn post(&self, step: &str, body: impl Into<bytes::Bytes>) -> Result<Value, Failure> {
        self.send(Request::post(format!("{}/{step}", self.path), body)).await
    }

    async fn send(&self, request: Request) -> Result<Value, Failure> {
        let response = self.client.send(request).await?;
        if !response.is_success() {
            let hint = response.error().and_then(|error| error.hint);
            return Err(Failure::new(response.summary(), hint.unwrap_or_else(|| START_AGAIN.into())));
        }
        serde_json::from_slice(&response.body).hint("check that client and nodes have the same version")
    }
}
