/** Requests to a gateway. Its URL can contain a token, so no error names the URL or keeps an error of `fetch`. */

import { SynodError } from "./error.js";
import type { operations } from "./openapi.js";
import type { Schemas } from "./schemas.js";

export interface HttpOptions {
  /** A user's access token, or a function that returns the current one. */
  token?: string | (() => string | Promise<string>);
  /** For one request with its retries; by default 60 000. */
  timeoutMs?: number;
  /** Replaces the global `fetch`, such as for a proxy or a private CA. */
  fetch?: typeof fetch;
}

type Operation = keyof operations;
type Result<O extends Operation> = operations[O]["responses"][200]["content"]["application/json"];
type Query<O extends Operation> = operations[O]["parameters"]["query"];
type Body<O extends Operation> = operations[O] extends { requestBody: { content: { "application/json": infer B } } }
  ? B
  : never;

export class Http {
  readonly #url: string;
  readonly #options: HttpOptions;

  constructor(url: string | URL, options: HttpOptions) {
    this.#url = `${url}`.trim().replace(/\/+$/, "");
    this.#options = options;
    if (!/^https?:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/i.test(this.#url)) {
      const hint = "use a URL such as http://127.0.0.1:8545, without a user or a query";
      throw new SynodError("ArgumentNotValid", "the gateway's URL is invalid", hint);
    }
    const { timeoutMs = TIMEOUT_MS } = options;
    if (!(timeoutMs > 0 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new SynodError("ArgumentNotValid", `the timeout must be above 0, and at most ${TIMEOUT_MS_MAX} ms`);
    }
  }

  /** Sends the operation `O`. Parameters that are undefined are left out. */
  async call<O extends Operation>(method: string, path: string, query?: Query<O>, body?: Body<O>): Promise<Result<O>> {
    const given = Object.entries(query ?? {}).filter(([, value]) => value !== undefined && value !== null);
    const parameters = new URLSearchParams(given.map(([name, value]) => [name, `${exact(name, value)}`]));
    const token = await this.#token();
    const headers = new Headers(token ? { authorization: `Bearer ${token}` } : {});
    if (body) headers.set("content-type", "application/json");
    const request: RequestInit = { method, headers, body: JSON.stringify(body, exact), redirect: "manual" };
    const { status, text } = await this.#send(path, parameters, request);
    if (status !== 200) {
      const inUrl = this.#url.split("/").slice(3).filter((part) => part.length >= TOKEN_SIZE_MIN);
      throw refusal(status, text, [token, parameters.get("login") ?? "", ...inUrl]);
    }
    const result = parseObject(text);
    if (!result) throw new SynodError("InvalidResponse", "the response is not that of the API", CHECK_URL, status);
    return result as Result<O>;
  }

  async #token(): Promise<string> {
    const { token = "" } = this.#options;
    const current = (typeof token === "function" ? await token() : token).trim();
    if (/^[!-~]*$/.test(current)) return current;
    throw new SynodError("ArgumentNotValid", "the token has characters that a header cannot carry");
  }

  async #send(path: string, parameters: URLSearchParams, request: RequestInit) {
    const { fetch = globalThis.fetch, timeoutMs = TIMEOUT_MS } = this.#options;
    const url = `${this.#url}/v1/${path}?${parameters}`.replace(/\?$/, "");
    const waitSeconds = Math.min(Math.max(Number(parameters.get("wait")) || 0, 0), WAIT_SECONDS_MAX);
    const signal = AbortSignal.timeout(Math.ceil(timeoutMs + 1000 * waitSeconds));
    const pauses = request.method === "GET" || parameters.has("request_id") ? [...PAUSES_MS] : [];
    const hint = request.method === "GET" ? CHECK_URL : `a write may still be executed; ${CHECK_URL}`;
    // Unlike `performance.now`, this clock goes on while the machine sleeps.
    const start = Date.now();
    for (;;) {
      try {
        const response = await fetch(url, { ...request, signal });
        return { status: response.status, text: await response.text() };
      } catch (error) {
        if (signal.aborted) throw new SynodError("Timeout", "the gateway has not responded in time", hint);
        const pause = pauses.shift();
        if (pause) await new Promise((resolve) => setTimeout(resolve, pause));
        if (pause && Date.now() - start < RETRY_MS_MAX) continue;
        // Node.js gives a code such as ECONNREFUSED.
        const code = (error as { cause?: { code?: string } }).cause?.code;
        const message = `the connection to the gateway has failed${code ? `: ${code}` : ""}`;
        throw new SynodError("ConnectionFailed", message, hint);
      }
    }
  }
}

/** Refuses a number that JavaScript may have rounded. */
function exact(name: string, value: unknown): unknown {
  const number = typeof value === "bigint" ? Number(value) : value;
  if (typeof number !== "number" || Number.isSafeInteger(number)) return number;
  throw new SynodError("ArgumentNotValid", `${name} must be an integer below 2^53`);
}

function parseObject(text: string): object | undefined {
  try {
    const value = JSON.parse(text);
    return typeof value === "object" ? (value ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}

function refusal(status: number, text: string, secrets: string[]): SynodError {
  // The error page of a proxy may repeat the request.
  const redact = (text: string) => secrets.filter(Boolean).reduce((rest, it) => rest.replaceAll(it, "<redacted>"), text);
  const { error } = (parseObject(text) ?? {}) as Partial<Schemas["ErrorResponse"]>;
  if (typeof error?.code === "string" && typeof error.message === "string") {
    return new SynodError(error.code, redact(error.message), error.hint && redact(error.hint), status, error.reasons);
  }
  const [message, hint] = redact(text).slice(0, TEXT_SIZE_MAX).trim().split("\nhint: ");
  return new SynodError("HttpError", `status ${status}: ${message}`, hint ?? CHECK_URL, status);
}

const CHECK_URL = "check the gateway's URL, and that the gateway runs";
/** Longer than the gateway tries the nodes, so that its own error arrives. */
const TIMEOUT_MS = 60_000;
/** A day. Timers overflow after 24 days. */
const TIMEOUT_MS_MAX = 86_400_000;
/** The longest wait for events that the gateway accepts. */
const WAIT_SECONDS_MAX = 25;
/** The pause before each retry: enough for a gateway to restart. */
const PAUSES_MS = [50, 250, 1000];
/** The ledger remembers a request ID for 60 s, of which the gateway's own retries may take 30 s. */
const RETRY_MS_MAX = 30_000;
/** The gateway accepts no shorter token. Shorter parts of a path are a proxy's prefix. */
const TOKEN_SIZE_MIN = 16;
/** Enough for the gateway's own texts. */
const TEXT_SIZE_MAX = 300;
