//! What needs attention, as sentences. Every actor can read them, so they name no account and no amount of one.

use std::time::Duration;

use synod_bridge::{MINTED, MINTS, next_number};
use synod_kv::Lookup;
use synod_types::Time;

use crate::api::btc;
use crate::deposits::QUEUE_SEARCH_MAX;
use crate::keys::HOLDERS_MIN;
use crate::settings::Settings;
use crate::settlements::Outcome;
use crate::spend::DUST;
use crate::stored::Records as _;
use crate::stranded::Cause;
use crate::vault::{FINAL_CONFIRMATIONS, Halt, Vault};
use crate::{
    addresses, books, deposits, headers, keys, mined, mints, repairs, revision, rotation, settlements, stranded, trail,
    transitions, unexplained, vault, withdrawals,
};

pub fn alerts(view: &impl Lookup, now: Time, settings: &Settings) -> Vec<String> {
    let mut check = Check { view, now, settings, alerts: Vec::new() };
    check.keys();
    check.relays();
    check.delays();
    check.debts();
    if let Some(vault) = vault::vault(view) {
        check.vault(&vault);
        check.fees(&vault);
        check.halt(&vault);
    } else if addresses::count(view) > 0 {
        let least = btc(settings.reserve_min());
        check.alert(format!("There is no vault. Pay to the vault's address: deposits need a reserve of {least}."));
    }
    check.alerts
}

struct Check<'a, L> {
    view: &'a L,
    now: Time,
    settings: &'a Settings,
    alerts: Vec<String>,
}

