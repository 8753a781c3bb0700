//! `synod evm import`.

mod authority;
mod export;
mod genesis;
mod upload;

use std::path::Path;

use alloy_consensus::{Header, Transaction};
use alloy_genesis::Genesis;
use alloy_primitives::B256;
use serde_json::{Value, json};
use synod_client::Client;
use synod_client::governance::Governance;

use crate::cli::{EvmCommand, EvmImportArgs};
use crate::command::constitution_text::parse_constitution;
use crate::failure::{Failure, Hint};
use crate::output;
use authority::{CODE_SIZE_DEFAULT, Rules};
use export::Block;
use upload::{Described, Upload};

const ONE_CHAIN: &str = "check that both files belong to one chain, and export it from its first block";
const OTHER_NAME: &str = "choose another name with --instance";
const REVISE: &str = r#"members set "revision": 2 in the settings of the adapter evm, which needs protocol 5"#;

/// Imports a chain, or the rest of it.
///
/// # Errors
/// If a file is invalid, no node responds, or the nodes compute another block or state.
pub async fn evm(EvmCommand::Import(args): EvmCommand, json: bool) -> Result<(), Failure> {
    let EvmImportArgs { network, genesis, chain, instance } = args;
    let (genesis, rules) = export::genesis(&genesis)?;
    let (first, chain_id) = (export::genesis_block(&genesis, &chain)?, genesis.config.chain_id);
    let survey = Survey::of(chain_id, &rules, &first, export::blocks(&chain)?)?;
    let (blocks, transactions, head) = (survey.last.number + 1, survey.transactions, rules.hash(&survey.last));

    let client = network.client()?;
    let mut settings = settings(&client).await?;
    let has_steps = settings["revision"].as_u64() >= Some(2);
    if rules.has_authority() && !has_steps {
        return Err(Failure::new("this network imports no blocks of Clique, IBFT or QBFT yet", REVISE));
    }
    let mut live = json!({"name": instance, "chain_id": chain_id, "continues": head});
    let code_size_max = rules.code_size_max(&survey.last);
    if code_size_max > CODE_SIZE_DEFAULT {
        live["code_size_max"] = code_size_max.into();
    }
    let instances = settings.get_mut("instances").and_then(Value::as_array_mut);
    instances.ok_or("the network has no adapter evm").hint("choose another network")?.push(live);
    let settings = toml::Value::from(format!("{settings:#}"));
    let proposal = format!("[[action]]\naction = \"set_adapter\"\nname = \"evm\"\nsettings = {settings}\n");

    let import = Import { genesis, rules, first, chain: &chain, survey };
    let mut upload = Upload::new(client, &instance);
    let flaw = if has_steps { import.in_steps(&mut upload).await? } else { import.block_by_block(&upload).await? };
    if let Some(flaw) = flaw {
        let message = format!("{instance} has the blocks of the file, but cannot become live: {flaw}");
        return Err(Failure::new(
            message,
            if has_steps {
                "check forks and rewards in the genesis file; you can still read the instance at the gateway"
            } else {
                REVISE
            },
        ));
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
    transactions: usize,
    last: Header,
    /// The first block under proof of stake.
    merge: Option<u64>,
}

impl Survey {
    fn of(
        chain_id: u64,
        rules: &Rules,
        first: &Block,
        rest: impl Iterator<Item = Result<Block, Failure>>,
    ) -> Result<Self, Failure> {
        let merge =
            |header: &Header| (header.difficulty.is_zero() && !rules.is_of_authority(header)).then_some(header.number);
        // GoQuorum marks its private transactions with chain 1.
        let is_foreign = |id: &u64| *id != chain_id && !(rules.is_quorum && *id == 1);
        let mut survey = Self { transactions: 0, last: first.header.clone(), merge: merge(&first.header) };
        for block in rest {
            let (Block { header, body }, parent) = (block?, rules.hash(&survey.last));
            if (header.parent_hash, header.number) != (parent, survey.last.number + 1) {
                let (number, before) = (header.number, survey.last.number);
                return Err(Failure::new(
                    format!("block {number} does not follow block {before} with the hash {parent}"),
                    ONE_CHAIN,
                ));
            }
            if let Some(other) = body.transactions.iter().filter_map(Transaction::chain_id).find(is_foreign) {
                let message = format!("block {} has a transaction for chain {other}, not {chain_id}", header.number);
                let quorum = if other == 1 { r#"; for GoQuorum, add "isQuorum": true to its config"# } else { "" };
                return Err(Failure::new(message, format!("check chainId in the genesis file{quorum}")));
            }
            survey.transactions += body.transactions.len();
            survey.merge = survey.merge.or(merge(&header));
            survey.last = header;
        }
        Ok(survey)
    }
}

/// The adapter's settings in force.
async fn settings(client: &Client) -> Result<Value, Failure> {
    let toml = Governance::new(client).agreed_constitution().await?.view.toml;
    let constitution = parse_constitution(&toml, "check the versions of the nodes")?;
    let evm = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == synod_evm::NAME);
    Ok(evm.and_then(|evm| serde_json::from_slice(&evm.settings).ok()).unwrap_or_default())
}

struct Import<'a> {
    genesis: Genesis,
    rules: Rules,
    first: Block,
    chain: &'a Path,
    survey: Survey,
}

