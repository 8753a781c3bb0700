//! Records the burns of the token for bitcoin, which the adapter `bitcoin` [pays out](synod_bridge).

use std::sync::LazyLock;

use alloy_primitives::{Address, B256, Log, U256, keccak256};
use bytes::Bytes;
use synod_bridge::{BURNS, Burn, SCRIPT_BYTES_MAX, TOKEN, next_number};
use synod_kv::Tx;
use synod_types::ActorId;

static WITHDRAWAL: LazyLock<B256> = LazyLock::new(|| keccak256("Withdrawal(address,bytes,uint64,uint64)"));

/// Whether a transaction with these logs may have burnt tokens.
pub(crate) fn may_have_burnt(logs: &[Log]) -> bool {
    logs.iter().any(|log| log.topics().first() == Some(&WITHDRAWAL))
}

/// Records the burns in the logs of a transaction that `actor` has sent to the instance `name`.
pub(crate) fn record(tx: &mut Tx<'_>, actor: ActorId, name: &str, (hash, logs): (B256, &[Log])) {
    let token = may_have_burnt(logs).then(|| TOKEN.get(tx, &()).ok()?).flatten();
    let Some(token) = token.filter(|token| token.instance == name) else { return };
    let logs = logs.iter().filter(|log| log.address == token.address);
    for burn in logs.filter_map(|log| burn(actor, hash, log)) {
        BURNS.put(tx, &next_number(&BURNS, tx), &burn);
    }
}

fn burn(actor: ActorId, transaction: B256, log: &Log) -> Option<Burn> {
    let &[event, account] = log.topics() else { return None };
    let data = &log.data.data[..];
    let word = |place: usize| u64::try_from(U256::from_be_slice(data.get(32 * place..)?.get(..32)?)).ok();
    // The owner gets the tokens back if the script is not valid.
    let size = word(3).and_then(|size| usize::try_from(size).ok()).filter(|size| *size <= SCRIPT_BYTES_MAX);
    let script = size.and_then(|size| data.get(128..)?.get(..size)).unwrap_or_default();
    (event == *WITHDRAWAL).then_some(Burn {
        actor,
        transaction: transaction.0,
        account: Address::from_word(account).into_array(),
        script: Bytes::copy_from_slice(script),
        amount: word(1)?,
        fee_max: word(2)?,
    })
}
