"""Tests examples/feed/mirror.py against a sandbox. run.sh provides the environment."""

import contextlib
import json
import os
import random
import signal
import socket
import sqlite3
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from synod import Client, SynodError

NETWORK = Path(os.environ["SYNOD_DIR"])
TOKEN_FILE = NETWORK / "feed.token"
EXAMPLE = Path(os.environ["SYNOD_REPOSITORY"], "examples/feed/mirror.py")
KILLS = int(os.environ.get("SYNOD_FEED_KILLS", "7"))  # Of each of consumer, gateway and leader.
writer = Client(os.environ["MEMBER_2_URL"])
processes = contextlib.ExitStack()


def shell(line):
    return subprocess.check_output(["bash", "-ec", line], text=True)


def start(*words, **options):
    process = subprocess.Popen(words, text=True, **options)
    processes.callback(kill, process)
    return process


def kill(process):
    process.kill()
    process.wait()


def wait_for(what, ask):
    deadline = time.monotonic() + 120
    while not (found := ask()):
        assert time.monotonic() < deadline, what
        time.sleep(0.1)
    return found


def reserve_port():
    """A socket that does not listen keeps other tests from the port, and lets a server with SO_REUSEADDR use it."""
    holder = processes.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


def start_gateway(port):
    options = ["--rpc-port", str(port), "--identity", NETWORK / "members/member-1", "--api", "feed"]
    gateway = start("synod", "gateway", "--json", "--token-file", TOKEN_FILE, *options, stdout=subprocess.PIPE)
    assert gateway.stdout.readline()
    return gateway


def gateway_url(port: int) -> str:
    return f"http://127.0.0.1:{port}/{TOKEN_FILE.read_text().strip()}"


def start_mirror(port, database="mirror.db", **options):
    return start(sys.executable, EXAMPLE, gateway_url(port), database, **options)


def leader():
    """Only while all nodes run."""
    status = subprocess.run(["synod", "node", "status", "--json"], capture_output=True, check=False)
    nodes = json.loads(status.stdout)["nodes"]
    return all(node["committed"] for node in nodes) and next((n for n in nodes if n["role"] == "leader"), None)


def summary(kind, data):
    match kind:
        case "log":
            return data["message"]
        case "payloads":
            return f"payload {data['id']}"
        case "evm":
            return data["log"]["transactionHash"]
    return f"{data['event']} {data['data']['id']}"


def mirrored(database="mirror.db"):
    with contextlib.closing(sqlite3.connect(database, timeout=60)) as connection:
        rows = connection.execute("SELECT kind, data FROM changes ORDER BY id")
        return [summary(kind, json.loads(data)) for kind, data in rows]


def printed(member):
    pages = shell(f"synod feed --json --identity {NETWORK}/members/{member}").splitlines()
    return [summary(change["kind"], change["data"]) for page in pages for change in json.loads(page)["changes"]]


def write_messages(key, written):
    writer.put_message(key, f"public {key}", readers=["everyone"])
    writer.put_message(key + 1, f"private {key}", readers=["member-1"])
    written += [f"public {key}", f"private {key}"]


def write_others(number, written):
    written.append(f"payload {writer.create_payload('bill', ['member-1']).payload.id}")
    # The constructor emits an empty event.
    send = (
        f"cast send --async --rpc-url $SYNOD_RPC_URL --private-key {'07' * 32} --gas-price 0 --legacy --create 5f5fa0"
    )
    written.append(shell(send).strip())
    proposal = writer.propose([{"action": "set_state_quota", "bytes": 2**34 + 2 + number}]).proposal
    shell(f"synod proposal withdraw {proposal} --identity {NETWORK}/members/member-2")
    written += [f"proposed {proposal}", f"closed {proposal}"]


def write_until(stop, written):
    while not stop.wait(0.02):
        write_messages(len(written), written)


def survive_kills(port, written):
    running = {start_gateway: start_gateway(port), start_mirror: start_mirror(port)}
    chance = random.Random(1)
    for number in range(KILLS):
        wait_for("all nodes run", leader)
        write_others(number, written)
        stop = threading.Event()
        with ThreadPoolExecutor() as pool, contextlib.ExitStack() as ending:
            ending.callback(stop.set)
            writing = pool.submit(write_until, stop, written)
            for victim in chance.sample([start_gateway, start_mirror, leader], 3):
                time.sleep(chance.random())
                if victim is leader:
                    os.kill(wait_for("a node leads", leader)["pid"], signal.SIGKILL)
                else:
                    assert running[victim].poll() is None
                    kill(running[victim])
                    running[victim] = victim(port)
        writing.result()
        wait_for("the table has the last write", lambda: written[-1] in mirrored())
    assert mirrored() == written
    print(f"{len(written)} changes, each once and in order, after {3 * KILLS} kills")
    for process in running.values():
        kill(process)


def recover():
    client, peer = reserve_port(), reserve_port()
    shell(f"""
        members={NETWORK}/members
        synod node vouch --dir rescue --issuer $members/member-1
        synod node init --dir rescue --name rescue --owner $members/member-1.crt --address 127.0.0.1:{client} \
            --client-address 127.0.0.1:{client} --peer-address 127.0.0.1:{peer} >rescue.toml
        synod recover plan --ledger backup --node rescue.toml --out plan.json
        for n in 1 2; do
            synod recover approve plan.json --ledger backup --identity $members/member-$n \
                --share-key $members/member-$n.share --out $n.json --yes
        done
        synod recover finish plan.json --ledger backup --dir rescue 1.json 2.json
    """)
    start("synod", "node", "run", "--dir", "rescue")
    network = {
        "service_certificate": f"{NETWORK}/service.crt",
        "identity": {"certificate": f"{NETWORK}/members/member-1.crt", "key": f"{NETWORK}/members/member-1.key"},
        "nodes": [{"id": 4, "url": f"https://127.0.0.1:{client}"}],
    }
    Path("network.json").write_text(json.dumps(network))
    os.environ["SYNOD_NODES"] = "network.json"


def code_of(**query):
    try:
        writer.read_changes(**query)
    except SynodError as error:
        return error.code
    return None


def main():
    port, written = reserve_port(), []
    write_messages(0, written)
    kept = writer.read_changes(limit=1).next
    assert code_of(after=kept[:-8] + "0" * 8) == "CursorOfOtherNetwork"
    assert code_of(after=f"1-60000000.999999-{kept[-8:]}") == "CursorLost"
    for only in ["logs", "log/7", "evm/absent", "evm/main/0x12", "governance/votes", "log,", "corda"]:
        assert code_of(after="now", only=[only]) == "QueryNotValid", only
    write_others(-1, written)
    # Only this node has the payload of member 1, which will run the recovered node.
    shell(f"synod backup backup --node {NETWORK}/node-1")

    survive_kills(port, written)
    assert printed("member-1") == written
    assert printed("member-3") == [change for change in written if not change.startswith(("private", "payload"))]

    recover()
    shell("synod log get --key 0 --author member-2")
    start_gateway(port)
    # The cursor stays lost when the recovered ledger has grown beyond it.
    for line in ["true", f"synod bench log --transactions {2 * len(written)}"]:
        shell(line)
        assert "CursorLost" in start_mirror(port, stderr=subprocess.PIPE).communicate(timeout=120)[1]
    assert int(shell("synod log put --key 1 --message later").split(".")[1]) > 2 * len(written)
    assert mirrored() == written
    assert Client(gateway_url(port)).read_changes(after=kept).changes[0].data["message"] == "private 0"


with processes:
    main()
