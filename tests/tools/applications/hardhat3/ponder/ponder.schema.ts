// Ponder needs a table, although this indexer only prints.
import { onchainTable } from "ponder";

export const unused = onchainTable("unused", (column) => ({ id: column.integer().primaryKey() }));
