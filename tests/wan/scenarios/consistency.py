"""The scenario that checks linearizability and durability under random faults."""

import dataclasses
import itertools
import json
import random
import signal
import time
from collections import Counter
from collections.abc import Callable
from functools import partial

import history
import report
from client import Client
from history import Operation
from links import Link, both_ways
from network import Network
from options import Options
from probes import repeating
from relay import Fault

from scenarios.faults import partitions_around
from scenarios.membership import verify_ledgers

# All clients read and write these few keys. Keys from FIRST_UNIQUE_KEY on are written once, to detect lost writes.
REGISTERS = range(3)
FIRST_UNIQUE_KEY = 1000

READERS_PER_NODE = 2
WRITERS = 8
CLIENT_TIMEOUT_SECONDS = 1.5
RETRY_SECONDS_MAX = 20
# With fewer reads, a history without violations proves little.
READS_MIN = 101


def consistency(options: Options) -> None:
    """During faults and kill -9, reads and writes stay linearizable, and no acknowledged write is lost."""
    history.self_test()
    chance = random.Random(options.seed)
    with options.network(5) as network:
        network.shape(Link(20, 100, jitter_ms=20))
        workload = Workload(network, linearizable=not options.stale_reads)
        first_seqno = network.committed(network.leader())
        faults: Counter[str] = Counter()
        started = time.monotonic()
        with repeating(workload.steps()):
            while time.monotonic() - started < options.duration:
                faults[disturb(network, chance)] += 1
        report.goal(
            network.settle() is not None and not network.ended(),
            f"all nodes agree after {faults.total()} faults and {network.view()} views; "
            f"ended by themselves: {network.ended()}",
        )
        report.figure(", ".join(f"{count} x {name.split(':')[0]}" for name, count in sorted(faults.items())))

        for node, key in itertools.product(network.nodes, REGISTERS):
            workload.read(network.client(node), key)
        if options.history:
            options.history.write_text(json.dumps([dataclasses.asdict(operation) for operation in workload.operations]))
        check_linearizability(workload.operations)
        for node in network.nodes:
            check_durability(network, node, workload.acknowledged)
        check_no_duplicates(workload, transactions=network.committed(network.leader()) - first_seqno)
        verify_ledgers(network)


@dataclasses.dataclass(frozen=True)
class AcknowledgedWrite:
    key: int
    value: str
    txid: str | None


class Workload:
    """Readers and writers, with the record of what they have done."""

    def __init__(self, network: Network, *, linearizable: bool) -> None:
        self.network = network
        self.linearizable = linearizable
        # Each write has its own number, which gives its value.
        self.numbers = itertools.count(FIRST_UNIQUE_KEY)
        self.attempted: list[int] = []
        self.acknowledged: list[AcknowledgedWrite] = []
        # Only the operations on registers.
        self.operations: list[Operation] = []

    def steps(self) -> list[Callable[[], None]]:
        """The step of each client. A reader stays with its node, even if that is cut off. A writer uses all nodes."""
        connect = partial(self.network.client, timeout=CLIENT_TIMEOUT_SECONDS)
        nodes = self.network.nodes
        readers = [partial(self.reader_step, connect(node)) for node in nodes * READERS_PER_NODE]
        writers = [partial(self.writer_step, [connect(node) for node in nodes]) for _ in range(WRITERS)]
        return [*readers, *writers]

    def reader_step(self, client: Client) -> None:
        self.read(client, random.choice(REGISTERS))
        time.sleep(random.uniform(0.005, 0.06))

    def writer_step(self, clients: list[Client]) -> None:
        number = next(self.numbers)
        self.attempted.append(number)
        if random.random() < 0.7:
            self.operations.append(self.write(clients, random.choice(REGISTERS), f"v{number}"))
        else:
            self.write(clients, number, f"v{number}")
        time.sleep(random.uniform(0.005, 0.06))

    def read(self, client: Client, key: int) -> None:
        started = time.monotonic()
        response = client.get(key, linearizable=self.linearizable)
        if response.is_ok():
            self.operations.append(Operation(key, "get", response.body.decode(), started, time.monotonic()))
        elif b"KeyNotFound" in response.body:
            self.operations.append(Operation(key, "get", None, started, time.monotonic()))

    def write(self, clients: list[Client], key: int, value: str) -> Operation:
        """Retries at random nodes. All attempts have the same request ID, so at most one may take effect."""
        request_id = None
        started = time.monotonic()
        while time.monotonic() - started < RETRY_SECONDS_MAX:
            client = random.choice(clients)
            request_id = request_id or client.new_request_id()
            if request_id and (response := client.put(key, value.encode(), request_id)).is_ok():
                ended = time.monotonic()
                self.acknowledged.append(AcknowledgedWrite(key, value, response.txid))
                return Operation(key, "put", value, started, ended)
            time.sleep(0.1)
        return Operation(key, "put", value, started, end=None)


def disturb(network: Network, chance: random.Random) -> str:
    """Causes a random fault, repairs it, and lets the network work for a while. Returns the name of the fault."""
    leader = network.leader()
    half = len(network.nodes) // 2
    partitions = partitions_around(network, leader)
    minority = [leader, *network.others(leader)][:half]
    partitions["halves"] = (both_ways(minority, network.others(*minority)), Fault.STALL)
    # The loss of the leader is twice as likely as each other fault.
    name = chance.choice([*partitions, "kill leader", "kill leader", "kill majority", "kill all", "freeze leader"])
    majority = chance.sample(network.nodes, half + 1)
    killed = {"kill leader": [leader], "kill majority": majority, "kill all": network.nodes}.get(name, [])

    if killed:
        network.kill(*killed)
    elif name == "freeze leader":
        network.processes[leader].send_signal(signal.SIGSTOP)
    else:
        network.links.fault(*partitions[name])
    time.sleep(chance.uniform(0.5, 3.5))

    network.links.heal()
    for node in killed:
        network.start(node)
    network.processes[leader].send_signal(signal.SIGCONT)
    time.sleep(chance.uniform(1, 3))
    return name


def check_linearizability(operations: list[Operation]) -> None:
    violations = history.violations(operations)
    reads = sum(operation.kind == "get" for operation in operations)
    report.goal(
        not violations and reads >= READS_MIN,
        f"{reads} reads and {len(operations) - reads} writes: {len(violations)} violations {violations[:2]}",
    )


def check_durability(network: Network, node: int, acknowledged: list[AcknowledgedWrite]) -> None:
    """The node must have the value of each unique key, and report each transaction as committed."""
    client = network.client(node)
    lost: list[object] = []
    for write in acknowledged:
        if write.key >= FIRST_UNIQUE_KEY and client.get(write.key, linearizable=False).body.decode() != write.value:
            lost.append(write.key)
        if b"Committed" not in client.request("GET", f"/node/tx/{write.txid}").body:
            lost.append(write.txid)
    report.goal(not lost, f"node {node}: {len(lost)} of {len(acknowledged)} acknowledged writes are missing {lost[:5]}")


def check_no_duplicates(workload: Workload, transactions: int) -> None:
    """Each acknowledged write must be one transaction, and retries must add none."""
    acknowledged = len(workload.acknowledged)
    attempted = len(workload.attempted)
    distinct_txids = len({write.txid for write in workload.acknowledged})
    report.goal(
        distinct_txids == acknowledged and acknowledged <= transactions <= attempted,
        f"{transactions} transactions for {attempted} writes, of which {acknowledged} were acknowledged",
    )
