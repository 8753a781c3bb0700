import { ponder } from "ponder:registry";

ponder.on("Share:Transfer", ({ event }) => console.log(`amount ${event.args.value}`));
