"""The settings of the built-in adapters."""

import json

from consortium import PROTOCOL_LIFETIMES, Consortium

CHAIN_ID = 1337

# The adapters that members add during a lifetime.
ADDABLE = ["evm", "payloads", "sawtooth", "corda"]


def settings(adapter: str, consortium: Consortium) -> str:
    members = [member.id for member in consortium.members()]
    match adapter:
        case "evm":
            # Each empty block costs a commit.
            instance = {"name": "main", "chain_id": CHAIN_ID, "empty_blocks": 1, "predeploys": False}
            return json.dumps({"policy": "confidential", "instances": [instance]})
        case "payloads" if consortium.protocol < PROTOCOL_LIFETIMES:
            return json.dumps({"quota_mib": 1024})
        case "payloads":
            return json.dumps({"quota_mib": 1024, "unique_ids": True})
        case "sawtooth":
            return json.dumps({"families": {"counter": {"namespaces": ["01"], "executors": members}}})
        case "corda":
            return json.dumps({"notaries": [{"name": "O=Notary, L=London, C=GB", "group": "group", "actors": members}]})
        case _:
            return ""
