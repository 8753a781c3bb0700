// The child process of exit.js. It ends the logins that its input lists.
import { json } from "node:stream/consumers";
import { request } from "../index.js";

const logins = /** @type {ReturnType<import("./exit.js").ListLogins>} */ (await json(process.stdin));
await Promise.allSettled(
  logins.map(async ({ url, headers }) => {
    // Hardhat sends the user and the password of a URL as a header, and `fetch` refuses such a URL.
    const { username, password, origin, pathname, search } = new URL(url);
    const basic = username ? { authorization: `Basic ${btoa(`${username}:${password}`)}` } : undefined;
    await request(origin + pathname + search, "synod_revoke", [], { headers: { ...headers, ...basic } });
  }),
);
