//! Decides when the leader begins an epoch, and generates its keys.

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{AdminKey, ApplicationKey, NodesKey, SessionKeys};
use synod_threshold::Secret;
use synod_types::{Epoch, Time};

use crate::context::Context;

/// When this node begins the next epoch; `None` if it does not lead, or must wait for another event.
pub fn epoch_begins_at(cx: &Context, is_idle_leader: bool) -> Option<Time> {
    let consensus = cx.consensus()?;
    // The calls at the worker see the time of their block, which must not be before that of the previous one.
    let may_begin = is_idle_leader
        && consensus.transferring_to().is_none()
        && cx.log().has_committed_epoch()
        && !cx.awaits_handover()
        && !awaits_record(cx)
        && cx.log().seals.can_begin_epoch(cx.log().chain.last())
        && cx.participants_are_listed();
    epoch_ends_at(cx).filter(|_| may_begin).map(|end| cx.local_time(end))
}

/// Whether a decision has ended the epoch, and no block records its certificate yet.
///
/// The decision may replace the key of a validator, which then gets no keys for the next epoch. If it has missed the certificate,
/// it can commit the decision, and so knows that it must stop, only if the record comes first.
fn awaits_record(cx: &Context) -> bool {
    let last = cx.log().chain.last();
    last.epoch.must_end() && last.certification.has_unrecorded_transactions(&last.tip)
}

/// As leader, begins the next epoch if it is due. Returns whether it has proposed a block.
#[must_use]
pub fn begin_epoch_if_due(now: Time, cx: &mut Context, is_idle_leader: bool) -> bool {
    let time = cx.network_time(now);
    // The time is the cheaper check, and this runs after each event.
    if !is_epoch_over(time, cx) || epoch_begins_at(cx, is_idle_leader).is_none() {
        return false;
    }
    let epoch = cx.log().chain.last().tip.epoch.next();
    assert_eq!(epoch, cx.log().chain.committed().tip.epoch.next(), "share holders can restore all earlier keys");
    let keys = generate(epoch, cx.log().chain.last().mode.has_hybrid_keys(), cx.generator());
    cx.add_session_keys(keys.clone());
    let last = cx.log().chain.last();
    let block = cx.log().seals.seal_epoch_start(last, cx.log().moment(last.tip.open_view, time), keys);
    cx.propose(block);
    true
}

/// Whether the next epoch should begin as soon as the worker is idle, at the network's `time`.
pub fn is_epoch_over(time: Time, cx: &Context) -> bool {
    epoch_ends_at(cx).is_some_and(|at| at <= time)
}

fn epoch_ends_at(cx: &Context) -> Option<Time> {
    let last = cx.log().chain.last();
    #[cfg(feature = "adversary")]
    if cx.hurries_epochs() {
        return last.epoch.ends_at(&last.tip, std::time::Duration::ZERO);
    }
    last.epoch.ends_at(&last.tip, cx.governance().epoch_length())
}

/// Random keys. Each is a scalar of P-256, so that it can be split among share holders.
///
/// Replaces the seed of `rng` afterwards. A seed determines all earlier output too, so it would keep forgotten keys in memory.
fn generate(epoch: Epoch, is_hybrid: bool, rng: &mut ChaCha20Rng) -> SessionKeys {
    let mut key = || *Secret::generate(rng).expose_secret();
    let application = ApplicationKey::new(key());
    let admin = AdminKey::new(key());
    let keys = SessionKeys { epoch, application, admin, nodes: is_hybrid.then(|| NodesKey::new(key())) };
    *rng = ChaCha20Rng::from_rng(rng);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_generator_cannot_repeat_earlier_keys() {
        let mut rng = ChaCha20Rng::from_seed([1; 32]);
        let keys = generate(Epoch(2), true, &mut rng);
        rng.set_word_pos(0);
        assert_ne!(generate(Epoch(2), true, &mut rng), keys);
    }
}
