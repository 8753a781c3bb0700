//! Checks the calls that only nodes may make, as far as the worker cannot: it has neither keys nor the constitution.
//!
//! A [`Report`] must have the signature of a voter, and name the panel that follows from the constitution. A call with the
//! [`Voters`] must name those of the constitution.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::{NodeKey, Signature, VerifyingKey, labels};
use synod_governance::entries::Agreement;
use synod_governance::{Mode, Tables};
use synod_kv::EntryRefused;
use synod_misbehaviour::Statement;
use synod_types::{AdapterId, Digest, Encode, Encoder, NodeId};
use synod_worker::sources::{Fetched, Panel, Report, is_report};
use synod_worker::voters::Voters;

/// Why a request with a report, or with the voters, may not be in a block. Clients get `SignatureInvalid` for every cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportRefused {
    /// No node makes such a request, and each report costs a signature check.
    #[error("the request has more than one report")]
    SeveralReports,
    /// The call only begins like a report, or like the voters.
    #[error("the report cannot be decoded")]
    Malformed,
    /// Without co-signatures, one report decides. So a follower's report would give it the power of the leader.
    #[error("node {node} has made the report, but only the leader fetches")]
    NotFromLeader { node: NodeId },
    /// The node is unlisted, suspended, or not a voter.
    #[error("node {node} has made the report, but does not vote")]
    NotFromVoter { node: NodeId },
    /// The report would count among other nodes, or under another rule of agreement.
    #[error("the report names another panel than the constitution")]
    WrongPanel,
    /// The signature is by another key, or for another network, adapter or response.
    #[error("node {node} has not signed the report")]
    NotSigned { node: NodeId },
    /// The adapter would give shares of a key to other nodes.
    #[error("the call names other voters than the constitution")]
    WrongVoters,
    /// Governance did not write this entry of the node list.
    #[error("the listed key of node {node} is invalid")]
    ListedKeyInvalid { node: NodeId },
    /// Governance did not write these tables.
    #[error("the governance tables cannot be decoded")]
    Tables(#[from] EntryRefused),
}

/// The call with which a node reports what it has `fetched`; `None` if it is not a voter under `tables`, or these are unreadable.
pub fn report_call(
    tables: Tables<'_>,
    (network, adapter): (Digest, AdapterId),
    fetched: Fetched,
    key: &NodeKey,
) -> Option<Bytes> {
    let Ok(mode) = tables.mode() else { return None };
    let Ok(panel) = panel(tables, mode, &fetched) else { return None };
    let signature = FetchStatement { adapter, fetched: &fetched }.signature(network, key).0;
    Some(Report { fetched, signature, panel }.to_call())
}

/// The voters under `tables`, for an adapter; `None` if the tables are unreadable. Without co-signatures, the list is empty.
pub fn voters(tables: Tables<'_>) -> Option<Voters> {
    let Ok(mode) = tables.mode() else { return None };
    voters_by_owner(tables, mode).ok()
}

/// The block that a request is meant for.
#[derive(Clone, Copy)]
pub struct ReportCheck<'t> {
    /// The network's ID.
    pub network: Digest,
    /// The signer of the block.
    pub leader: NodeId,
    /// The governance tables before the block.
    pub tables: Tables<'t>,
    /// Their mode.
    pub mode: Mode,
}

impl ReportCheck<'_> {
    /// Checks that a report among the `calls` of one request is what [`report_call`] or [`voters`] makes. Other calls pass.
    ///
    /// # Errors
    /// If the request may not be in the block.
    pub fn request<'c>(
        &self,
        adapter: AdapterId,
        calls: impl IntoIterator<Item = &'c Bytes>,
    ) -> Result<(), ReportRefused> {
        if !self.mode.has_reports() {
            return Ok(());
        }
        let mut reports = calls.into_iter().filter(|call| is_report(call) || Voters::is_call(call));
        let Some(call) = reports.next() else { return Ok(()) };
        if reports.next().is_some() {
            return Err(ReportRefused::SeveralReports);
        }
        if Voters::is_call(call) { self.voters(call) } else { self.report(adapter, call) }
    }

    fn voters(&self, call: &[u8]) -> Result<(), ReportRefused> {
        let claimed = Voters::of_call(call).ok_or(ReportRefused::Malformed)?;
        if claimed != voters_by_owner(self.tables, self.mode)? {
            return Err(ReportRefused::WrongVoters);
        }
        Ok(())
    }

    fn report(&self, adapter: AdapterId, call: &[u8]) -> Result<(), ReportRefused> {
        let report = Report::of_call(call).ok_or(ReportRefused::Malformed)?;
        let node = report.fetched.node;
        if node != self.leader && !self.mode.voters_fetch() {
            return Err(ReportRefused::NotFromLeader { node });
        }
        if report.panel != panel(self.tables, self.mode, &report.fetched)? {
            return Err(ReportRefused::WrongPanel);
        }
        let entry = self.tables.node(node)?.ok_or(ReportRefused::NotFromVoter { node })?;
        let key = listed_key(node, &entry.public_key)?;
        let statement = FetchStatement { adapter, fetched: &report.fetched };
        if !statement.is_signed(self.network, &key, &Signature(report.signature)) {
            return Err(ReportRefused::NotSigned { node });
        }
        Ok(())
    }
}

