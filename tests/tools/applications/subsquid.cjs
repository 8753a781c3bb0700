// An indexer that prints the amount of each event of TOKEN, up to LAST_BLOCK. With TRACES, it also fetches receipts and traces.
const { EvmBatchProcessor } = require("@subsquid/evm-processor");

const { GATEWAY, TOKEN, FIRST_BLOCK, LAST_BLOCK, TRACES } = process.env;
const processor = new EvmBatchProcessor();
processor.setRpcEndpoint(GATEWAY);
processor.setFinalityConfirmation(0);
processor.setBlockRange({ from: Number(FIRST_BLOCK), to: Number(LAST_BLOCK) });
if (TRACES) processor.setFields({ transaction: { status: true }, trace: { callTo: true } });
processor.addLog({ address: [TOKEN], transaction: Boolean(TRACES), transactionTraces: Boolean(TRACES) });

const emptyDatabase = { connect: async () => ({ height: -1, hash: "0x" }), transact: (_, write) => write({}) };
processor.run(emptyDatabase, async ({ blocks }) => {
  for (const { logs } of blocks) {
    for (const { data } of logs) console.log(`amount ${Number(data)}`);
  }
});
