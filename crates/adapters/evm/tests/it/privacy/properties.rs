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

/// The part of a step that others may learn.
#[derive(Clone, Copy, Debug)]
enum Step {
    CreateGroup,
    Besu,
    /// The account shows in its nonce.
    Quorum {
        from: u8,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![1 => Just(Step::CreateGroup), 3 => Just(Step::Besu), 3 => (1..OUTSIDER).prop_map(|from| Step::Quorum { from })]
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

fn run<'a>(policy: &str, steps: impl Iterator<Item = (Step, &'a Secret)>, names: &mut Names) -> Network {
    let mut network = Network::new(&settings(policy));
    let (mut created, mut cells, mut private) = (Vec::new(), Vec::new(), Vec::new());
    for (step, Secret { from, others, uses_created_group, input }) in steps {
        if let Step::Quorum { from } = step {
            let own = private.iter().rfind(|(creator, _, _)| *creator == from).copied();
            let receipt = match own.zip(input.as_ref()) {
                Some(((_, others, cell), input)) => network.send_quorum(from, others, TxKind::Call(cell), input),
                None => network.send_quorum(from, others, TxKind::Create, &hex::decode(CELL).unwrap()),
            };
            let cell: Option<Address> = serde_json::from_value(receipt["contractAddress"].clone()).unwrap();
            private.extend(cell.map(|cell| (from, &others[..], cell)));
            names.contracts.extend(cell);
            names.hashes.push(receipt["transactionHash"].clone());
            continue;
        }
        if let Step::CreateGroup = step {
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
            ["eth_getCode", "eth_getContractPrivacyMetadata", "eth_getBalance", "eth_getTransactionCount"]
                .map(|method| (method, json!([address]))),
        );
        all.extend([("eth_getStorageAt", json!([address, "0x0"])), ("eth_call", json!([{"to": address}]))]);
        all.push(("eth_estimateGas", json!([{"to": address, "data": "0x01"}])));
        all.push(("eth_getLogs", json!([{"address": [address, Address::ZERO], "fromBlock": "earliest"}])));
        all.push(("eth_sendRawPrivateTransaction", quorum::params(party, &[1], 0, (*address).into(), &[])));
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
        steps in prop::collection::vec((step(), [secret(), secret()]), 1..10),
    ) {
        let mut names = Names::default();
        let mut worlds = [0, 1].map(|world| run(policy, steps.iter().map(|(kind, both)| (*kind, &both[world])), &mut names));
        let [first, second] = worlds.each_mut().map(|network| look(network, OUTSIDER, &names, steps.len()));
        for (first, second) in first.iter().zip(&second) {
            prop_assert_eq!(first, second);
        }
        // The same requests do show something to a member.
        let member = if let Step::Quorum { from } = steps[0].0 { from } else { steps[0].1[0].from };
        prop_assert_ne!(look(&mut worlds[0], member, &names, steps.len()), first);
    }
}
