//! What the worker cannot check of a [`Report`]: that a voter has signed it, and that its panel follows from the constitution. The same
//! goes for a call with the [`Voters`].

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::{NodeKey, Signature, VerifyingKey, labels};
use synod_governance::Tables;
use synod_governance::entries::Agreement;
use synod_governance::protocol::SHARED_WORK;
use synod_types::{AdapterId, Digest, Encode, NodeId};
use synod_worker::sources::{Fetched, Panel, Report, is_report};
use synod_worker::voters::Voters;

/// The call with which a node reports what it has `fetched`; `None` if it is not a voter under `tables`.
pub fn report_call(
    tables: Tables<'_>,
    (network, adapter): (Digest, AdapterId),
    fetched: Fetched,
    key: &NodeKey,
) -> Option<Bytes> {
    let panel = panel(tables, fetched.node, &fetched.asked.question.source)?;
    let signature = key.sign_labelled(labels::SIGN_REPORT, &to_be_signed(network, adapter, &fetched)).0;
    Some(Report { fetched, signature, panel }.to_call())
}

/// The voters under `tables`, for an adapter.
pub fn voters(tables: Tables<'_>) -> Option<Voters> {
    let (is_cosigned, mut first) = (tables.is_cosigned().ok()?, BTreeMap::new());
    let mut nodes = Vec::from_iter(tables.nodes().ok()?.into_values());
    // What is encrypted to a node lasts as long as its key.
    nodes.sort_by_key(|node| !node.seals_keys());
    for node in nodes.iter().filter(|node| is_cosigned && node.is_active_voter()) {
        first.entry(node.owner).or_insert(*VerifyingKey::from_spki_der(&node.public_key).ok()?.point());
    }
    Some(Voters(first.into_iter().collect()))
}

/// Whether each report among `calls` is what [`report_call`] or [`voters`] makes under `tables`, and belongs in a block of `leader`.
pub fn are_reports_genuine<'c>(
    tables: Tables<'_>,
    (network, adapter): (Digest, AdapterId),
    leader: NodeId,
    calls: impl IntoIterator<Item = &'c Bytes>,
) -> bool {
    let is_genuine = |Report { fetched, signature, panel: claimed }: Report| {
        // A follower that decided alone would have the power of the leader.
        (fetched.node == leader || tables.is_cosigned().ok()?).then_some(())?;
        (panel(tables, fetched.node, &fetched.asked.question.source)? == claimed).then_some(())?;
        let key = VerifyingKey::from_spki_der(&tables.node(fetched.node).ok()??.public_key).ok()?;
        key.verify_labelled(labels::SIGN_REPORT, &to_be_signed(network, adapter, &fetched), &Signature(signature)).ok()
    };
    let mut reports = calls.into_iter().filter(|call| is_report(call) || Voters::is_call(call));
    let Some(call) = reports.next() else { return true };
    // Before protocol 5, it is an input like any other. A second one would only cost a signature check.
    tables.protocol().is_ok_and(|protocol| protocol < SHARED_WORK)
        || reports.next().is_none()
            && match Voters::of_call(call) {
                Some(claimed) => voters(tables) == Some(claimed),
                None => Report::of_call(call).and_then(is_genuine).is_some(),
            }
}

/// Those who fetch a question to `source` together with `node`.
fn panel(tables: Tables<'_>, node: NodeId, source: &str) -> Option<Panel> {
    let is_cosigned = tables.is_cosigned().ok()?;
    let voters = tables.nodes().ok()?.into_iter().filter(|(_, entry)| entry.is_active_voter());
    let fetching = voters.filter(|(slot, _)| is_cosigned || *slot == node);
    let nodes: Vec<_> = fetching.map(|(slot, entry)| (slot, entry.owner)).collect();
    let takes_median = tables.source(source).ok()?.is_some_and(|source| source.agreement == Agreement::Median);
    nodes.iter().any(|(slot, _)| *slot == node).then_some(Panel { nodes, takes_median })
}