impl<L: Lookup> Check<'_, L> {
    fn alert(&mut self, text: impl Into<String>) {
        self.alerts.push(text.into());
    }

    fn keys(&mut self) {
        let view = self.view;
        if keys::voters(view).0.len() < HOLDERS_MIN {
            self.alert(format!("A key needs co-signatures, and voters of at least {HOLDERS_MIN} organisations."));
        }
        if keys::generation(view).is_some_and(|generation| generation.attempts > 0) {
            self.alert("The generation of a key does not end. It needs a running node of every organisation.");
        }
        for (sender, accused) in keys::complaints(view) {
            self.alert(format!(
                "The node of {} reports an invalid key share or proof from the node of {}. One of the two lies.",
                sender.to_hex(),
                accused.to_hex()
            ));
        }
        if repairs::repairs(view)
            .is_some_and(|repairs| repairs.running.is_some() && repairs.failures >= REPAIR_ALERT_FAILURES)
        {
            self.alert("The repair of a share does not end. Keep all voters running, and give no other one a new key.");
        }
    }

    fn relays(&mut self) {
        if headers::is_stale(self.view, self.now) {
            self.alert("The last header is more than three hours old, so nothing is minted. Check the relays.");
        }
        let searched = books::searched(self.view).max(headers::checkpoint(self.view));
        if headers::tip(self.view).height.saturating_sub(searched) > FINAL_CONFIRMATIONS {
            self.alert(format!("No relay has searched the blocks after {searched} for deposits. Check the relays."));
        }
    }

    fn delays(&mut self) {
        let view = self.view;
        let next_mint = MINTS.find(view, &next_number(&MINTED, view));
        if next_mint.is_some_and(|mint| self.now.since(mint.since) > MINT_ALERT_AFTER) && !self.settings.paused {
            self.alert("Mints are overdue. Check that the token has code on its instance.");
        }
        let is_old = |(_, deposit): &(u64, deposits::Deposit)| {
            mined::spender(view, deposit.outpoint).is_none()
                && mined::age(view, self.now, deposit.outpoint.txid) >= AGE_ALERT.as_secs()
        };
        if deposits::waiting(view, QUEUE_SEARCH_MAX).iter().any(is_old) {
            self.alert("A deposit has waited for two days. After seven, the council can spend it. Check the caps.");
        }
    }

    fn debts(&mut self) {
        let view = self.view;
        let is_stranded = |cause| !stranded::largest(view, cause, DUST + 1, 1).is_empty();
        let causes = [
            (!mints::refused(view, 1).is_empty(), "The token has refused a mint"),
            (is_stranded(Cause::Small), "A deposit is below deposit_min"),
            (is_stranded(Cause::Taken), "A deposit may have been spent without a mint"),
            (!deposits::deferred(view, 1).is_empty(), "A deposit cannot be swept"),
            (!withdrawals::held(view, 1).is_empty(), "A withdrawal is held, because it may have been paid already"),
            (unexplained::exists(view), "A vault has made a payment whose cause a recovery has lost"),
        ];
        for (_, cause) in causes.into_iter().filter(|(applies, _)| *applies) {
            self.alert(format!("{cause}. See synod bitcoin debts."));
        }
        for (number, _, outcome) in settlements::latest(view, u64::MAX, SETTLEMENTS_CHECKED) {
            if matches!(outcome, Some(Outcome::Refused { at, .. }) if self.now.since(at) < AGE_ALERT) {
                self.alert(format!("Settlement {number} could not be carried out. See synod bitcoin settlements."));
            }
        }
    }

    fn vault(&mut self, vault: &Vault) {
        let view = self.view;
        if vault.reserve(view) < self.settings.reserve_min() {
            let least = btc(self.settings.reserve_min());
            self.alert(format!("The reserve is below {least}, so deposits wait. Pay to the vault's address."));
        }
        let key = addresses::at(view, vault.address).key;
        if !keys::key(view, key).is_held(view) {
            self.alert(
                "Too few voters have a share of the vault's key. Unless its former nodes run, only the council can move the vault.",
            );
        }
        if keys::key(view, key).has_lost_its_margin(view) {
            self.alert("The vault's key has no spare share. Change no other voter until a repair or a new key ends this alert.");
        }
        if key > 0 && !rotation::is_announced(view, key) {
            self.alert(format!(
                "The vault's key is not announced on Bitcoin yet. Give the descriptor of key {key} to the council."
            ));
        }
        let age = vault.age(view, self.now);
        if age >= AGE_ALERT.as_secs() {
            let hours = age / 3_600;
            self.alert(format!("The vault has not moved for {hours} hours. After 168, the council can spend it."));
        }
    }

    fn fees(&mut self, vault: &Vault) {
        let view = self.view;
        let estimate = books::estimate(view, self.now);
        if estimate > self.settings.fee_rate_max {
            self.alert(format!("Relays estimate {estimate} sat/vB, which exceeds fee_rate_max. Members can raise it."));
        }
        if let Some((flight, latest)) = vault::flight(view)
            && flight.signed.is_some()
            && vault.spent(view).is_none()
            && let blocks @ UNMINED_ALERT_BLOCKS.. = headers::tip(view).height.saturating_sub(flight.began_at)
        {
            self.alert(format!(
                "The transaction has waited for {blocks} blocks, and offers {} sat/vB. Check fee_rate_max and the reserve.",
                latest.fee_rate()
            ));
        }
    }

    fn halt(&mut self, vault: &Vault) {
        let view = self.view;
        match vault.halt(view) {
            None => return,
            Some(Halt::Reorganised) => {
                self.alert("Nothing moves: a reorganisation has undone the vault's transaction.")
            }
            Some(Halt::Spent(by)) => {
                self.alert(format!("Nothing moves: the unknown transaction {by} has spent the vault."));
                for end in trail::open_ends(view, vault).into_iter().filter(|_| revision::is_second(view)) {
                    self.alert(format!(
                        "A new vault must wait until the council's spend of {end} is final. If it is, restart a relay."
                    ));
                }
                let needed = btc(books::debts(view).total() + self.settings.reserve_min());
                self.alert(format!("A new vault needs one payment of more than {needed}."));
            }
        }
        if let Some(outpoint) = self.settings.new_vault()
            && let Err(flaw) = transitions::candidate(view, self.now, self.settings, outpoint)
        {
            self.alert(format!("The output in new_vault {flaw}."));
        }
    }
}

/// The age of an output that raises an alert: one rotation has failed, and five days are left.
const AGE_ALERT: Duration = Duration::from_secs(48 * 3_600);

/// How long a mint may wait: its own actor has a minute, and then other organisations step in.
const MINT_ALERT_AFTER: Duration = Duration::from_secs(120);

/// The failed attempts after which a repair is late. The first ones fail in an ordinary replacement, until the new node runs.
const REPAIR_ALERT_FAILURES: u32 = 3;

/// The blocks after which three replacements have not helped.
const UNMINED_ALERT_BLOCKS: u32 = 12;

/// How many of the latest settlements can raise an alert.
const SETTLEMENTS_CHECKED: usize = 16;
