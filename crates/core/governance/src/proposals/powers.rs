//! The policies that a proposal must satisfy beyond those of its actions' kinds.
//!
//! Members chose each policy for what its action could do at that time. An action that has gained a power since must also satisfy
//! the policy of an action that always had that power. Only signed ballots count for it, and no standing rule votes.
//!
//! | action | new power | further policy |
//! |---|---|---|
//! | a [succession](super::succession) without the old key's consent | discloses an actor's data | `grant_auditor` |
//! | `set_adapter` for an adapter that the network lacks | lets further code run on all data | `approve_code` |
//! | `settle_bitcoin` | moves money | `approve_code` |

use crate::actions::{Action, ActionKind, PolicyKey};
use crate::entries::{PolicyCount, Proposal};
use crate::proposals::facts::Facts;
use crate::proposals::succession::auditor_policy;
use crate::tables::{ProposalId, Read, Tables};

/// The further policies of a proposal, with their verdicts.
pub(crate) fn further_policies(
    tables: Tables<'_>,
    facts: &Facts<'_>,
    id: ProposalId,
    proposal: &Proposal,
) -> Read<Vec<PolicyCount>> {
    let mut policies = Vec::from_iter(auditor_policy(tables, facts, id, proposal)?);
    let moves_money = proposal.actions.iter().any(|action| matches!(action, Action::SettleBitcoin(_)));
    if moves_money || !adapter_additions(tables, &proposal.actions)?.is_empty() {
        let key = PolicyKey::Kind(ActionKind::ApproveCode);
        let (_, policy) = tables.policy_in_force(key)?;
        let verdict = policy.evaluate(&facts.signed_tally(id)?);
        policies.push(PolicyCount { of: key.name(), policy, verdict });
    }
    Ok(policies)
}

/// The indexes of those `actions` that name an adapter which the network lacks.
pub(crate) fn adapter_additions(tables: Tables<'_>, actions: &[Action]) -> Read<Vec<usize>> {
    let mut places = Vec::new();
    for (place, action) in actions.iter().enumerate() {
        if let Action::SetAdapter(set) = action
            && !tables.has_adapter(set.name.as_str())?
        {
            places.push(place);
        }
    }
    Ok(places)
}