/// "I have got this response to a question of this adapter."
struct FetchStatement<'f> {
    adapter: AdapterId,
    fetched: &'f Fetched,
}

impl Encode for FetchStatement<'_> {
    fn encode(&self, out: &mut Encoder) {
        self.adapter.encode(out);
        self.fetched.encode(out);
    }
}

impl Statement for FetchStatement<'_> {
    const LABEL: &'static str = labels::SIGN_REPORT;
}

/// The nodes whose reports count together with `fetched`: all voters, or only its own node.
fn panel(tables: Tables<'_>, mode: Mode, fetched: &Fetched) -> Result<Panel, ReportRefused> {
    let mut voters = tables.nodes()?;
    voters.retain(|_, entry| entry.is_active_voter());
    if !voters.contains_key(&fetched.node) {
        return Err(ReportRefused::NotFromVoter { node: fetched.node });
    }
    if !mode.voters_fetch() {
        voters.retain(|node, _| *node == fetched.node);
    }
    let nodes = voters.into_iter().map(|(node, entry)| (node, entry.owner)).collect();
    let source = tables.source(&fetched.asked.question.source)?;
    let takes_median = source.is_some_and(|source| source.agreement == Agreement::Median);
    Ok(Panel { nodes, takes_median })
}

/// One voter's key for each organisation that co-signs.
fn voters_by_owner(tables: Tables<'_>, mode: Mode) -> Result<Voters, ReportRefused> {
    if !mode.is_cosigned() {
        return Ok(Voters::default());
    }
    let mut voters = Vec::from_iter(tables.nodes()?);
    voters.retain(|(_, entry)| entry.is_active_voter());
    // What is encrypted to a node lasts as long as its key, so prefer nodes that keep their key across a restart.
    voters.sort_by_key(|(_, entry)| !entry.seals_keys());
    let mut by_owner = BTreeMap::new();
    for (node, entry) in voters {
        let key = listed_key(node, &entry.public_key)?;
        by_owner.entry(entry.owner).or_insert(*key.point());
    }
    Ok(Voters(by_owner.into_iter().collect()))
}

fn listed_key(node: NodeId, spki_der: &[u8]) -> Result<VerifyingKey, ReportRefused> {
    VerifyingKey::from_spki_der(spki_der).map_err(|_| ReportRefused::ListedKeyInvalid { node })
}

#[cfg(test)]
mod tests {
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_governance::Role;
    use synod_governance::protocol::{SHARED_WORK, WIDE_AREA};
    use synod_kv::{MapName, State, WriteSet};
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

    /// `tables` with one entry that governance would not write.
    fn with_entry(mut tables: State, map: &'static str, key: &[u8], value: &[u8]) -> State {
        let mut writes = WriteSet::default();
        writes.put(&MapName::from_static(map), key, value);
        tables.apply(&writes, Seqno(2));
        tables
    }

    fn fetched(node: u64) -> Fetched {
        let (source, path, pointer, asker, body, token) = Default::default();
        let question = Question { source, method: Method::Get, path, body, pointer, asker, token };
        let asked = Asked { id: QuestionId { actor: ActorId([2; 32]), seqno: Seqno(3), place: 0 }, question };
        Fetched { node: NodeId(node), asked, time: Time(4), observation: Err(Failure::TimedOut) }
    }

    fn call(tables: &State, node: u64, signer: u8) -> Option<Bytes> {
        report_call(Tables::new(tables), PLACE, fetched(node), &key(signer))
    }

