"""All that the operations and the checks of one lifetime work with."""

import random
from dataclasses import dataclass
from pathlib import Path

from application import Application
from client import Client, Request
from consortium import Consortium, Party
from monitor import Monitor
from network import Network
from plan import Plan
from records import Record
from votes import Votes

# The largest message of the log.
MESSAGE_KIB_MAX = 64


@dataclass(frozen=True)
class Backup:
    """A copy of the ledger, the saved constitution, and what the player knew then."""

    ledger: Path
    constitution: Path
    consortium: Consortium
    share_holders: list[Party]
    records: list[Record]


class World:
    def __init__(self, folder: Path, plan: Plan) -> None:
        self.folder = folder
        self.network = Network(folder, plan)
        self.synod = self.network.synod
        self.client = Client(self.network)
        self.monitor = Monitor(self.network, self.client)
        self.votes = Votes(self.network, plan.seed)
        self.application = Application(self.network, plan.seed)
        self.random = random.Random(plan.seed)
        self.backup: Backup | None = None
        # The file with which verifiers check receipts.
        self.service_keys = folder / "service-keys.crt"

    @property
    def consortium(self) -> Consortium:
        return self.network.consortium

    def close(self) -> None:
        self.application.must_pause.set()
        self.client.close()
        self.network.close()

    def grow_ledger(self, kib: int) -> None:
        """Brings the next snapshot closer. The messages replace each other, so the state stays small."""
        if not self.network.takes_snapshots:
            return
        for _ in range(kib // MESSAGE_KIB_MAX):
            request = Request("PUT", "/app/log/0", random.randbytes(MESSAGE_KIB_MAX * 1024))
            self.client.write(self.consortium.members()[0], request)

    def hand_out_service_keys(self) -> None:
        self.monitor.await_nodes()
        self.service_keys.write_text(self.synod.run("node", "service"))

    def hand_out_cosigners(self) -> None:
        """Verifiers need the digest of the current voters wherever a chain of certificates begins."""
        self.consortium.cosigners = None
        if self.consortium.is_cosigned:
            self.monitor.await_nodes()
            self.consortium.cosigners = self.monitor.get("/node/status")["cosigners"]["current"]
