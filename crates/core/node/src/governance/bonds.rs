//! A node's part in bonds. Governance has the rules, in its own `bonds.rs`.

use synod_companion::bonds::bond_terms;
use synod_crypto::NodeKey;
use synod_governance::entries::{BondStatus, Deposit};
use synod_governance::{DepositReport, Request, Tables, bonds_ended};
use synod_kv::State;
use synod_types::{Digest, NodeId};
use synod_worker::{BondOrders, BondTerms};

/// What the adapter must know of `tables`.
pub fn orders(tables: &State) -> Option<BondOrders> {
    let fund = Tables(tables).bond_rule().ok()??.fund.0;
    let payee = |(key, status)| (key, (status == BondStatus::Forfeited).then_some(fund));
    let payees = bonds_ended(tables).ok()?.into_iter().map(payee).collect();
    Some(BondOrders { terms: bond_terms(Tables(tables))?, payees })
}

/// The next report of `node`, whose state has these `deposits` under `terms`.
pub fn report(
    tables: Tables<'_>,
    (network, node, key): (Digest, NodeId, &NodeKey),
    terms: &BondTerms,
    deposits: &[Deposit],
) -> Option<Request> {
    // Members may have changed the token meanwhile.
    let rule = tables.bond_rule().ok()?.filter(|_| bond_terms(tables).as_ref() == Some(terms))?;
    let deposit = tables.deposit_to_report(node, deposits).ok()??;
    Some(Request::ReportDeposit(DepositReport::new(network, &rule, node, deposit, key)))
}
