"""What members have decided so far. The player keeps its own account, and compares the network with it."""

from dataclasses import dataclass, field
from pathlib import Path

# From this protocol on, a new key inherits its actor's ID, votes cannot lose payloads unawares, and IDs are unique.
PROTOCOL_LIFETIMES = 6
PROTOCOL_LATEST = 7

# The length of leases. A node has a quarter of it for each restart.
LEASE_SECONDS = 60

# The columns of the table of coverage. Several modes may hold at once.
MODES = ["plain", "co-signed", "signed", "leased", "released"]


@dataclass(frozen=True)
class Party:
    """A member or a participant. `identity` is a path, which stands for PATH.crt and PATH.key."""

    name: str
    role: str
    id: str
    identity: Path

    @property
    def certificate(self) -> Path:
        return self.identity.with_suffix(".crt")

    @property
    def key(self) -> Path:
        return self.identity.with_suffix(".key")

    @property
    def share_key(self) -> Path:
        return self.identity.with_name(f"{self.name}.share")


@dataclass
class Consortium:
    """A recovery returns all of this to the time of its backup."""

    protocol: int
    is_cosigned: bool
    requires_signatures: bool
    adapters: list[str]
    is_leased: bool = False
    # Until this monotonic time, a lease that members have switched off may still be restarting a node.
    last_lease_ends: float = 0.0
    next_slot: int = 1
    # The current organisations by their actor IDs, oldest first.
    parties: dict[str, Party] = field(default_factory=dict)
    # The digest of the voters from which verifiers follow certificates, if voters co-sign.
    cosigners: str | None = None

    def actors(self) -> list[Party]:
        return list(self.parties.values())

    def members(self) -> list[Party]:
        return [party for party in self.actors() if party.role == "member"]

    def modes(self) -> list[str]:
        holds = {
            "plain": not self.is_cosigned,
            "co-signed": self.is_cosigned,
            "signed": self.requires_signatures,
            "leased": self.is_leased,
            "released": self.protocol < PROTOCOL_LATEST,
        }
        return [mode for mode in MODES if holds[mode]]
