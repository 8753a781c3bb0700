#!/usr/bin/env python3
"""Measures what a hostile source costs other actors, in turns: sources.py ROUNDS SYNOD

One participant asks at the default rate of a source while another transfers tokens.
Needs openssl, and the tools that ./test.sh --all installs.
"""

import json
import pathlib
import socketserver
import ssl
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import suppress

from sandbox import WORKLOADS, Sandbox

TOOLS = pathlib.Path(__file__).resolve().parents[1] / "target/tools/npm"
RESPONSES = {
    "slow": b"",
    "endless": b"HTTP/1.1 200 OK\r\n\r\n",
    "huge": b"HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n",
    "redirecting": b"HTTP/1.1 307 Moved\r\nlocation: /\r\n\r\n",
}
# Two transactions ask as many each. That takes longer than a round of the workload.
QUESTIONS = 16


def run(*command: object) -> str:
    return subprocess.run(list(map(str, command)), capture_output=True, check=True, text=True).stdout


def serve(folder: pathlib.Path, name: str, address: str, days: int) -> int:
    """Starts a server with a certificate for `address` from the authority in `folder`, and returns its port."""
    key, request, certificate = (folder / f"{name}.{ending}" for ending in ("key", "csr", "crt"))
    (folder / "names").write_text(f"subjectAltName = IP:{address}")
    run("openssl", "req", *new_key(key), "-out", request)
    authority = ("-CA", folder / "ca.crt", "-CAkey", folder / "ca.key", "-set_serial", 1, "-extfile", folder / "names")
    run("openssl", "x509", "-req", "-in", request, *authority, "-days", days, "-out", certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with suppress(OSError), context.wrap_socket(self.request, server_side=True) as tls:
                kind = tls.recv(4096).split()[1].decode()[1:]
                tls.sendall(RESPONSES[kind])
                while kind in ("endless", "huge"):
                    tls.sendall(bytes(1 << 14))
                tls.recv(1)

    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def new_key(path: pathlib.Path) -> list[object]:
    curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    return [*curve, "-nodes", "-subj", f"/CN={path.stem}", "-keyout", path]


def approve(program: str, network: pathlib.Path, folder: pathlib.Path) -> None:
    run("openssl", "req", "-x509", *new_key(folder / "ca.key"), "-out", folder / "ca.crt")
    servers = {"valid": ("127.0.0.1", 1), "wrong": ("192.0.2.1", 1), "expired": ("127.0.0.1", -1)}
    actions = (
        f"[[action]]\naction = 'approve_source'\nname = '{name}'\npaths = ['/']\naskers = ['evm']\ntimeout_ms = 800\n"
        f"origin = 'https://127.0.0.1:{serve(folder, name, *certificate)}'\nroots_file = 'ca.crt'\n"
        for name, certificate in servers.items()
    )
    (folder / "proposal.toml").write_text("".join(actions))
    steps = [(1, "proposal", folder / "proposal.toml"), (1, "ballot", 1, "accept"), (2, "ballot", 1, "accept")]
    for member, what, *rest in steps:
        run(program, what, "submit", *rest, "--nodes", network, "--identity", network / f"members/member-{member}")


def main(rounds: int, program: str) -> None:
    with Sandbox(program, "--participants", "2") as sandbox, tempfile.TemporaryDirectory() as folder:
        network = pathlib.Path(sandbox.nodes).parent
        approve(program, network, pathlib.Path(folder))
        other = ["--nodes", str(network), "--identity", str(network / "participants/participant-2")]
        command = [program, "gateway", "--json", "--rpc-port", "0", *other]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as gateway:
            try:
                assert gateway.stdout
                measure(rounds, sandbox, json.loads(gateway.stdout.readline())["url"])
            finally:
                gateway.terminate()


def measure(rounds: int, sandbox: Sandbox, url: str) -> None:
    key = json.loads(pathlib.Path(sandbox.nodes).with_name("accounts.json").read_text())[9]["private_key"]
    cast = TOOLS / "node_modules/.bin/cast"
    send = (cast, "send", "--json", "--rpc-url", url, "--private-key", key)
    code = json.loads((TOOLS / "contracts.json").read_text())["Asker"]["bytecode"]
    asker = json.loads(run(*send, "--create", code))["contractAddress"]
    kinds = {kind: ("valid", f"/{kind}") for kind in RESPONSES} | {name: (name, "/") for name in ("wrong", "expired")}
    for kind, question in kinds.items():
        ratios = []
        for _ in range(rounds):
            alone = sandbox.bench(*WORKLOADS["erc20"])["per_s"]
            ask = (*send, asker, "askMany(uint256,uint256,string,string)", 1, QUESTIONS, *question)
            sent, _ = json.loads(run(*ask)), run(*ask, "--async")
            ratios.append(sandbox.bench(*WORKLOADS["erc20"])["per_s"] / alone)
            logs = (cast, "logs", "--json", "--rpc-url", url, "--address", asker, "--from-block", sent["blockNumber"])
            while len(json.loads(run(*logs))) < 2 * QUESTIONS:
                time.sleep(0.5)
        print(f"{kind:12} x{statistics.median(ratios):.2f}  from {min(ratios):.2f} to {max(ratios):.2f}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(int(sys.argv[1]), sys.argv[2])
