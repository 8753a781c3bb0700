//! `synod contract open`: makes a contract public.

use serde_json::json;
use synod_evm::access_rules::PUBLIC_FACTORY;
use synod_evm::jsonrpc::SET_RULES;

use super::node::{Contract, NONE};
use crate::cli::{ContractChangeArgs, ContractOpenArgs, CreatedContracts};
use crate::failure::Failure;
use crate::output;

/// Neither choice is safe for every factory, so the command assumes none.
const CREATED_HINT: &str = "add --created public if everyone must read those contracts, such as the pairs of an exchange; \
                            add --created closed if they have secrets, such as tokens or vesting contracts";

pub async fn command(args: &ContractOpenArgs, json: bool) -> Result<(), Failure> {
    let ContractOpenArgs { change: ContractChangeArgs { contract, yes }, created } = args;
    let contract = Contract::open(contract).await?;
    let address = contract.address;
    let before = contract.protection().await?;
    contract.check_may_set_rules(&before)?;
    if before.is_factory && created.is_none() {
        let message = format!("{address} can create other contracts, and the command does not say what they are");
        return Err(Failure::new(message, CREATED_HINT));
    }
    // Where no contract starts closed, the created ones are public in any case.
    let (rules, subject) = if before.closes_contracts && *created == Some(CreatedContracts::Public) {
        (PUBLIC_FACTORY, format!("{address} and each contract that it creates"))
    } else {
        (NONE, address.to_string())
    };
    if !yes {
        output::confirm(&format!("Let every actor call {subject}, and read all events, including earlier ones?"))?;
    }
    let txid = contract.change(SET_RULES, json!(rules)).await?;
    if contract.protection().await?.rules.is_some() {
        let message = format!(
            "{address} has no rules of its own from {txid} on, but those that members have set for its code apply"
        );
        return Err(Failure::new(message, "members can change them in the instance's setting access.code"));
    }
    let result = json!({"contract": address, "txid": txid});
    output::json_or_text(json, &result, || format!("public from {txid} on: {subject}\n"))
}