fn to_be_signed(network: Digest, adapter: AdapterId, fetched: &Fetched) -> Vec<u8> {
    [(network, adapter).to_bytes(), fetched.to_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_governance::Role;
    use synod_kv::State;
    use synod_types::{ActorId, Seqno, Time};
    use synod_worker::Method;
    use synod_worker::sources::{Asked, Failure, Question, QuestionId};

    use super::*;
    use crate::governance::genesis::Genesis;

    const PLACE: (Digest, AdapterId) = (Digest([1; 32]), AdapterId(0));

    fn key(node: u8) -> NodeKey {
        NodeKey::from_seed(&[node; 32])
    }

    fn tables(cosigning: bool) -> State {
        let mut genesis = Genesis::new("network", Time(1)).unwrap();
        let owner = actor_certificate(&synod_crypto::ActorKey::from_seed(&[9; 32]), "Port", Validity::days(Time(0), 9));
        genesis.add_actor(Role::Member, "Port", &owner).unwrap();
        for node in 1..=4 {
            let (name, address) = (format!("node {node}"), format!("127.0.0.1:{node}"));
            genesis
                .add_node(NodeId(node.into()), &name, owner.actor_id(), key(node).verifying_key(), &address)
                .unwrap();
        }
        genesis.add_adapter("log", "").unwrap();
        (genesis.constitution.protocol, genesis.constitution.cosigning) = (Some(SHARED_WORK), Some(cosigning));
        let mut state = State::default();
        state.apply(&genesis.constitution.genesis_writes(Time(1)).unwrap(), Seqno(1));
        state
    }

    fn call(tables: &State, node: u64, signer: u8) -> Option<Bytes> {
        let (source, path, pointer, asker, body, token) = Default::default();
        let question = Question { source, method: Method::Get, path, body, pointer, asker, token };
        let asked = Asked { id: QuestionId { actor: ActorId([2; 32]), seqno: Seqno(3), place: 0 }, question };
        let fetched = Fetched { node: NodeId(node), asked, time: Time(4), observation: Err(Failure::TimedOut) };
        report_call(Tables::new(tables), PLACE, fetched, &key(signer))
    }

    #[test]
    fn only_the_true_voters_reach_an_adapter() {
        let (ordinary, cosigned) = (tables(false), tables(true));
        let is_genuine = |state, call: Bytes| are_reports_genuine(Tables::new(state), PLACE, NodeId(1), [&call]);
        let mut named = voters(Tables::new(&cosigned)).unwrap();
        assert_eq!(
            Vec::from_iter(named.0.iter().map(|(_, key)| key)),
            [key(1).verifying_key().point()],
            "one for each owner"
        );
        assert!(is_genuine(&cosigned, named.to_call()) && !is_genuine(&ordinary, named.to_call()));
        assert!(
            is_genuine(&ordinary, Voters::default().to_call()) && !is_genuine(&cosigned, Voters::default().to_call())
        );
        assert!(!is_genuine(&cosigned, named.to_call().slice(..20)));
        named.0[0].1 = *key(9).verifying_key().point();
        assert!(!is_genuine(&cosigned, named.to_call()));
    }

    #[test]
    fn a_node_reports_only_for_itself_and_under_the_rule_in_force() {
        let (ordinary, cosigned) = (tables(false), tables(true));
        let is_genuine = |place, call: &Bytes| are_reports_genuine(Tables::new(&cosigned), place, NodeId(3), [call]);
        let honest = call(&cosigned, 1, 1).unwrap();
        assert!(is_genuine(PLACE, &honest) && is_genuine(PLACE, &"another call".into()));
        assert!(!is_genuine(PLACE, &call(&cosigned, 2, 1).unwrap()), "in the name of another");
        assert!(!is_genuine(PLACE, &call(&ordinary, 1, 1).unwrap()), "as the only one");
        assert!(!is_genuine((Digest([0; 32]), PLACE.1), &honest) && !is_genuine((PLACE.0, AdapterId(1)), &honest));
        assert_eq!(call(&cosigned, 5, 5), None);
        let alone = call(&ordinary, 1, 1).unwrap();
        let under = |leader| are_reports_genuine(Tables::new(&ordinary), PLACE, NodeId(leader), [&alone]);
        assert!(under(1) && !under(2), "only the leader decides alone");
        for place in 0..honest.len() {
            let mut changed = honest.to_vec();
            changed[place] ^= 1;
            assert!(!is_report(&changed) || !is_genuine(PLACE, &changed.into()), "byte {place}");
        }
    }
}
