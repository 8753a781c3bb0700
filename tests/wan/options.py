"""The options that scenarios get from the command line. `run --help` describes them."""

from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from founding import new_network
from links import Link
from network import Network


@dataclass(frozen=True)
class BlockRules:
    calls_max: int
    delay_us: int
    uncommitted_max: int

    def to_toml(self) -> str:
        return (
            "[settings.blocks]\n"
            f"block_calls_max = {self.calls_max}\n"
            f"block_delay_us = {self.delay_us}\n"
            f"blocks_uncommitted_max = {self.uncommitted_max}\n"
        )


@dataclass(frozen=True)
class Options:
    nodes: int | None
    links: list[Link] | None
    only: str
    blocks: BlockRules | None
    duration: int
    seed: int
    history: Path | None
    stale_reads: bool
    keep: bool

    def network(self, default_size: int = 3, *, relayed: bool = True) -> AbstractContextManager[Network]:
        """A running network with these options, for a `with` block."""
        settings = self.blocks.to_toml() if self.blocks else ""
        return new_network(self.nodes or default_size, settings=settings, relayed=relayed, keep=self.keep)
