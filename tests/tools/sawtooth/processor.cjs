// The family `script`, version `js`: processor.cjs URL. A payload is a JSON list of steps, one for each thing that a processor can do.
const assert = require("node:assert/strict");
const { existsSync, writeFileSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { TransactionProcessor } = require("sawtooth-sdk/processor");
const { InternalError, InvalidTransaction } = require("sawtooth-sdk/processor/exceptions");

const steps = {
  set: async (context, address, text) => assert.deepEqual(await context.setState({ [address]: Buffer.from(text) }), [address]),
  count: async (context, address) => steps.set(context, address, `${Number(String((await context.getState([address]))[address])) + 1}`),
  delete: (context, address) => context.deleteState([address]),
  event: (context, kind, value) => context.addEvent(kind, [["key", value]], Buffer.from(value)),
  data: (context, text) => context.addReceiptData(Buffer.from(text)),
  fill: (context, address, size) => context.setState({ [address]: Buffer.alloc(size) }),
  async pause(_, marker) {
    writeFileSync(marker, "");
    while (!existsSync(`${marker}.continue`)) await setTimeout(10);
  },
  refuse: (_, text) => Promise.reject(new InvalidTransaction(text, Buffer.from("more"))),
  fail: (_, text) => Promise.reject(new InternalError(text)),
};

const processor = new TransactionProcessor(process.argv[2]);
processor.addHandler({
  transactionFamilyName: "script",
  versions: ["js"],
  namespaces: ["5c"],
  async apply({ payload }, context) {
    for (const [step, ...values] of JSON.parse(payload)) await steps[step](context, ...values);
  },
});
processor.start();
