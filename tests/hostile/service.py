"""Measures how well the other users are served during an attack.

The service is good if all of this holds:

- For each kind of request, the median time is at most ten times that before the attack, plus one second. Proposals
  and ballots get two seconds.
- At most 5 % of the requests of each kind are refused. A single refusal is always tolerated.
- No node ends, and the peak memory of no node grows by more than 1 GiB.
"""

import sys
import threading
import time
from collections.abc import Callable, Mapping
from functools import partial
from statistics import median

from attacker import Attack, Attacker
from ethereum import call, to_main
from network import Network, Node, Outcome, Request, synod

SLOWDOWN_MAX = 10
EXTRA_SECONDS_MAX = 1
GOVERNANCE_EXTRA_SECONDS_MAX = 2
REFUSED_PERCENT_MAX = 5
MEMORY_GROWTH_MIB_MAX = 1024

BASELINE_SECONDS = 2
PROPOSAL = "a proposal"
BALLOT = "a ballot"
USUAL_REQUESTS = {
    "a write": Request("PUT", "/app/log/1", b"hello"),
    "a read": Request("GET", "/app/log/1"),
    "a balance": to_main(call("eth_getBalance", "0x" + "11" * 20, "latest")),
}


def expect_good_service(
    network: Network, attack: Attack, *, requests: Mapping[str, Request] = USUAL_REQUESTS, seconds: int = 10
) -> None:
    """Runs `attack` for `seconds`, and fails the case unless the other users' `requests` are served well."""
    before = Users(network, requests).run(BASELINE_SECONDS)
    memory_before = {node: node.peak_memory_mib() for node in network.nodes}
    attacker = Attacker(attack, seconds)
    growth_mib = 0

    def check_memory() -> None:
        nonlocal growth_mib
        for node in network.nodes:
            growth_mib = max(growth_mib, node.peak_memory_mib() - memory_before[node])
        # The case has failed by then, and the machine could run out of memory.
        if growth_mib > MEMORY_GROWTH_MIB_MAX:
            attacker.stop()

    during = Users(network, requests).run(seconds, on_tick=check_memory)
    print(f"a node took {growth_mib} MiB more memory")

    problems = [f"node {node.id} ended" for node in network.nodes if not node.is_running()]
    if growth_mib > MEMORY_GROWTH_MIB_MAX:
        problems.append(f"a node took {growth_mib} MiB more memory")
    if attacker.has_failed():
        problems.append("the attack itself failed, which is a fault of this case")
    for name in during:
        if problem := compare(name, before[name], during[name]):
            problems.append(problem)
    if problems:
        sys.exit("; ".join(problems))


class Users:
    """A second participant and two members. They keep their pace, even while earlier requests are unanswered."""

    def __init__(self, network: Network, requests: Mapping[str, Request]) -> None:
        self.network = network
        self.requests = requests
        self.outcomes: dict[str, list[Outcome]] = {name: [] for name in [*requests, PROPOSAL, BALLOT]}
        self.proposal_file = network.folder / "lease.toml"
        self.proposal_file.write_text('[[action]]\naction = "set_lease"\nseconds = 4321\n')

    def run(self, seconds: int, on_tick: Callable[[], None] = lambda: None) -> dict[str, list[Outcome]]:
        """Sends each request to each node twice a second, and a proposal with a ballot every two seconds."""
        threads = []
        for tick in range(2 * seconds):
            tasks: list[Callable[[], None]] = [
                partial(self.send, name, node) for name in self.requests for node in self.network.nodes
            ]
            if tick % 4 == 0:
                tasks.append(self.propose_and_vote)
            for task in tasks:
                thread = threading.Thread(target=task, daemon=True)
                thread.start()
                threads.append(thread)
            on_tick()
            time.sleep(0.5)
        for thread in threads:
            thread.join()
        return self.outcomes

    def send(self, name: str, node: Node) -> None:
        self.outcomes[name].append(self.network.send(self.requests[name], node, identity=self.network.victim))

    def propose_and_vote(self) -> None:
        proposer, voter, _ = self.network.members
        proposal = synod("proposal", "submit", self.proposal_file, "--identity", proposer, timeout=10)
        self.outcomes[PROPOSAL].append(proposal)
        if proposal.succeeded:
            number = proposal.json()["proposal"]
            self.outcomes[BALLOT].append(synod("ballot", "submit", number, "accept", "--identity", voter, timeout=10))


def compare(name: str, before: list[Outcome], during: list[Outcome]) -> str | None:
    """Prints how one kind of request was served. Returns what was wrong, or None."""
    # If all proposals were refused, there are no ballots.
    if not during:
        return None
    refused = [outcome for outcome in during if not outcome.succeeded]
    usual_seconds = median(outcome.seconds for outcome in before)
    seconds = median(outcome.seconds for outcome in during)
    refusals = f"was refused {len(refused)} of {len(during)} times"
    print(f"{name} took {seconds:.3f} s, {usual_seconds:.3f} s before, and {refusals}")

    if len(refused) > max(1, len(during) * REFUSED_PERCENT_MAX / 100):
        return f"{name} {refusals}: {refused[-1].reason()}"
    extra_seconds = GOVERNANCE_EXTRA_SECONDS_MAX if name in (PROPOSAL, BALLOT) else EXTRA_SECONDS_MAX
    if seconds > SLOWDOWN_MAX * usual_seconds + extra_seconds:
        return f"{name} took {seconds:.1f} s, {usual_seconds:.2f} s before"
    return None
