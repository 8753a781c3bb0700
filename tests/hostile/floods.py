"""Cases in which the attacker tries to use up a resource: queues, blocks, threads or memory."""

import itertools
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from attacker import repeat, send_without_reading
from ethereum import (
    ENDLESS_LOOP,
    GAS_MAX,
    LARGE_LOGS,
    MAIN,
    Encodable,
    call,
    chain_id,
    creations,
    keyless_transaction,
    rlp,
    send_raw,
    to_main,
)
from network import Network, Node, Outcome, Request
from service import expect_good_service


def application_queue(network: Network) -> None:
    """40,000 waiting requests of one participant do not fill the leader's queue for the others."""
    chain = chain_id(network)
    requests = []
    for sender in range(1, 40_001):
        # Each takes half a millisecond, so all together take about twenty seconds.
        transaction = keyless_transaction(500_000, data=ENDLESS_LOOP, chain=chain, sender=sender)
        requests.append(to_main(send_raw(transaction)).encode())
    connections = 10
    streams = [(network.leader, b"".join(requests[first::connections])) for first in range(connections)]
    expect_good_service(network, partial(send_without_reading, network, streams))


def authorizations(network: Network) -> None:
    """66,000 unpaid signatures in one transaction do not keep a node from its sessions and peers."""
    chain = chain_id(network)
    # A transaction of type 4 (EIP-7702) has a list of authorizations, each with a signature.
    authorization: Encodable = [chain, bytes(20), 0, 0, 1, 1]
    fields: Encodable = [chain, 0, 0, 0, GAS_MAX, bytes(20), 0, b"", [], [authorization] * 66_000, 0, 1, 1]
    costly = send_raw(b"\x04" + rlp(fields))
    cheap = call("eth_chainId")
    # The thread of all sessions parses a small batch itself. It must not wait for the threads that parse large ones.
    large = to_main([costly, cheap, cheap, cheap] * 2)
    small = to_main([cheap] * 8)
    tasks = [partial(network.send, batch, node) for node in network.nodes for batch in (large, large, small)]
    expect_good_service(network, partial(repeat, tasks))


def free_gas(network: Network) -> None:
    """Thousands of transactions that use all their gas block neither writes nor decisions."""
    chain = chain_id(network)
    senders = itertools.count(1)

    def send_loops(node: Node) -> None:
        network.send(creations(ENDLESS_LOOP, chain, itertools.islice(senders, 1_000)), node)

    tasks = [partial(send_loops, node) for node in network.nodes * 3]
    expect_good_service(network, partial(repeat, tasks))


def full_blocks(network: Network) -> None:
    """If one participant fills a block, the writes of the others go into the next block."""
    chain = chain_id(network)
    senders = itertools.count(1)

    def send_creations(code: bytes, count: int) -> None:
        network.send(creations(code, chain, itertools.islice(senders, count)), timeout=30)

    def write(key: int) -> Outcome:
        return network.send(Request("PUT", f"/app/log/{key}", b"hello"), identity=network.victim, timeout=30)

    writes: list[Outcome] = []
    with ThreadPoolExecutor(12) as threads:
        for _ in range(5):
            # The loops keep the leader busy for half a second. Meanwhile, 17 MiB of logs and the writes arrive.
            threads.submit(send_creations, ENDLESS_LOOP, 20)
            time.sleep(0.1)
            threads.submit(send_creations, LARGE_LOGS, 5)
            time.sleep(0.2)
            writes += threads.map(write, range(10))
    refused = [outcome for outcome in writes if not outcome.succeeded]
    if len(refused) > 2:
        sys.exit(f"{len(refused)} of {len(writes)} writes were refused: {refused[0].reason()}")


def room_for_bodies(network: Network) -> None:
    """Requests whose bodies never end leave memory for the large requests of the others."""
    unfinished = f"POST {MAIN} HTTP/1.1\r\nhost: node\r\ntransfer-encoding: chunked\r\n\r\n1\r\n[\r\n".encode()
    streams = [(node, unfinished) for node in network.nodes] * 64
    balances = [call("eth_getBalance", "0x" + "11" * 20, "latest", request_id=index) for index in range(1_000)]
    requests = {"a batch of 1,000 balances": to_main(balances)}
    expect_good_service(network, partial(send_without_reading, network, streams), requests=requests)


def slow_reads(network: Network) -> None:
    """Slow reads do not delay other sessions, even if they are notifications."""
    create_large_receipts(network)
    # A call without an ID is a notification, which gets no response.
    notification = {"jsonrpc": "2.0", "method": "eth_getBlockReceipts", "params": ["latest"]}
    batch = to_main([notification] * 16)
    tasks = [partial(network.send, batch, node, timeout=30) for node in network.nodes * 12]
    expect_good_service(network, partial(repeat, tasks))


def unread_answers(network: Network) -> None:
    """Large responses that the client never reads do not fill a node's memory."""
    create_large_receipts(network)
    request = to_main(call("eth_getBlockReceipts", "latest")).encode()
    streams = [(network.leader, request * 4)] * 80
    expect_good_service(network, partial(send_without_reading, network, streams), seconds=20)


def create_large_receipts(network: Network) -> None:
    """Appends a block whose receipts take up to 20 MiB as JSON."""
    network.send(creations(LARGE_LOGS, chain_id(network), senders=(1, 2, 3)))
