// Stands in for the outside world: HTTPS servers on this machine, each with a certificate authority of its own.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";

/**
 * Starts a server, and writes the certificate of its authority to `NAME-ca.crt`.
 * @param {string} name
 * @param {(request: import("node:http").IncomingMessage) => [number, object]} respond Gives the status and the body.
 * @returns {Promise<{origin: string, stop: () => void}>}
 */
export async function serve(name, respond) {
  /** @param {string} line */
  const openssl = (line) => execFileSync("openssl", line.split(" "), { stdio: "pipe" });
  const newKey = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
  writeFileSync("extensions", "subjectAltName = IP:127.0.0.1");
  openssl(`req -x509 ${newKey} -subj /CN=${name}-ca -keyout ${name}-ca.key -out ${name}-ca.crt`);
  openssl(`req ${newKey} -subj /CN=${name} -keyout ${name}.key -out ${name}.csr`);
  openssl(`x509 -req -in ${name}.csr -CA ${name}-ca.crt -CAkey ${name}-ca.key -set_serial 1 -extfile extensions -out ${name}.crt`);

  const server = createServer({ key: readFileSync(`${name}.key`), cert: readFileSync(`${name}.crt`) }, (request, response) => {
    const [status, body] = respond(request);
    console.log(`    the service "${name}" gets ${request.method} ${request.url}, and responds ${JSON.stringify(body)}`);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { origin: `https://127.0.0.1:${port}`, stop: () => server.close().closeAllConnections() };
}
