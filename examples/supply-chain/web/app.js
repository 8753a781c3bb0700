// Shows everything that the network returns to the selected party. The role selects only the account and the buttons.
import { connect, readShipments, send } from "./ledger.js";

const POLL_INTERVAL_MS = 1000;

/** The next step for each status of a shipment. */
const NEXT_STEPS = {
  1: { role: "carrier", method: "pickUp", label: "Pick up" },
  2: { role: "customs", method: "clear", label: "Clear for import" },
  3: { role: "carrier", method: "deliver", label: "Deliver" },
};

const $ = (selector, parent = document) => parent.querySelector(selector);
const settings = await (await fetch("settings.json")).json();
const requested = new URLSearchParams(location.search).get("role");
const role = Object.hasOwn(settings.parties, requested) ? requested : "supplier";
const party = settings.parties[role];

let contract;
/** The IDs and statuses on the page. Redrawing an unchanged list would take the focus from its buttons. */
let shown;

$(`nav a[href$="=${role}"]`).setAttribute("aria-current", "page");
$("#contract-kind").textContent = settings.form === "plain" ? "Ordinary contract" : "Confidential contract";
$("#contract-kind").className = settings.form;
$("h1").textContent = party.name;
$("#account").textContent = `Account ${party.address.slice(0, 8)}… at gateway ${new URL(party.gateway).host}`;
$("form").onsubmit = book;
poll();

async function poll() {
  try {
    contract ??= await connect(settings.contract, party);
    show(await readShipments(contract));
    $("#connection").textContent = "";
  } catch (error) {
    $("#connection").textContent = `Cannot read the shipments: ${reason(error)}. Check that the demo is running, then reload the page.`;
  }
  setTimeout(poll, POLL_INTERVAL_MS);
}

function show(shipments) {
  const summary = shipments.map(({ id, status }) => `${id}:${status}`).join();
  if (summary === shown) return;
  shown = summary;
  $("#count").textContent = `${shipments.length} shipment${shipments.length === 1 ? "" : "s"} visible`;
  $("#shipments").replaceChildren(...shipments.map(card));
  $("details").hidden = !["supplier", "competitor"].includes(role);
}

function card({ id, supplier, status, route, freight, declaration, sale }) {
  const card = $("template").content.cloneNode(true);
  const owner = Object.values(settings.parties).find(({ address }) => address.toLowerCase() === supplier.toLowerCase());
  $("h2", card).textContent = route ? `${route.origin} → ${route.destination}` : "Confidential route";
  $(".number", card).textContent = `${route?.number ?? id.slice(0, 10)} · ${owner?.name ?? supplier}`;
  $("ol", card).children[status - 1].setAttribute("aria-current", "step");

  const number = (value) => value.toLocaleString("en");
  showPart($(".freight", card), freight && [`€${number(freight.chargeEur)}`, `${number(freight.weightKg)} kg`]);
  showPart($(".declaration", card), declaration && [declaration.goods, `Tariff code ${declaration.tariffCode}`]);
  showPart($(".sale", card), sale && [`€${number(sale.priceEur)}`, sale.buyer]);

  const [step, button] = [NEXT_STEPS[status], $("button", card)];
  if (step?.role === role) {
    Object.assign(button, { hidden: false, textContent: step.label, onclick: () => submit(button, step.method, id) });
  }
  return card;
}

function showPart(part, lines) {
  part.classList.toggle("denied", !lines);
  [$("strong", part).textContent, $("span", part).textContent] = lines ?? ["Confidential", "The contract denies access"];
}

async function book(event) {
  event.preventDefault();
  // ethers selects the fields of each of the four structs by name.
  const fields = Object.fromEntries(new FormData(event.target));
  const booked = await submit($("form button"), "book", settings.parties.carrier.address, fields, fields, fields, fields);
  $("form button").disabled = false;
  $("details").open = !booked;
}

/** Sends a transaction and returns whether it succeeded. If so, the button stays disabled. */
async function submit(button, method, ...args) {
  button.disabled = true;
  $("#failure").textContent = "";
  try {
    await send(contract, method, ...args);
    return true;
  } catch (error) {
    $("#failure").textContent = `The transaction failed: ${reason(error)}.`;
    button.disabled = false;
    return false;
  }
}

function reason(error) {
  return error.reason ?? error.error?.message ?? error.shortMessage ?? error.message;
}
