//! Accepts signed releases of a publisher, so that its builds need no separate votes.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::ReleaseRule;
use crate::format::bounded::Name;
use crate::format::macros::record;
use crate::limits::RELEASE_RULES_MAX;
use crate::tables::{RELEASES, Read};

record! {
    /// Sets the rule for a publisher's product. Without a value, removes it.
    pub struct SetReleaseRule {
        /// The publisher, as the release names it: `did:x509:0:sha256:<certificate>::eku:<usage>`.
        pub issuer: Name,
        /// The product, as the release names it.
        pub feed: Name,
        /// The rule.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<ReleaseValue>,
    }
}

record! {
    /// The accepted releases.
    pub struct ReleaseValue {
        /// The lowest accepted security version number. Raising it revokes older releases.
        pub svn_min: u64,
    }
}

impl SetReleaseRule {
    /// The key in the table. Names contain no zero byte.
    pub(crate) fn key(&self) -> Vec<u8> {
        [self.issuer.as_str().as_bytes(), &[0], self.feed.as_str().as_bytes()].concat()
    }

    fn rule(&self) -> Option<ReleaseRule> {
        let value = self.value.as_ref()?;
        Some(ReleaseRule { issuer: self.issuer.clone(), feed: self.feed.clone(), svn_min: value.svn_min })
    }
}

impl ActionHandler for SetReleaseRule {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let known = RELEASES.get(context.tables.0, &self.key())?;
        if known == self.rule() {
            reasons.push(Reason::NothingChanges);
        }
        if let Some(ReleaseValue { svn_min }) = self.value
            && i64::try_from(svn_min).is_err()
        {
            // Released programs cannot write the constitution with a larger number.
            let range = format!("at most {}", i64::MAX);
            reasons.push(Reason::RuleOutOfRange { what: "svn_min", value: svn_min, range });
        }
        if known.is_none() && context.tables.releases()?.len() >= RELEASE_RULES_MAX {
            reasons.push(Reason::TooManyEntries { what: "rules for releases" });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        RELEASES.set(tx, &self.key(), self.rule().as_ref());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let (feed, issuer) = (self.feed.as_str(), self.issuer.as_str());
        match &self.value {
            Some(value) => format!("accept releases of {feed:?} by {issuer} from version {}", value.svn_min),
            None => format!("accept no releases of {feed:?} by {issuer}"),
        }
    }
}
