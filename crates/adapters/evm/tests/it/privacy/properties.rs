//! Noninterference: two private histories of the same length look the same to an organisation outside their groups.

use proptest::prelude::*;
use synod_worker::Method;

use super::*;

/// The organisation that is in no group.
const OUTSIDER: u8 = 4;

/// What the members do in one step.
#[derive(Clone, Debug)]
struct Secret {
    from: u8,
    others: Vec<u8>,
    /// Selects a created group of the sender in place of `others`, if there is one.
    uses_created_group: bool,
    /// `None` deploys the contract. One byte reverts.
    input: Option<Vec<u8>>,
}

fn secret() -> impl Strategy<Value = Secret> {
    let input = prop_oneof![Just(None), Just(Some(vec![1])), prop::collection::vec(any::<u8>(), 2..300).prop_map(Some)];
    (1..OUTSIDER, prop::collection::vec(1..OUTSIDER, 0..3), any::<bool>(), input)
        .prop_map(|(from, others, uses_created_group, input)| Secret { from, others, uses_created_group, input })
}

/// What the outsider may have guessed or overheard: all names in both histories.
#[derive(Default)]
struct Names {
    groups: Vec<Value>,
    hashes: Vec<Value>,
    contracts: Vec<Address>,
}

/// Runs the steps. Those with `true` create a group, and the others send a transaction.
fn run<'a>(policy: &str, steps: impl Iterator<Item = (bool, &'a Secret)>, names: &mut Names) -> Network {
    let mut network = Network::new(&settings(policy));
    let (mut created, mut cells) = (Vec::new(), Vec::new());
    for (creates_group, Secret { from, others, uses_created_group, input }) in steps {
        if creates_group {
            created.push((*from, network.create_group(*from, others)));
            continue;
        }
        let own = created.iter().rfind(|(creator, _)| creator == from && *uses_created_group);
        let to = own.map_or_else(|| To::Parties(others.clone()), |(_, id)| To::Group(id.clone()));
        let receipt = match input {
            None => network.send_private(*from, &to, TxKind::Create, CELL.parse().unwrap()),
            Some(input) => {
                let cell = cells.last().copied().unwrap_or_default();
                network.send_private(*from, &to, TxKind::Call(cell), input.clone().into())
            }
        };
        cells.extend(serde_json::from_value::<Option<Address>>(receipt["contractAddress"].clone()).unwrap());
        names.groups.push(receipt["privacyGroupId"].clone());
        names.hashes.extend(["commitmentHash", "transactionHash"].map(|name| receipt[name].clone()));
    }
    names.groups.extend(created.into_iter().map(|(_, id)| id));
    names.contracts.extend(cells);
    network
}

/// Every method with every name.
fn requests(names: &Names, party: u8, blocks: usize) -> Vec<(&'static str, Value)> {
    let accounts: Vec<_> = (1..OUTSIDER).map(account).chain(names.contracts.iter().copied()).collect();
    let mut all = vec![("eth_blockNumber", json!([])), ("eth_getLogs", json!([{"fromBlock": "earliest"}]))];
    for number in (0..=blocks).map(|number| format!("{number:#x}")) {
        all.extend([("eth_getBlockByNumber", json!([number, true])), ("eth_getBlockReceipts", json!([number]))]);
        all.push(("eth_feeHistory", json!(["0x1", number, [50]])));
    }
    for hash in &names.hashes {
        let methods = [
            "eth_getTransactionByHash",
            "eth_getTransactionReceipt",
            "priv_getTransactionReceipt",
            "priv_getPrivateTransaction",
        ];
        all.extend(methods.map(|method| (method, json!([hash]))));
    }
    for address in &accounts {
        all.extend(
            ["eth_getCode", "eth_getBalance", "eth_getTransactionCount"].map(|method| (method, json!([address]))),
        );
        all.extend([("eth_getStorageAt", json!([address, "0x0"])), ("eth_call", json!([{"to": address}]))]);
    }
    for bits in 1..8 {
        let members: Vec<_> = (1..OUTSIDER).filter(|party| bits >> (party - 1) & 1 == 1).collect();
        all.push(("priv_findPrivacyGroup", json!([keys(&members)])));
        all.push(("priv_getEeaTransactionCount", json!([account(members[0]), key(members[0]), keys(&members)])));
    }
    for id in &names.groups {
        all.extend([("priv_getLogs", json!([id, {}])), ("priv_deletePrivacyGroup", json!([id]))]);
        let intrusion = Private::new(party, &To::Group(id.clone()), 0, TxKind::Create, Bytes::new());
        all.push(("eea_sendRawTransaction", json!([intrusion.signed()])));
        for address in &accounts {
            all.extend([("priv_getCode", json!([id, address])), ("priv_call", json!([id, {"to": address}]))]);
            all.push(("priv_getTransactionCount", json!([address, id])));
        }
    }
    all
}

/// All that `party` can learn with `names`.
fn look(network: &mut Network, party: u8, names: &Names, blocks: usize) -> Vec<Value> {
    let network = network.as_party(party);
    let paths = ["", "main", "main/blocks/1"].map(|path| network.request(Method::Get, path, &[]).body.to_vec().into());
    let answers = requests(names, party, blocks).into_iter().map(|(method, params)| network.rpc(method, params));
    answers.chain(paths).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn outsiders_learn_only_the_markers(
        policy in prop::sample::select(&["transparent", "confidential"][..]),
        steps in prop::collection::vec((prop::bool::weighted(0.2), [secret(), secret()]), 1..10),
    ) {
        let mut names = Names::default();
        let mut worlds = [0, 1].map(|world| run(policy, steps.iter().map(|(kind, both)| (*kind, &both[world])), &mut names));
        let [first, second] = worlds.each_mut().map(|network| look(network, OUTSIDER, &names, steps.len()));
        for (first, second) in first.iter().zip(&second) {
            prop_assert_eq!(first, second);
        }
        // The same requests do show something to a member.
        prop_assert_ne!(look(&mut worlds[0], steps[0].1[0].from, &names, steps.len()), first);
    }
}
