//! The errors of the adapter.

use serde_json::json;
use synod_worker::Reply;

/// Why a request was refused. The response is `{"error":{"code","message","hint"}}`, with the variant as the code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the request is not valid")]
    RequestNotValid,
    #[error("the account is not an Ethereum address")]
    AccountNotValid,
    #[error("members have not configured the custody of bitcoin")]
    CustodyNotConfigured,
    #[error("the nodes have no key that they can sign with")]
    KeyNotReady,
    #[error("there is no vault yet")]
    VaultNotFunded,
    #[error("the vault is undone or spent, so it proves no reserves")]
    VaultHalted,
    #[error("this actor has too many deposit addresses")]
    TooManyAddresses,
    #[error("the block before a header is unknown")]
    ParentUnknown,
    #[error("a header forks the chain too far below its tip")]
    ForkTooDeep,
    #[error("a header has another target than its place requires")]
    WrongTarget,
    #[error("the hash of a header does not meet its target")]
    TooLittleWork,
    #[error("the time of a header is not after the median of the eleven before it")]
    HeaderTooOld,
    #[error("the time of a header is more than two hours after the ledger's")]
    HeaderTooNew,
    #[error("the block of the proof is not on the best chain")]
    BlockUnknown,
    #[error("the proof does not show that the block has the transaction")]
    ProofNotValid,
    #[error("no ceremony or round takes this message")]
    MessageNotAwaited,
}

impl Refusal {
    pub fn reply(self) -> Reply {
        let (status, hint) = match self {
            Self::RequestNotValid => (400, "the manual's page on bitcoin lists the requests"),
            Self::AccountNotValid => (400, "write 0x and 40 hexadecimal digits, not all of them 0"),
            Self::CustodyNotConfigured => (409, "members set the settings of the adapter bitcoin (action set_adapter)"),
            Self::KeyNotReady | Self::VaultNotFunded | Self::VaultHalted => {
                (409, "synod bitcoin status shows what is missing")
            }
            Self::TooManyAddresses => (409, "use an existing address"),
            Self::ParentUnknown => (409, "send the earlier headers first; they must lead to the checkpoint"),
            Self::ForkTooDeep | Self::WrongTarget | Self::TooLittleWork | Self::HeaderTooOld => {
                (400, "check that bitcoind follows the network in the settings")
            }
            Self::HeaderTooNew => (409, "send it again later, and check the clocks"),
            Self::BlockUnknown => (409, "send its header first"),
            Self::ProofNotValid => {
                (400, "both branches must lead to the root, and neither transaction may have 64 bytes")
            }
            Self::MessageNotAwaited => (409, "none is needed: the holder reads the state again"),
        };
        let error = json!({"code": format!("{self:?}"), "message": self.to_string(), "hint": hint});
        Reply::json(status, json!({"error": error}).to_string())
    }
}
