//! Contracts that tools expect on every chain.
//!
//! On other chains, they were deployed by transactions without replay protection, which live instances refuse. They are
//! therefore part of genesis. `contracts/` contains their sources.

use alloy_consensus::Transaction as _;
use alloy_eips::eip2935::{HISTORY_STORAGE_ADDRESS, HISTORY_STORAGE_CODE};
use alloy_primitives::{Address, Bytes, address, bytes, keccak256};
use serde::Deserialize;
use synod_kv::{Lookup, Tx};

use super::alloc::Alloc;
use super::maps::Maps;
use super::settle::put_account;
use crate::error::StateError;
use crate::formats::account::Account;
use crate::formats::hex;
use crate::formats::signed::Envelope;

/// The deterministic deployment proxy: the call data is a salt and init code for CREATE2.
pub(crate) const CREATE2_PROXY: Address = address!("0x4e59b44847b379578588920cA78FbF26c0B4956C");
static CREATE2_PROXY_CODE: Bytes = bytes!(
    "0x7fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffe03601600081602082378035828234f58015156039578182fd5b8082525050506014600cf3"
);

/// The same code, at the address from which Safe deploys its contracts.
pub(crate) const SAFE_SINGLETON_FACTORY: Address = address!("0x914d7Fec6aaC8cd542e72Bca78B30650d45643d7");

/// The deployer that Hardhat Ignition uses. Its licence keeps it out of genesis, so users [deploy it](deploys_createx).
pub(crate) const CREATEX: Address = address!("0xba5Ed099633D3B313e4D5F7bdc1305d3c28ba5Ed");

/// Many calls in one.
pub(crate) const MULTICALL3: Address = address!("0xcA11bde05977b3631167028862bE2a173976CA11");
const MULTICALL3_JSON: &str = include_str!("../../contracts/Multicall3.json");

/// The registry of interface implementers (ERC-1820).
const ERC1820_REGISTRY: Address = address!("0x1820a4B7618BdE71Dce8cdc73aAB6C95905faD24");
const ERC1820_REGISTRY_HEX: &str = include_str!("../../contracts/Erc1820Registry.hex");

/// The addresses of all contracts that the nodes install, in genesis or later.
pub(crate) const ADDRESSES: [Address; 8] = [
    CREATE2_PROXY,
    SAFE_SINGLETON_FACTORY,
    HISTORY_STORAGE_ADDRESS,
    MULTICALL3,
    ERC1820_REGISTRY,
    SOURCES,
    BONDS_ADDRESS,
    REGISTRY,
];

/// The contract of [`crate::live::sources`]. Live instances have it from revision 2 on.
pub(crate) const SOURCES: Address = address!("0x0000000000000000000000000000000000005050");

/// The address of the contract that holds the bonds of nodes. It has code once members have set a bond.
pub const BONDS_ADDRESS: Address = address!("0xb0d0000000000000000000000000000000000000");

/// The address of the [registry](crate::execution::registry). Live instances have it from revision 3 on.
pub(crate) const REGISTRY: Address = address!("0x0000000000000000000000000000000000005052");

/// Whether this is one of the presigned transactions that create [`CREATEX`] on every chain, and so have no chain ID.
///
/// Live instances accept them from revision 4 on. Their replay is the purpose of their signer.
pub(crate) fn deploys_createx(transaction: &Envelope, sender: Address) -> bool {
    transaction.chain_id().is_none() && transaction.is_create() && sender.create(transaction.nonce()) == CREATEX
}

/// Adds the contracts whose addresses are missing in `alloc`.
pub(crate) fn add(alloc: &mut Alloc) {
    let contracts = [
        (CREATE2_PROXY, CREATE2_PROXY_CODE.clone()),
        (SAFE_SINGLETON_FACTORY, CREATE2_PROXY_CODE.clone()),
        (HISTORY_STORAGE_ADDRESS, HISTORY_STORAGE_CODE.clone()),
        (MULTICALL3, compiled(MULTICALL3_JSON)),
        (ERC1820_REGISTRY, hex::data(ERC1820_REGISTRY_HEX.trim()).expect("the file is hexadecimal, see the test")),
    ];
    for (address, code) in contracts {
        // A contract's nonce begins at 1 (EIP-161).
        alloc.add(address, 1, code);
    }
}

/// Gives a running instance the compiled `contract` at `address`, unless that has code.
pub(crate) fn install(tx: &mut Tx<'_>, maps: &Maps, address: Address, contract: &str) -> Result<(), StateError> {
    install_code(tx, maps, address, &compiled(contract)).map(drop)
}

/// Like [`install`], with runtime code. Returns whether the address was free.
pub(crate) fn install_code(tx: &mut Tx<'_>, maps: &Maps, address: Address, code: &[u8]) -> Result<bool, StateError> {
    let account = tx.get(&maps.accounts, address.as_slice()).map(|record| Account::decode(record.as_slice()));
    let account = account.transpose()?.unwrap_or_default();
    if account.code_hash.is_none() {
        let code_hash = keccak256(code);
        if !tx.has(&maps.code, code_hash.as_slice()) {
            tx.put(&maps.code, code_hash.as_slice(), code);
        }
        put_account(tx, maps, address, &Account { nonce: 1, code_hash: Some(code_hash), ..account });
    }
    Ok(account.code_hash.is_none())
}

/// The runtime code that the compiler made.
pub(crate) fn compiled(json: &str) -> Bytes {
    #[derive(Deserialize)]
    struct Compiled {
        runtime: hex::Data,
    }

    let compiled: Compiled = serde_json::from_str(json).expect("the compiler wrote this file, see the test");
    compiled.runtime.0
}

#[cfg(test)]
mod tests {
    use alloy_primitives::b256;

    use super::*;

    #[test]
    fn development_contracts_have_their_usual_addresses() {
        let mut alloc = Alloc::default();
        add(&mut alloc);
        let code = |address| &alloc.0[&hex::Key(address)].code.0;
        assert_eq!(alloc.len(), 5);
        // The code hash on Ethereum mainnet.
        let registry = b256!("0xf0aa940bb32e37c5f7268b53acc48c7cdd148cd0fc196f30faa00a4d66c0443a");
        assert_eq!(keccak256(code(ERC1820_REGISTRY)), registry);
        assert!(code(MULTICALL3).len() > 1_000);
    }
}
