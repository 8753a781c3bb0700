//! The two files of an old chain, read as the client that ran it did.
//!
//! A genesis file does not name its client. Its keys suggest candidates, and the first one that fits the blocks counts.

use std::path::Path;

use alloy_consensus::BlockBody;
use serde_json::Value;

use super::authority::Engine;
use super::dialect::Dialect;
use super::export::{self, Block};
use super::genesis::Genesis;
use super::keys;
use super::object::Object;
use super::survey::{ONE_CHAIN, Survey};
use crate::failure::Failure;

/// A genesis file and an export that fit together.
pub struct OldChain<'a> {
    pub genesis: Genesis,
    pub export: &'a Path,
    /// Block 0, unless the export begins after block 1. Such an export can only top up an import.
    pub first: Block,
    pub survey: Survey,
    /// The lines that the user should read before the import starts.
    pub notices: Vec<String>,
}

/// The largest genesis file, in bytes: some million accounts, from the state dump of a chain.
const GENESIS_BYTES_MAX: usize = 1 << 30;

impl<'a> OldChain<'a> {
    /// Reads and checks both files. If no client fits, the error is that of the most likely one.
    pub fn read(genesis_path: &Path, export: &'a Path) -> Result<Self, Failure> {
        let invalid = |reason: String| {
            let hint = "use the file with which the chain has run; it has config.chainId, gasLimit and difficulty";
            Failure::new(format!("{} is not valid: {reason}", genesis_path.display()), hint)
        };
        let text = synod_files::text(genesis_path, GENESIS_BYTES_MAX)?;
        let file = Object::parse(&text).map_err(invalid)?;
        let config = file.object("config").map_err(invalid)?;
        let candidates = Dialect::candidates(&config).map_err(invalid)?;
        let has_blocks = export::blocks(export)?.next().is_some();
        let read_as = |dialect| Self::survey(Genesis::read(&file, dialect).map_err(invalid)?, export);
        let mut chain = match read_as(candidates[0]) {
            Err(failure) if has_blocks => {
                let mut others = candidates[1..].iter().filter_map(|dialect| read_as(*dialect).ok());
                others.find(Self::is_plausible).ok_or(failure)?
            }
            result => result?,
        };
        if !has_blocks && let Some(mistake) = chain.genesis.accounts.mistake.take() {
            return Err(invalid(mistake));
        }
        chain.check_curve(&config)?;
        chain.notices = chain.describe(&file).map_err(invalid)?;
        Ok(chain)
    }

    /// The blocks from [`Self::first`] on. An export that has grown since the survey is cut off.
    pub fn blocks(&self) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
        let later = usize::try_from(self.survey.last.number - self.first.header.number).unwrap_or(usize::MAX);
        Ok(blocks_from(&self.first, self.export)?.take(later.saturating_add(1)))
    }

    /// The forks, as the adapter takes them.
    pub fn forks(&self) -> Vec<Value> {
        self.genesis.rules.forks.to_json(self.survey.merge)
    }

    fn survey(genesis: Genesis, export: &'a Path) -> Result<Self, Failure> {
        let first = first_block(&genesis, export)?;
        let survey = Survey::of(&genesis, blocks_from(&first, export)?)?;
        Ok(Self { genesis, export, first, survey, notices: Vec::new() })
    }

    /// Any chain of proof of work would pass for one of Raft, were it not for its timestamps.
    fn is_plausible(&self) -> bool {
        self.genesis.rules.engine != Some(Engine::Raft) || self.survey.has_nanoseconds()
    }

    /// Nodes would recover wrong senders from signatures on another curve.
    fn check_curve(&self, config: &Object<'_>) -> Result<(), Failure> {
        let is_foreign = config.text("ecCurve").is_some_and(|curve| curve != "secp256k1");
        if is_foreign && self.genesis.rules.dialect == Dialect::Besu && self.survey.transactions > 0 {
            let hint = "import only the state, with accounts whose keys are on secp256k1";
            return Err(Failure::new("Synod does not follow config.ecCurve: it verifies only secp256k1", hint));
        }
        Ok(())
    }

    fn describe(&self, file: &Object<'_>) -> Result<Vec<String>, String> {
        let rules = &self.genesis.rules;
        let mut lines = vec![format!("reading the genesis file as {} does", rules.dialect)];
        lines.extend(keys::describe(&keys::sort(file, rules, &self.survey.last)?, rules.dialect));
        let warnings = self.genesis.accounts.warnings().chain(self.survey.doubt.clone());
        lines.extend(warnings.map(|warning| format!("warning: {warning}")));
        Ok(lines)
    }
}

/// Releases of one client derive block 0 differently, so the one in the export counts if it has the same state.
fn first_block(genesis: &Genesis, export: &Path) -> Result<Block, Failure> {
    match export::blocks(export)?.next().transpose()? {
        Some(block) if block.header.number == 0 && block.header.state_root != genesis.header.state_root => {
            Err(Failure::new("block 0 has other accounts than the genesis file", ONE_CHAIN))
        }
        Some(block) if block.header.number != 1 => Ok(block),
        _ => {
            let withdrawals = genesis.header.withdrawals_root.map(|_| Default::default());
            Ok(Block::new(genesis.header.clone(), BlockBody { withdrawals, ..BlockBody::default() }))
        }
    }
}

fn blocks_from(first: &Block, export: &Path) -> Result<impl Iterator<Item = Result<Block, Failure>>, Failure> {
    let is_first = |block: &Block| block.header.number == first.header.number;
    let rest = export::blocks(export)?.skip_while(move |block| block.as_ref().is_ok_and(is_first));
    Ok([Ok(first.clone())].into_iter().chain(rest))
}
