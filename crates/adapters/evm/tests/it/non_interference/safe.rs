//! Safes with one owner.

use alloy_primitives::{Address, B256, Bytes};

use super::abi::{Argument, Message, arguments};
use super::chain::{Chain, Party};

/// The contracts that all Safes share.
pub struct SafeFactory {
    factory: Address,
    singleton: Address,
    handler: Address,
}

#[derive(Clone, Copy)]
pub struct Safe {
    pub address: Address,
    pub owner: Party,
}

/// How a Safe runs a message.
#[derive(Clone, Copy)]
pub enum Operation {
    Call = 0,
    DelegateCall = 1,
}

impl SafeFactory {
    /// The singleton is `SafeL2`, which logs each transaction with its input.
    pub fn deploy(chain: &mut Chain, deployer: Party) -> Self {
        Self {
            factory: chain.deploy(deployer, "SafeProxyFactory", &[]),
            singleton: chain.deploy(deployer, "SafeL2", &[]),
            handler: chain.deploy(deployer, "CompatibilityFallbackHandler", &[]),
        }
    }

    /// The new Safe has the preset `safe` through its code hash.
    pub fn create(&self, chain: &mut Chain, owner: Party) -> Safe {
        let owners = Argument::Array(vec![owner.address().into()]);
        let setup = Message::new(
            self.singleton,
            "setup(address[],uint256,address,bytes,address,address,uint256,address)",
            &arguments![owners, 1, Address::ZERO, "", self.handler, Address::ZERO, 0, Address::ZERO],
        );
        let signature = "createProxyWithNonce(address,bytes,uint256)";
        let receipt = chain.send(owner, Message::new(self.factory, signature, &arguments![setup.to, setup.input, 0]));
        // The first log is the new Safe's `SafeSetup`.
        Safe { address: serde_json::from_value(receipt["logs"][0]["address"].clone()).unwrap(), owner }
    }
}

impl Safe {
    /// The message with which the owner makes the Safe run `inner`.
    pub fn execute(self, operation: Operation, inner: Message) -> Message {
        // A signature of type 1 is valid if the owner that it names is the caller.
        let signature = Bytes::from([&self.owner.address().into_word()[..], &B256::ZERO[..], &[1]].concat());
        Message::new(
            self.address,
            "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)",
            &arguments![inner.to, 0, inner.input, operation as u64, 0, 0, 0, Address::ZERO, Address::ZERO, signature],
        )
    }
}
