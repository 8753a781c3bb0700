//! Tells the node which bonds its committed state holds. Only the worker can read that.

use std::sync::Arc;
use std::time::Duration;

use synod_governance::Tables;
use synod_governance::entries::{Amount, Deposit};
use synod_node::{Event, bond_terms};
use tokio::time::sleep;

use crate::service::Service;

/// Reads the deposits regularly while members have a rule for bonds, until the task is dropped.
pub async fn run(service: Arc<Service>) {
    let mut tables = service.committed.tables.subscribe();
    loop {
        let terms = bond_terms(Tables(&tables.borrow_and_update().state));
        let Some(terms) = terms else {
            tables.changed().await.expect("the service owns the sender");
            continue;
        };
        // If the worker fails, it is asked again in the next round.
        if let Ok(found) = service.committed.worker.deposits(terms.clone()).await {
            let deposits = found.into_iter().map(|(key, amount)| Deposit { key, amount: Amount(amount) }).collect();
            service.node.manager.event(Event::Deposits(Box::new(terms), deposits));
        }
        sleep(INTERVAL).await;
    }
}

/// Each round records at most one deposit.
const INTERVAL: Duration = Duration::from_millis(500);
