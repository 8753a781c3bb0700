//! The views that a network skips after a stop of all nodes, so that no new transaction gets the ID of a lost one.
//!
//! The hosts may have restored all disks from old copies. The lost part of the ledger has then used the next views, and no node remembers
//! which. So the first leader *marks* its view, and orders no transaction in it. Once its opening block is committed, the network moves on
//! to the [view of that block's time](view_after): a hundred views for each second since the genesis block. Elections are slower than
//! that, so every lost view is lower.
//!
//! The mark is the beginning of the view's salt, which each block and each snapshot repeat. It is in the log because co-signers must
//! leave exactly the same views: a voter that had left more than the others would never lead again.
//!
//! # Clocks and liars
//! Raft and the agreement allow any increase of the view, so a wrong clock cannot harm their safety. Nor can it exhaust the views: the
//! target depends on the age of the network, so skips do not add up. A liar that marks all its views gains nothing either. It only ends its
//! own turn, and the same voter leads next.

use synod_consensus::SKIPPED_VIEW_MAX;
use synod_crypto::SALT_SIZE;
use synod_governance::protocol::Feature;
use synod_types::{Time, View};

use crate::log::chain::Position;

/// The salt of a marked view. The rest of the `random` bytes keep it unique.
pub fn marked_salt(mut random: [u8; SALT_SIZE]) -> [u8; SALT_SIZE] {
    random[..MARK.len()].copy_from_slice(MARK);
    random
}

/// Whether the last view that was opened up to `position` is marked.
pub fn is_marked(position: &Position) -> bool {
    position.tip.salt.starts_with(MARK) && position.mode.has(Feature::SkippedViews)
}

/// The first view in which transactions may follow `position`; `None` unless its view is marked.
pub fn skip_target(position: &Position) -> Option<View> {
    is_marked(position).then(|| view_after(position, position.tip.open_view, position.tip.time))
}

/// A view after `view` that no continuation of the log up to `position` has reached before `time`.
pub fn view_after(position: &Position, view: View, time: Time) -> View {
    let age = time.since(position.epochs[0].time);
    let cosigners = position.certification.cosigners().map_or(1, |cosigners| cosigners.nodes().len());
    view_at_age(view, age.as_millis(), cosigners as u64)
}

fn view_at_age(view: View, age_ms: u128, cosigners: u64) -> View {
    let by_clock = u128::from(FIRST_VIEW.0) + age_ms / MILLISECONDS_PER_VIEW;
    // The margin leaves room for the rounding below.
    let by_clock = u64::try_from(by_clock).unwrap_or(u64::MAX).min(SKIPPED_VIEW_MAX / 2);
    let next = view.0 + 1;
    let skipped = by_clock.saturating_sub(next).max(SKIPPED_VIEWS_MIN);
    // Co-signers own the views in turn. Whole rounds keep a leader from choosing its successor.
    View(next + skipped.next_multiple_of(cosigners))
}

/// The beginning of a marked salt. A random salt has it once in 2^64 views, and then only ends its view early.
const MARK: &[u8] = b"restart\0";

/// The lowest view after a skip. From there on, the IDs of payloads do not depend on seqnos, which a restored network uses again.
const FIRST_VIEW: View = synod_companion::payloads::RECOVERED_VIEW_MIN;

/// How often the target of a skip grows by one view. An election takes ten times as long, or more.
const MILLISECONDS_PER_VIEW: u128 = 10;

/// The fewest views that a network skips, as it does while the ledger's time stands still. A restart takes longer than the clock needs
/// for these, so that restarts do not carry the views ahead of the clock.
const SKIPPED_VIEWS_MIN: u64 = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_follows_the_age_and_not_the_last_view() {
        assert_eq!(view_at_age(View(3), 60_000, 1), View(7_000));
        assert_eq!(view_at_age(View(5_000), 60_000, 1), View(7_000));
        assert_eq!(view_at_age(View(7_000), 60_000, 1), View(7_017), "the time stands still");
    }

    #[test]
    fn the_same_cosigner_leads_next() {
        for (view, age_ms, cosigners) in [(3, 60_000, 4), (4, 61_230, 7), (9_000, 0, 5)] {
            assert_eq!(view_at_age(View(view), age_ms, cosigners).0 % cosigners, (view + 1) % cosigners);
        }
    }

    #[test]
    fn no_clock_exhausts_the_views() {
        let mut view = View(2);
        for _ in 0..1_000 {
            view = view_at_age(view, u128::from(u64::MAX), 4);
        }
        assert!(view.0 < SKIPPED_VIEW_MAX, "{view}");
    }
}
