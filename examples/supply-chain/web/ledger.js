// Reads and writes the contract. This code is the same for all roles and for both forms of the contract.
import { Contract, JsonRpcProvider, Wallet } from "./ethers.js";
import { login } from "./synod.js";

/** Logs in at the party's gateway. The login is the only step that is specific to Synod. */
export async function connect({ address, abi }, { gateway, key }) {
  const wallet = new Wallet(key);
  const session = await login(gateway, wallet);
  const provider = new JsonRpcProvider(session.url, undefined, { cacheTimeout: -1, pollingInterval: 100 });
  return new Contract(address, abi, wallet.connect(provider));
}

/** Requests all events and every part of each shipment. A part is null if the contract denies access. */
export async function readShipments(contract) {
  const shipments = new Map();
  for (const { args } of await contract.queryFilter("StatusChanged", 0)) {
    // The first event of a shipment comes from its supplier, and the last one has its status.
    shipments.set(args.id, { id: args.id, supplier: args.by, ...shipments.get(args.id), status: Number(args.status) });
  }
  return Promise.all([...shipments.values()].map(async (shipment) => {
    const views = [contract.routeOf, contract.freightOf, contract.declarationOf, contract.saleOf];
    const [route, freight, declaration, sale] = await Promise.all(views.map((view) => view(shipment.id).catch(nullIfDenied)));
    return { ...shipment, route, freight, declaration, sale };
  }));
}

export async function send(contract, method, ...args) {
  await (await contract[method](...args)).wait();
}

function nullIfDenied(error) {
  if (error.revert?.name === "ReadDenied") return null;
  throw error;
}
