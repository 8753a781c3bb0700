//! Filters, for tools that poll and for subscriptions. Unlike those of a gateway, they follow the chain back to a snapshot.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Chain, Client};
use crate::endpoint::{Credential, Endpoint};
use crate::rpc::{Answer, LIMIT, RpcError, SERVER, from_quantity, number, param, quantity};

/// The methods of filters.
pub(super) const METHODS: [&str; 6] = [
    "eth_newFilter",
    "eth_newBlockFilter",
    "eth_newPendingTransactionFilter",
    "eth_getFilterChanges",
    "eth_getFilterLogs",
    "eth_uninstallFilter",
];

/// The most filters of the development chain. A further one replaces the oldest, because tests seldom uninstall theirs.
const TEST_FILTERS_MAX: usize = 10_000;

/// The most blocks whose changes one poll of a filter reports. The next poll continues there.
const POLLED_BLOCKS_MAX: u64 = 10_000;

/// The installed filters.
#[derive(Default)]
pub(super) struct Filters {
    by_id: BTreeMap<u64, Filter>,
    last_id: u64,
}

#[derive(Clone)]
struct Filter {
    /// Only this endpoint can use the filter.
    endpoint: Endpoint,
    kind: Kind,
    /// The last block that was reported.
    reported: u64,
}

#[derive(Clone)]
enum Kind {
    /// With the parameter of `eth_getLogs`.
    Logs(Value),
    Blocks,
    /// As on a network, it reports nothing.
    Pending,
}

impl Filters {
    /// Notes that the chain has gone back to the block `head`.
    pub(super) fn on_revert(&mut self, head: u64) {
        for filter in self.by_id.values_mut() {
            filter.reported = filter.reported.min(head);
        }
    }
}

impl Chain {
    /// Answers one of [`METHODS`].
    pub(super) fn answer_filter(&mut self, client: &Client, method: &str, params: &[Value]) -> Answer {
        let head = self.ledger.head().number;
        let kind = match method {
            "eth_newFilter" => {
                let criteria = Value::Object(param(params, 0)?);
                // The adapter checks the criteria.
                self.logs(client, &criteria, head, head)
                    .or_else(|error| if error.code == LIMIT { Ok(Value::Null) } else { Err(error) })?;
                Kind::Logs(criteria)
            }
            "eth_newBlockFilter" => Kind::Blocks,
            "eth_newPendingTransactionFilter" => Kind::Pending,
            _ => return self.use_filter(client, method, number(params, 0)?),
        };
        if self.filters.by_id.len() == TEST_FILTERS_MAX {
            self.filters.by_id.pop_first();
        }
        self.filters.last_id += 1;
        self.filters
            .by_id
            .insert(self.filters.last_id, Filter { endpoint: client.endpoint.clone(), kind, reported: head });
        Ok(quantity(self.filters.last_id))
    }

    /// The header of a block that exists, as an organisation reads it without a login.
    pub(super) fn header(&mut self, number: u64) -> Value {
        let endpoint = Endpoint { actor: self.organisations[0].actor, credential: Credential::None };
        self.ask(&endpoint, ("eth_getHeaderByNumber", &[quantity(number)]), self.latest()).unwrap_or_default()
    }

    fn use_filter(&mut self, client: &Client, method: &str, id: u64) -> Answer {
        let filter = self.filters.by_id.get(&id).filter(|filter| filter.endpoint == client.endpoint).cloned();
        match (method, filter) {
            ("eth_uninstallFilter", filter) => Ok(filter.and_then(|_| self.filters.by_id.remove(&id)).is_some().into()),
            ("eth_getFilterLogs", Some(Filter { kind: Kind::Logs(criteria), .. })) => {
                self.forward(client, "eth_getLogs", &[criteria])
            }
            ("eth_getFilterChanges", Some(filter)) => {
                let (changes, last) = self.poll(client, &filter)?;
                self.filters.by_id.insert(id, Filter { reported: last, ..filter });
                Ok(changes)
            }
            // This message makes viem and web3.js install the filter again.
            _ => Err(RpcError::new(SERVER, "filter not found")),
        }
    }

    /// The next changes for `filter`, and the last block that they cover. They are empty only if that block is the latest.
    fn poll(&mut self, client: &Client, filter: &Filter) -> Result<(Value, u64), RpcError> {
        let head = self.ledger.head().number;
        let mut reported = filter.reported;
        let mut blocks = POLLED_BLOCKS_MAX;
        while reported < head {
            blocks = blocks.min(head - reported);
            match self.changes(client, &filter.kind, reported + 1, reported + blocks) {
                Ok(changes) if changes == json!([]) => reported += blocks,
                Ok(changes) => return Ok((changes, reported + blocks)),
                Err(error) if error.code == LIMIT && blocks > 1 => blocks /= 2,
                Err(error) => return Err(error),
            }
        }
        Ok((json!([]), head))
    }

    fn changes(&mut self, client: &Client, kind: &Kind, first: u64, last: u64) -> Answer {
        match kind {
            Kind::Logs(criteria) => {
                let first = first.max(from_quantity(&criteria["fromBlock"]).unwrap_or(0));
                let last = last.min(from_quantity(&criteria["toBlock"]).unwrap_or(u64::MAX));
                if first > last { Ok(json!([])) } else { self.logs(client, criteria, first, last) }
            }
            Kind::Blocks => Ok((first..=last).map(|number| self.header(number)["hash"].clone()).collect()),
            Kind::Pending => Ok(json!([])),
        }
    }

    fn logs(&mut self, client: &Client, criteria: &Value, first: u64, last: u64) -> Answer {
        let mut criteria = criteria.clone();
        criteria["fromBlock"] = quantity(first);
        criteria["toBlock"] = quantity(last);
        self.forward(client, "eth_getLogs", &[criteria])
    }
}
