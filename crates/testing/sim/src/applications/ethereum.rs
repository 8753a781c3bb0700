//! What the applications need of Ethereum's tools: accounts, calls in the contract ABI, and JSON-RPC.

use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Signature, TxKind, U256, hex, keccak256};
use secp256k1::{Message, Secp256k1, SecretKey, SignOnly};
use serde_json::{Value, json};

use crate::adapters::{CHAIN_ID, INSTANCE};
use crate::check::{Checked, violated};
use crate::users::{Http, User};

/// An account, and the organisation that submits its transactions.
#[derive(Clone)]
pub struct Wallet<'t> {
    pub user: User<'t>,
    pub address: Address,
    key: SecretKey,
    curve: Secp256k1<SignOnly>,
    nonce: u64,
}

/// The receipt of a transaction, as its submitter reads it.
pub struct Receipt(pub Value);

/// A small ERC-20 token. The argument of its constructor is the supply.
pub const TOKEN: &str = include_str!("../../../../adapters/evm/tests/it/contracts/Token.json");

impl<'t> Wallet<'t> {
    /// A new account.
    pub fn new(user: User<'t>) -> Self {
        let curve = Secp256k1::signing_only();
        let key = SecretKey::from_byte_array(user.task.prng().bytes()).expect("almost all numbers are keys");
        let address = Address::from_raw_public_key(&key.public_key(&curve).serialize_uncompressed()[1..]);
        Self { user, address, key, curve, nonce: 0 }
    }

    /// Deploys a compiled contract, with these words as the arguments of its constructor.
    pub async fn deploy(&mut self, compiled: &str, arguments: &[B256]) -> Checked<Address> {
        let compiled: Value = serde_json::from_str(compiled).expect("the compiler writes JSON");
        let mut code =
            hex::decode(compiled["bytecode"].as_str().unwrap_or_default()).expect("it writes hexadecimal digits");
        code.extend(arguments.iter().flat_map(|word| word.0));
        let address = self.address.create(self.nonce);
        self.transact(TxKind::Create, code).await?.must_succeed()?;
        Ok(address)
    }

    /// Emits an event from a new contract. Its one indexed argument is this account, and `data` has the others.
    pub async fn emit(&mut self, signature: &str, data: &[u8]) -> Checked {
        use opcodes::{CALLER, CODECOPY, LOG2, PUSH0, PUSH1, PUSH32, STOP};
        const CODE_BYTES: u8 = 45;
        let size = u8::try_from(data.len()).expect("a few words");
        let copies_data = [PUSH1, size, PUSH1, CODE_BYTES, PUSH0, CODECOPY];
        let code =
            [&copies_data[..], &[CALLER, PUSH32], &keccak256(signature).0, &[PUSH1, size, PUSH0, LOG2, STOP]].concat();
        assert_eq!(code.len(), usize::from(CODE_BYTES), "the data follows the code");
        self.transact(TxKind::Create, [&code, data].concat()).await?.must_succeed()
    }

    /// Sends a transaction to a contract, and waits for its receipt.
    pub async fn send(&mut self, contract: Address, input: Vec<u8>) -> Checked<Receipt> {
        self.transact(contract.into(), input).await
    }

    async fn transact(&mut self, to: TxKind, input: Vec<u8>) -> Checked<Receipt> {
        let transaction = TxEip1559 {
            chain_id: CHAIN_ID,
            nonce: self.nonce,
            gas_limit: GAS,
            to,
            input: input.into(),
            ..TxEip1559::default()
        };
        self.nonce += 1;
        let digest = Message::from_digest(transaction.signature_hash().0);
        let (parity, compact) = self.curve.sign_ecdsa_recoverable(digest, &self.key).serialize_compact();
        let signed = transaction.into_signed(Signature::from_bytes_and_parity(&compact, i32::from(parity) == 1));
        let raw = hex::encode_prefixed(signed.encoded_2718());
        // After a long wait, a second copy may be refused because the first was executed. So the receipt decides.
        let sent = rpc(self.user, "eth_sendRawTransaction", json!([raw])).await?;
        match receipt(self.user, &json!(signed.hash().to_string())).await? {
            Value::Null => violated("a valid transaction gets a receipt", format!("the node has responded {sent:?}")),
            receipt => Ok(Receipt(receipt)),
        }
    }
}

