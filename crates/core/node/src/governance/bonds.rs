//! A node's part in bonds. Governance has the rules, in its own `bonds.rs`.

use synod_companion::bonds::{TermsUnavailable, terms_of};
use synod_crypto::NodeKey;
use synod_governance::entries::{BondStatus, Deposit};
use synod_governance::{DepositReport, Request, Tables, bonds_ended};
use synod_kv::State;
use synod_types::{Digest, NodeId};
use synod_worker::{BondOrders, BondTerms};

/// What the adapter must know of `tables`; `None` if they have no rule for bonds.
///
/// # Errors
/// If governance did not write these tables.
pub fn orders(tables: &State) -> Result<Option<BondOrders>, TermsUnavailable> {
    let Some(rule) = Tables(tables).bond_rule()? else { return Ok(None) };
    let terms = terms_of(&rule, Tables(tables))?;
    let payee = |(key, status)| (key, (status == BondStatus::Forfeited).then_some(rule.fund.0));
    let payees = bonds_ended(tables)?.into_iter().map(payee).collect();
    Ok(Some(BondOrders { terms, payees }))
}

/// The next report of `node`, whose state has these `deposits` under `terms`. `None` if there is nothing to report.
///
/// # Errors
/// If governance did not write these tables.
pub fn report(
    tables: Tables<'_>,
    (network, node, key): (Digest, NodeId, &NodeKey),
    terms: &BondTerms,
    deposits: &[Deposit],
) -> Result<Option<Request>, TermsUnavailable> {
    let Some(rule) = tables.bond_rule()? else { return Ok(None) };
    // Members may have changed the token meanwhile.
    if terms_of(&rule, tables)? != *terms {
        return Ok(None);
    }
    let Some(deposit) = tables.deposit_to_report(node, deposits)? else { return Ok(None) };
    Ok(Some(Request::ReportDeposit(DepositReport::new(network, &rule, node, deposit, key))))
}

#[cfg(test)]
mod tests {
    use synod_companion::bonds::bond_terms;
    use synod_kv::{MapName, WriteSet};
    use synod_types::Seqno;

    use super::*;

    #[test]
    fn a_malformed_rule_is_not_an_absent_one() {
        let mut tables = State::default();
        assert!(matches!(bond_terms(Tables::new(&tables)), Ok(None)));
        assert!(matches!(orders(&tables), Ok(None)));

        let mut writes = WriteSet::default();
        writes.put(&MapName::from_static("gov.bond_rule"), b"", [7, 7, 7]);
        tables.apply(&writes, Seqno(1));
        assert!(matches!(bond_terms(Tables::new(&tables)), Err(TermsUnavailable::Tables(_))));
        assert!(matches!(orders(&tables), Err(TermsUnavailable::Tables(_))));
    }
}
