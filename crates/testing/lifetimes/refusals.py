"""Whether the reason of a refusal is true. This counts by the manual, and asks no node."""

import re
import tomllib

from consortium import PROTOCOL_LIFETIMES
from network import Network
from node import Node


def is_true_reason(network: Network, proposal: str, stderr: str) -> bool:
    """Whether the error of a command names a cause, and only causes that hold for `proposal`."""
    _warnings, _, error = stderr.partition("error:")
    # `Actions` only introduces a list of reasons.
    codes = set(re.findall(r"\(([A-Z][A-Za-z]+)[,)]", error)) - {"Actions"}
    change = Change(network, proposal)
    return bool(codes) and all(change.causes(code) for code in codes)


def are_enough(running: set[Node], voters: set[Node], *, is_cosigned: bool) -> bool:
    """Whether the `running` ones of all `voters` can commit."""
    if not is_cosigned:
        return 2 * len(running) > len(voters)
    owners = {node.owner for node in voters}
    signing_owners = 0
    for owner in owners:
        # An owner counts if most of its voters sign.
        owned = {node for node in voters if node.owner == owner}
        if 2 * len(owned & running) > len(owned):
            signing_owners += 1
    return 3 * len(running) > 2 * len(voters) and 3 * signing_owners > 2 * len(owners)


class Change:
    """What a proposal would do."""

    def __init__(self, network: Network, proposal: str) -> None:
        self.network = network
        self.removed: set[Node] = set()
        self.rekeyed: set[Node] = set()
        self.is_cosigned = network.consortium.is_cosigned
        self.accepts_loss = False
        self.adds_adapter = False
        by_slot = {node.slot: node for node in network.nodes}
        for action in tomllib.loads(proposal)["action"]:
            match action["action"]:
                case "remove_node":
                    self.removed.add(by_slot[action["node"]])
                case "replace_node":
                    self.rekeyed.add(by_slot[action["node"]])
                case "set_cosigning":
                    self.is_cosigned = action["value"]
                case "accept_loss":
                    self.accepts_loss = True
                case "set_adapter":
                    self.adds_adapter = action["name"] not in network.consortium.adapters

    def causes(self, code: str) -> bool:
        before = self.network.voters()
        remaining = before - self.removed
        unchanged = remaining - self.rekeyed
        match code:
            case "CustodyNeedsCosigning":
                return not self.is_cosigned and "bitcoin" in self.network.consortium.adapters
            case "NoSuchAdapter":
                return self.adds_adapter and self.network.consortium.protocol < PROTOCOL_LIFETIMES
            case "NoVoter" | "NodeCount":
                return not remaining
            case "TooFewNodesStay":
                return 2 * len(unchanged) <= len(remaining) or 2 * len(unchanged) < len(before)
            case "TooFewNodesAnswer":
                running = {node for node in unchanged if node.is_running()}
                return not are_enough(running, remaining, is_cosigned=self.is_cosigned)
            case "LossNotAccepted":
                return not self.accepts_loss and self.removes_last_copy()
            case _:
                return False

    def removes_last_copy(self) -> bool:
        kept = {payload for node in self.network.others(*self.removed) for payload in node.payloads()}
        return any(node.payloads() - kept for node in self.removed)