impl Receipt {
    /// Whether the transaction has succeeded.
    pub fn is_success(&self) -> bool {
        self.0["status"] == "0x1"
    }

    pub fn must_succeed(&self) -> Checked {
        if self.is_success() { Ok(()) } else { violated("a valid transaction succeeds", self.0.to_string()) }
    }
}

/// Calls a method of JSON-RPC, and returns its result or its error.
pub async fn rpc(user: User<'_>, method: &str, params: Value) -> Checked<Result<Value, Value>> {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
    let reply = user.send(&Http::post(synod_evm::NAME, INSTANCE, body.to_string())).await?;
    match serde_json::from_slice::<Value>(&reply.body) {
        Ok(mut response) if response.get("result").is_some() => Ok(Ok(response["result"].take())),
        Ok(mut response) if reply.status == 200 => Ok(Err(response["error"].take())),
        _ => violated("JSON-RPC gets a response", format!("{method}: {}", String::from_utf8_lossy(&reply.body))),
    }
}

/// Like [`rpc`], for a call that must succeed.
pub async fn result(user: User<'_>, method: &str, params: Value) -> Checked<Value> {
    rpc(user, method, params).await?.or_else(|error| violated("a valid call succeeds", format!("{method}: {error}")))
}

/// The receipt of the transaction with this hash, or null.
pub async fn receipt(user: User<'_>, hash: &Value) -> Checked<Value> {
    result(user, "eth_getTransactionReceipt", json!([hash])).await
}

/// The parameters of `eth_call` for this input.
pub fn call_of(contract: Address, input: &[u8]) -> Value {
    json!([{"to": contract.to_string(), "data": hex::encode_prefixed(input)}, "latest"])
}

/// Calls a view with one argument, which returns a number.
pub async fn view(user: User<'_>, contract: Address, signature: &str, argument: B256) -> Checked<u64> {
    let word = result(user, "eth_call", call_of(contract, &input(signature, &[argument]))).await?;
    match word.as_str().map(str::parse::<U256>) {
        Some(Ok(number)) => Ok(number.saturating_to()),
        _ => violated("a view returns its value", format!("{signature}: {word}")),
    }
}

/// The balance of `owner` in a token.
pub async fn balance(user: User<'_>, token: Address, owner: Address) -> Checked<u64> {
    view(user, token, "balanceOf(address)", owner.into_word()).await
}

/// Sets access rules. Their only reader is the organisation of `manager`, which has deployed the contract.
pub async fn protect(manager: User<'_>, contract: Address, mut rules: Value) -> Checked {
    rules["readers"] = json!([manager.actor.id.to_hex()]);
    result(manager, "access_setRules", json!([contract.to_string(), rules])).await.map(drop)
}

/// A number as an argument.
pub fn word(number: u64) -> B256 {
    U256::from(number).into()
}

/// The input for a function whose arguments are single words.
pub fn input(signature: &str, arguments: &[B256]) -> Vec<u8> {
    keccak256(signature)[..4].iter().copied().chain(arguments.iter().flat_map(|word| word.0)).collect()
}

/// The input for a function whose first argument is `bytes` or a `string`, and whose others are single words.
pub fn input_with_bytes(signature: &str, first: &[u8], others: &[B256]) -> Vec<u8> {
    let offset = word(32 * (1 + others.len() as u64));
    let mut input = input(signature, &[&[offset], others, &[word(first.len() as u64)]].concat());
    input.extend(first);
    input.resize(4 + (input.len() - 4).next_multiple_of(32), 0);
    input
}

/// Enough for a deployment.
const GAS: u64 = 2_000_000;

mod opcodes {
    pub const STOP: u8 = 0x00;
    pub const CALLER: u8 = 0x33;
    pub const CODECOPY: u8 = 0x39;
    pub const PUSH0: u8 = 0x5f;
    pub const PUSH1: u8 = 0x60;
    pub const PUSH32: u8 = 0x7f;
    pub const LOG2: u8 = 0xa2;
}
