//! What a chain for unit tests needs beyond JSON-RPC: forged senders, edits of the state, empty blocks and `console.log`.
//!
//! **Nothing here checks a right.** No request and no call leads to this module, and no other module of the adapter names it.
//! Only `synod-development` does, which keeps its own state in the process of a sandbox. `testing/checks/src/zones.rs` tests both.

use alloy_primitives::{Address, B256, Bytes, U256, hex, keccak256};
use synod_kv::{State, Tx, WriteSet};
use synod_types::{ActorId, Decode as _, Encode as _, Seqno, Time, View};
use synod_worker::{ActorFacts, AdapterKit, BlockEnv, CallContext};

use crate::access::login::{Consent, Login, Token};
use crate::adapter::EvmAdapter;
use crate::call::{Action, Call};
use crate::chain::{Chain, Runtime};
pub use crate::execution::console_calls::ConsoleCalls;
use crate::execution::precompiles::CONSOLE_CALLS;
use crate::live::LiveBlock;
use crate::meter::Meter;
use crate::state::code_cache::CodeCache;
use crate::state::settle::{put_account, put_slot};
use crate::state::store;

/// The live instance that each state must have.
pub const INSTANCE: &str = "main";

/// The latest time of a block, in seconds since 1970. [`Time`] counts microseconds, and a login must end after it.
pub const LAST_SECOND: u64 = u64::MAX / 1_000_000 - 1;

/// The adapter, except that a contract can be the sender of a transaction (EIP-3607).
pub fn kit() -> AdapterKit {
    AdapterKit { adapter: || Box::new(EvmAdapter::accepting_contracts_as_senders()), ..crate::kit() }
}

/// The planned `call` of a transaction, as if `sender` had signed it. `None` for other calls.
pub fn with_sender(call: &[u8], sender: Address) -> Option<Vec<u8>> {
    let mut call = Call::from_bytes(call).ok()?;
    let Action::Transact(signed) = &mut call.action else { return None };
    signed.sender = sender;
    Some(call.to_bytes())
}

/// Runs `run`, and also returns the calls that contracts make to the address of `console.log` on this thread.
pub fn with_console<T>(run: impl FnOnce() -> T) -> (T, ConsoleCalls) {
    CONSOLE_CALLS.set(Some(ConsoleCalls::default()));
    let result = run();
    (result, CONSOLE_CALLS.take().unwrap_or_default())
}

/// The latest block.
#[derive(Clone, Copy, Debug)]
pub struct Head {
    /// Its number.
    pub number: u64,
    /// Its time, in seconds since 1970.
    pub timestamp: u64,
}

/// The latest block in `state`.
pub fn head(state: &State) -> Head {
    let latest = with_chain(state, |chain, runtime| chain.store(state, runtime).latest()).expect(INTACT);
    Head { number: latest.number, timestamp: latest.timestamp }
}

/// The writes that add a block without transactions to `state`.
pub fn empty_block(state: &State, env: &BlockEnv) -> WriteSet {
    let mut tx = Tx::new(state);
    let closed = with_chain(state, |chain, runtime| {
        LiveBlock::open(chain, &mut tx, runtime, env, INSTANCE)?.close(chain, &mut tx, runtime, None)
    });
    closed.expect(INTACT);
    tx.into_write_set()
}

/// A change of one account.
#[derive(Clone, Debug)]
pub enum Edit {
    /// Sets the balance, in wei.
    Balance(U256),
    /// Sets the nonce.
    Nonce(u64),
    /// Replaces the code, and keeps the storage.
    Code(Bytes),
    /// Sets the storage slot with this key to this word.
    Slot(U256, U256),
}

impl Edit {
    /// The writes that change the account at `address` in `state`.
    pub fn writes(&self, state: &State, address: Address) -> WriteSet {
        let mut tx = Tx::new(state);
        with_chain(state, |chain, runtime| {
            let mut account = chain.store(state, runtime).account(address).expect(INTACT).unwrap_or_default();
            match self {
                Self::Balance(balance) => account.balance = *balance,
                Self::Nonce(nonce) => account.nonce = *nonce,
                Self::Code(code) if code.is_empty() => account.code_hash = None,
                Self::Code(code) => {
                    let hash = keccak256(code);
                    tx.put(&chain.maps.code, &*chain.maps.key(hash.as_slice()), code.as_ref());
                    account.code_hash = Some(hash);
                }
                Self::Slot(key, word) => put_slot(&mut tx, &chain.maps, address, *key, *word),
            }
            put_account(&mut tx, &chain.maps, address, &account);
        });
        tx.into_write_set()
    }
}

/// What a login proves, apart from its time. A test's clock jumps, so its logins are kept outside the state.
#[derive(Clone, Debug)]
pub struct Session {
    account: Address,
    /// The digest and the signature that a contract must still accept.
    consent: Option<(B256, Vec<u8>)>,
}

impl Session {
    /// A session of `account` without any signature.
    pub const fn unsigned(account: Address) -> Self {
        Self { account, consent: None }
    }

    /// The account that is logged in.
    pub const fn account(&self) -> Address {
        self.account
    }

    /// The session of one `token` that `actor` presents, if it is valid in `state` at `now`.
    pub fn of_token(state: &State, token: &str, actor: ActorId, now: Time) -> Option<Self> {
        let session = Token::from_bytes(&hex::decode(token).ok()?).ok()?.session(state, now, actor, INSTANCE)?;
        let consent = session.consent.map(|Consent { digest, signature }| (digest, signature.to_vec()));
        Some(Self { account: session.account, consent })
    }

    /// Adds a login that has begun at `seqno` and never expires, and returns its token. Each login in `state` needs its own `number`.
    pub fn add_to(&self, state: &mut State, actor: &ActorFacts, seqno: Seqno, number: usize) -> String {
        let digest = B256::right_padding_from(&number.to_be_bytes());
        let login = Login { account: self.account, digest, chain_id: 0, not_before: 0, expires: LAST_SECOND + 1 };
        let block = BlockEnv { view: View(1), first_seqno: seqno, time: Time(LAST_SECOND * 1_000_000), seed: [0; 32] };
        let context = CallContext { block: &block, seqno, actor, request_gas: 0 };
        let consent = self.consent.as_ref().map(|(digest, signature)| Consent { digest: *digest, signature });
        let mut tx = Tx::new(&*state);
        let token = login.begin(&mut tx, &context, INSTANCE, login.chain_id, consent);
        let writes = tx.into_write_set();
        state.apply(&writes, seqno);
        token.expect("the login is current, and its number is new").expose_secret()
    }
}

fn with_chain<T>(state: &State, run: impl FnOnce(&Chain, Runtime<'_>) -> T) -> T {
    let instance = store::instance(state, INSTANCE).expect(INTACT).expect("the caller has created the instance");
    run(&Chain::new(INSTANCE, instance), Runtime { codes: &CodeCache::default(), meter: &Meter::default() })
}

const INTACT: &str = "the state is in memory, and only the adapter has written it";
