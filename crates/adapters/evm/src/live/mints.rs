//! Mints what the adapter `bitcoin` [orders](synod_bridge). The token is `SynodBitcoin.sol` in the package of contracts.

use std::time::Duration;

use alloy_primitives::{Address, U256, keccak256};
use synod_bridge::{MINTED, MINTS, Mint, TOKEN, Token, next_number};
use synod_kv::{Lookup, State, Tx};
use synod_types::{Encode, Time};
use synod_worker::{CallContext, Due};

use super::{bonds, system};
use crate::call::{Action, Call};
use crate::chain::Chain;
use crate::formats::signed::SignedTransaction;

/// The first mint that has not run.
pub(crate) struct NextMint {
    token: Token,
    number: u64,
    mint: Mint,
}

impl NextMint {
    /// `None` also while mints are paused, or the token has no code: a call of it would succeed, and mint nothing.
    pub(crate) fn of(view: &impl Lookup) -> Option<Self> {
        let token = TOKEN.get(view, &()).ok()?.filter(|token| !token.is_paused)?;
        let number = next_number(&MINTED, view);
        let mint = MINTS.get(view, &number).ok()??;
        bonds::is_contract(view, &token.instance, token.address.into()).then_some(Self { token, number, mint })
    }

    /// Whether this call may run it. Its actor can read the transaction.
    pub(crate) fn allows(&self, instance: &str, number: u64, context: &CallContext<'_>) -> bool {
        let actor = context.actor.id;
        (instance, number) == (&self.token.instance, self.number)
            && (actor == self.mint.actor || self.is_late(context.block.time) && self.token.payers.contains(&actor))
    }

    pub(crate) fn transaction(&self, chain: &Chain, salt: system::Salt) -> SignedTransaction {
        let input = input(self.mint.account.into(), self.mint.amount, self.number);
        system::transaction(chain, self.token.address.into(), input, salt)
    }

    pub(crate) fn record(&self, tx: &mut Tx<'_>, is_accepted: bool) {
        MINTED.put(tx, &self.number, &is_accepted);
    }

    fn is_late(&self, now: Time) -> bool {
        now.since(self.mint.since) >= MINT_TIMEOUT
    }
}

/// The call of the token's function `mint`.
pub(crate) fn input(account: Address, amount: u64, number: u64) -> Vec<u8> {
    let words = [account.into_word(), U256::from(amount).into(), U256::from(number).into()];
    let selector = keccak256("mint(address,uint64,uint64)");
    selector[..4].iter().copied().chain(words.into_iter().flat_map(|word| word.0)).collect()
}

/// The calls for the next mints. Each names the mint's own actor. After [`MINT_TIMEOUT`], an organisation steps in for the first
/// mint, because its actor may be at its quota. The leader also offers its owner for each removed actor.
pub(crate) fn due(state: &State, now: Time) -> Vec<Due> {
    let Some(next) = NextMint::of(state) else { return Vec::new() };
    let own =
        MINTS.range(state, next.number..).flatten().take(MINTS_AT_ONCE_MAX).map(|(number, mint)| (number, mint.actor));
    let Token { instance, payers, .. } = &next.token;
    let other = payers.get(now.seconds() as usize % payers.len().max(1)).filter(|_| next.is_late(now));
    let due = |(number, actor)| Due {
        actor,
        call: Call { instance: instance.clone(), action: Action::Mint(number) }.to_bytes().into(),
    };
    own.chain(other.map(|payer| (next.number, *payer))).map(due).collect()
}

/// The most mints that a leader orders at a time.
const MINTS_AT_ONCE_MAX: usize = 16;

/// How long a mint waits for its own actor.
const MINT_TIMEOUT: Duration = Duration::from_secs(60);
