#!/usr/bin/env python3
"""Prints the writes a second of three etcd nodes, by the number of writes in flight: etcd.py [SECONDS]

Clients and peers use TLS, and each write is synced. The client is h2load, which takes little of the cores.
Needs Debian's etcd-server, etcd-client and nghttp2-client.
"""

import contextlib
import json
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

# Connections, and writes in flight on each.
CLIENTS = [(1, 1), (1, 250), (4, 250), (16, 64)]
# A PutRequest with a key of 8 bytes and a value of 100, in the frame of gRPC.
MESSAGE = b"\x0a\x08" + b"k" * 8 + b"\x12\x64" + b"v" * 100
REQUEST = b"\0" + len(MESSAGE).to_bytes(4, "big") + MESSAGE


def free_urls(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"https://127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


def leader(urls: list[str]) -> tuple[str, int]:
    """The URL of the leader, and its number of writes."""
    command = [
        "etcdctl",
        "--insecure-transport=false",
        "--insecure-skip-tls-verify",
        "--endpoints",
        ",".join(urls),
        "endpoint",
        "status",
        "-w",
        "json",
    ]
    for _ in range(20):
        for node in json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "[]") or []:
            header = node["Status"]["header"]
            if node["Status"].get("leader") == header["member_id"]:
                return node["Endpoint"], header["revision"]
        time.sleep(0.5)
    sys.exit("error: etcd has elected no leader")


def rates(seconds: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        urls = free_urls(6)
        clients, peers = urls[:3], urls[3:]
        cluster = ",".join(f"{name}={peer}" for name, peer in enumerate(peers))
        for name, (client, peer) in enumerate(zip(clients, peers, strict=True)):
            options = f"""--name {name} --data-dir {name} --initial-cluster {cluster} --auto-tls --peer-auto-tls
                --listen-client-urls {client} --advertise-client-urls {client}
                --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}"""
            node = stack.enter_context(
                subprocess.Popen(["etcd", *options.split()], cwd=folder, stderr=subprocess.DEVNULL)
            )
            stack.callback(node.kill)
        body = pathlib.Path(folder, "request")
        body.write_bytes(REQUEST)
        found = {}
        for connections, depth in CLIENTS:
            url, before = leader(clients)
            options = (
                f"-c {connections} -m {depth} -D {seconds} -d {body} -H content-type:application/grpc -H te:trailers"
            )
            subprocess.run(["h2load", *options.split(), f"{url}/etcdserverpb.KV/Put"], capture_output=True, check=True)
            # A refused gRPC request also has the status 200, so etcd's revision counts the writes.
            found[f"{connections}x{depth}"] = (leader(clients)[1] - before) / seconds
        return found


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(map(str.isdigit, sys.argv[1:])):
        sys.exit(__doc__)
    print(json.dumps(rates(int(sys.argv[1]) if sys.argv[1:] else 3)))
