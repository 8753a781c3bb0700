"""Members propose and vote, by the guide "Propose and vote". A refusal must have a true reason."""

import json
import random

from claims import Violation
from commands import CommandFailed
from consortium import PROTOCOL_LIFETIMES, Party
from network import Network
from refusals import is_true_reason


def action(kind: str, **fields: str | int) -> str:
    """The TOML of one action. A proposal is a concatenation of actions."""
    lines = [f"{key} = {json.dumps(value)}\n" for key, value in fields.items()]
    return f'[[action]]\naction = "{kind}"\n' + "".join(lines)


class Votes:
    def __init__(self, network: Network, seed: int) -> None:
        self.network = network
        self.synod = network.synod
        self.random = random.Random(seed)
        self.files = 0
        # The IDs that no later proposal may get.
        self.used_ids: set[int] = set()

    def try_decide(self, proposal: str, leaving: Party | None = None) -> bool:
        """Like `decide`, but returns False if the network refuses the proposal for a true reason."""
        try:
            self.decide(proposal, leaving)
        except CommandFailed as refusal:
            if not is_true_reason(self.network, proposal, refusal.stderr):
                raise Violation("members are refused only with a true reason", refusal.stderr.strip()) from refusal
            self.withdraw_open_proposals()
            return False
        return True

    def decide(self, proposal: str, leaving: Party | None = None) -> None:
        """Has members accept a proposal. `leaving` is the party whose key the proposal retires."""
        members = self.network.consortium.members()
        self.random.shuffle(members)
        # A member would get no response to the ballot that retires its own key, so it votes first.
        members.sort(key=lambda member: member != leaving)
        number = self.submit(proposal, members[0])
        for member in members:
            status = self.synod.json("ballot", "submit", number, "accept", "--identity", member.identity)["status"]
            if status == "Accepted":
                return
            if status != "Open":
                raise Violation("an operation is refused before it fails", self.synod.run("proposal", "show", number))
        raise Violation("the ballots of all members decide", f"proposal {number} is open")

    def accepting_lost_payloads(self, proposal: str) -> str:
        """Adds members' consent to lose the payloads that only the removed nodes have."""
        if self.network.consortium.protocol < PROTOCOL_LIFETIMES:
            return proposal
        return proposal + action("accept_loss", loss="payloads")

    def submit(self, proposal: str, proposer: Party) -> int:
        self.files += 1
        file = self.network.folder / f"proposal-{self.files}.toml"
        file.write_text(proposal)
        number: int = self.synod.json("proposal", "submit", file, "--identity", proposer.identity)["proposal"]
        if number in self.used_ids:
            raise Violation("no ID names two things", f"{file.name} is the second proposal {number}")
        self.used_ids.add(number)
        return number

    def withdraw_open_proposals(self) -> None:
        """A refused ballot leaves its proposal open, and a later change of the members could decide it."""
        for proposal in self.synod.json("proposal", "list")["proposals"]:
            proposer = self.network.consortium.parties[proposal["proposer"]]
            self.synod.run("proposal", "withdraw", proposal["id"], "--identity", proposer.identity)
