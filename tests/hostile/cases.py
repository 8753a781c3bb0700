"""The list of cases. `run` executes this file within `synod sandbox --exec`, with the name of one case.

A case returns if the claim in its docstring holds. Otherwise, it calls `sys.exit` with what it has observed.
"""

import os
import sys
from collections.abc import Callable
from pathlib import Path

import floods
import imports
import trust
from network import Network

CASES: dict[str, Callable[[Network], None]] = {
    "application-queue": floods.application_queue,
    "authorizations": floods.authorizations,
    "blob-price": imports.blob_price,
    "endless-import": imports.endless_import,
    "forged-receipt": trust.forged_receipt,
    "free-gas": floods.free_gas,
    "full-blocks": floods.full_blocks,
    "revocation-list": trust.revocation_list,
    "room-for-bodies": floods.room_for_bodies,
    "slow-reads": floods.slow_reads,
    "unread-answers": floods.unread_answers,
    "web-pages": trust.web_pages,
}

if __name__ == "__main__":
    case = CASES[sys.argv[1]]
    case(Network(Path(os.environ["SYNOD_DIR"])))