impl Import<'_> {
    /// Sends what the instance lacks. Returns the reason if it cannot become live.
    async fn in_steps(&self, upload: &mut Upload) -> Result<Option<String>, Failure> {
        let mut blocks = self.blocks()?;
        let progress = || output::progress("importing blocks", self.survey.last.number + 1);
        let progress = match upload.describe().await? {
            Some(Described { complete: None, .. }) => {
                return Err(Failure::new("a live instance has this name", OTHER_NAME));
            }
            Some(Described { chain_id, .. }) if chain_id != self.genesis.config.chain_id => {
                return Err(Failure::new(format!("an import of chain {chain_id} has this name"), OTHER_NAME));
            }
            Some(Described { head: Some(head), complete, flaw, .. }) => {
                let known = blocks.nth(usize::try_from(head).unwrap_or(usize::MAX)).transpose()?;
                self.check_same(known.map(|block| self.rules.hash(&block.header)), upload.hash(head).await?, head)?;
                if complete == Some(true) {
                    let is_all = head == self.survey.last.number;
                    let short =
                        || Failure::new(format!("the import with this name has ended with block {head}"), OTHER_NAME);
                    return is_all.then_some(flaw).ok_or_else(short);
                }
                eprintln!("resuming after block {head}");
                progress().with_position(head + 1)
            }
            begun => {
                if begun.is_none() {
                    upload.create(&self.parameters()).await?;
                }
                upload.allocate(&self.genesis).await?;
                upload.hash_state("first").await?;
                progress()
            }
        };
        for block in blocks {
            upload.add(&block?, &self.rules).await?;
            progress.inc(1);
        }
        upload.flush().await?;
        progress.finish_and_clear();
        upload.hash_state("last").await?;
        upload.complete().await
    }

    fn check_same(&self, in_file: Option<B256>, imported: Option<B256>, head: u64) -> Result<(), Failure> {
        match in_file {
            None => Err(Failure::new(
                format!("the import has block {head}, but {} ends earlier", self.chain.display()),
                OTHER_NAME,
            )),
            Some(_) if in_file != imported => Err(Failure::new("an import of other blocks has this name", OTHER_NAME)),
            Some(_) => Ok(()),
        }
    }

    /// Like [`Self::in_steps`], for a network of revision 1. It cannot resume.
    async fn block_by_block(&self, upload: &Upload) -> Result<Option<String>, Failure> {
        upload.create(&self.parameters()).await?;
        upload.allocate(&self.genesis).await?;
        let progress = output::progress("importing blocks", self.survey.last.number + 1);
        for block in self.blocks()? {
            upload.send_alone(&block?).await?;
            progress.inc(1);
        }
        progress.finish_and_clear();
        upload.complete().await
    }

    fn parameters(&self) -> Value {
        json!({"chain_id": self.genesis.config.chain_id, "forks": export::forks(&self.genesis.config, self.survey.merge)})
    }

    fn blocks(&self) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
        Ok([Ok(self.first.clone())].into_iter().chain(export::blocks(self.chain)?))
    }
}
