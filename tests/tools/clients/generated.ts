// Writes and reads with a client that stock tools have generated from the gateway's /openapi.json.
import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

const api = createClient<paths>({ baseUrl: process.env.SYNOD_RPC_URL });
const params = { path: { key: 70 } };

const written = await api.PUT("/v1/log/{key}", { params, body: { message: "generated" } });
assert.ok(written.data, written.error?.error.message);
const read = await api.GET("/v1/log/{key}", { params });
assert.equal(read.data?.message, "generated");
const missing = await api.GET("/v1/log/{key}", { params: { path: { key: 71 } } });
assert.equal(missing.error?.error.code, "KeyNotFound");
console.log(`the generated client wrote in ${written.data.txid}, and read "${read.data?.message}"`);