    fn block(tables: &State, leader: u64) -> ReportCheck<'_> {
        let tables = Tables::new(tables);
        ReportCheck { network: PLACE.0, leader: NodeId(leader), tables, mode: tables.mode().unwrap() }
    }

    /// Checks a request with one call, for a block of node 3.
    fn check(tables: &State, call: &Bytes) -> Result<(), ReportRefused> {
        block(tables, 3).request(PLACE.1, [call])
    }

    #[test]
    fn the_signed_bytes_of_a_report_are_unchanged() {
        let report = Report::of_call(&call(&tables(true), 1, 1).unwrap()).unwrap();
        let parts: [&[u8]; 12] = [
            &[1; 32],                  // the network
            &[0],                      // the adapter
            &[1, 0, 0, 0, 0, 0, 0, 0], // the node
            &[1],                      // the format of the question
            &[2; 32],                  // its actor
            &[3, 0, 0, 0, 0, 0, 0, 0], // its transaction
            &[0; 4],                   // its place there
            &[0; 4],                   // the empty name of the source
            &[0],                      // GET
            &[0; 20],                  // path, body, pointer, asker and token, all empty
            &[4, 0, 0, 0, 0, 0, 0, 0], // the time
            &[0, 6],                   // a failure: timed out
        ];
        let signature = Signature(report.signature);
        key(1).verifying_key().verify_labelled("synod report v1", &parts.concat(), &signature).unwrap();
    }

    #[test]
    fn only_the_true_voters_reach_an_adapter() {
        let ordinary = tables(false);
        let cosigned = tables(true);
        let mut named = voters(Tables::new(&cosigned)).unwrap();
        assert_eq!(
            Vec::from_iter(named.0.iter().map(|(_, key)| key)),
            [key(1).verifying_key().point()],
            "one for each owner"
        );
        assert_eq!(check(&cosigned, &named.to_call()), Ok(()));
        assert_eq!(check(&ordinary, &named.to_call()), Err(ReportRefused::WrongVoters));
        assert_eq!(check(&ordinary, &Voters::default().to_call()), Ok(()));
        assert_eq!(check(&cosigned, &Voters::default().to_call()), Err(ReportRefused::WrongVoters));
        assert_eq!(check(&cosigned, &named.to_call().slice(..20)), Err(ReportRefused::Malformed));
        named.0[0].1 = *key(9).verifying_key().point();
        assert_eq!(check(&cosigned, &named.to_call()), Err(ReportRefused::WrongVoters));
    }

    #[test]
    fn a_node_reports_only_for_itself_and_under_the_rule_in_force() {
        let ordinary = tables(false);
        let cosigned = tables(true);
        let honest = call(&cosigned, 1, 1).unwrap();
        assert_eq!(check(&cosigned, &honest), Ok(()));
        assert_eq!(check(&cosigned, &"another call".into()), Ok(()));
        assert_eq!(block(&cosigned, 3).request(PLACE.1, [&honest, &honest]), Err(ReportRefused::SeveralReports));

        let not_signed = |node| Err(ReportRefused::NotSigned { node: NodeId(node) });
        assert_eq!(check(&cosigned, &call(&cosigned, 2, 1).unwrap()), not_signed(2), "in the name of another");
        let other_network = ReportCheck { network: Digest([0; 32]), ..block(&cosigned, 3) };
        assert_eq!(other_network.request(PLACE.1, [&honest]), not_signed(1));
        assert_eq!(block(&cosigned, 3).request(AdapterId(1), [&honest]), not_signed(1));

        assert_eq!(call(&cosigned, 5, 5), None);
        let unlisted = Report { fetched: fetched(5), ..Report::of_call(&honest).unwrap() };
        assert_eq!(check(&cosigned, &unlisted.to_call()), Err(ReportRefused::NotFromVoter { node: NodeId(5) }));

        let alone = call(&ordinary, 1, 1).unwrap();
        assert_eq!(check(&cosigned, &alone), Err(ReportRefused::WrongPanel));
        assert_eq!(block(&ordinary, 1).request(PLACE.1, [&alone]), Ok(()));
        assert_eq!(check(&ordinary, &alone), Err(ReportRefused::NotFromLeader { node: NodeId(1) }));

        for place in 0..honest.len() {
            let mut changed = honest.to_vec();
            changed[place] ^= 1;
            assert!(!is_report(&changed) || check(&cosigned, &changed.into()).is_err(), "byte {place}");
        }
    }

    #[test]
    fn earlier_protocols_have_no_reports() {
        let forged = call(&tables(false), 1, 2).unwrap();
        let earlier = with_entry(tables(false), "gov.protocol", b"", &WIDE_AREA.to_le_bytes());
        assert_eq!(check(&earlier, &forged), Ok(()));
    }

    #[test]
    fn malformed_tables_allow_no_report() {
        let without_mode = with_entry(tables(true), "gov.cosigning", b"", &[7, 7, 7]);
        assert_eq!(call(&without_mode, 1, 1), None);
        assert!(voters(Tables::new(&without_mode)).is_none());

        let honest = call(&tables(true), 1, 1).unwrap();
        let without_nodes = with_entry(tables(true), "gov.nodes", &[0, 0, 0, 0, 0, 0, 0, 2], &[7, 7, 7]);
        assert!(matches!(check(&without_nodes, &honest), Err(ReportRefused::Tables(_))));
    }
}
