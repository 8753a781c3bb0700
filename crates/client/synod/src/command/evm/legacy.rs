//! The import into a network of revision 1, which takes one block after the other.

use serde_json::json;

use super::export::Block;
use super::import::Import;
use super::upload::{START_AGAIN, TRANSACTIONS_AT_ONCE, Upload, header, signed};
use crate::failure::Failure;
use crate::output;

impl Import<'_> {
    /// Like [`Self::run`], but it cannot resume.
    pub(super) async fn block_by_block(&self) -> Result<Option<String>, Failure> {
        self.check_no_gap(0)?;
        self.create().await?;
        self.upload.allocate(&self.chain.genesis.accounts).await?;
        let progress = output::progress("importing blocks", self.chain.survey.last.number + 1);
        for block in self.chain.blocks()? {
            self.upload.send_alone(&block?).await?;
            progress.inc(1);
        }
        progress.finish_and_clear();
        self.upload.complete().await
    }
}

impl Upload {
    /// Sends one block, without steps.
    async fn send_alone(&self, block: &Block) -> Result<(), Failure> {
        self.post("blocks", header(block).to_string()).await?;
        for transactions in signed(block).chunks(TRANSACTIONS_AT_ONCE) {
            self.post("transactions", alloy_rlp::encode(transactions.to_vec())).await?;
        }
        if self.post("blocks/close", "").await?["hash"] != json!(block.header.hash_slow()) {
            return Err(Failure::new(format!("block {} has another result here", block.header.number), START_AGAIN));
        }
        Ok(())
    }
}
