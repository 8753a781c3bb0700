"""Founds the network of a plan, by the guide "Found a network step by step"."""

import json

import adapters
from consortium import Consortium
from operations.organisations import register_share_keys
from operations.recovery import back_up
from plan import Plan
from world import World

# The founders, as in the simulator. Node N belongs to the founder at index N, so the first member has no node.
FOUNDERS = ["member", "member", "participant", "participant", "participant"]

# Enough for a first snapshot, so that short plans have one too.
FIRST_GROWTH_KIB = 1152

# All nodes share the processors of one machine, on which the default of 600 ms causes needless elections.
ELECTION_TIMEOUT_MS = 1500


def found(world: World, plan: Plan) -> None:
    network = world.network
    founders = [network.create_party(role) for role in FOUNDERS]
    world.consortium.parties = {founder.id: founder for founder in founders}
    (world.folder / "constitution.toml").write_text(constitution(plan, world.consortium))

    options = ["--constitution", "constitution.toml", "--out", "net", "--identity", founders[0].identity]
    for slot in range(1, plan.nodes + 1):
        node = network.create_node(founders[slot % len(founders)])
        network.list_node(node)
        options += ["--node", node.proposal]
    network.id = world.synod.json("network", "new", "--dir", network.nodes[0].home, *options)["network"]
    network.write_files()
    for node in network.nodes:
        node.start()

    world.hand_out_service_keys()
    world.hand_out_cosigners()
    register_share_keys(world, founders)
    world.grow_ledger(FIRST_GROWTH_KIB)
    back_up(world, network.nodes[0])


def constitution(plan: Plan, consortium: Consortium) -> str:
    lines = ["[network]", 'name = "lifetime"', f"protocol = {plan.protocol}"]
    for party in consortium.actors():
        lines += [f"[[{party.role}]]", f'name = "{party.name}"', f'certificate_file = "{party.certificate.name}"']
    for adapter in plan.adapters:
        settings = adapters.settings(adapter, consortium)
        lines += ["[[adapter]]", f'name = "{adapter}"', f"settings = {json.dumps(settings)}"]
    lines += ["[settings]", f"election_timeout_ms = {ELECTION_TIMEOUT_MS}"]
    if plan.cosigning:
        lines.append("cosigning = true")
    if plan.signed_requests:
        lines.append("signed_requests = true")
    if plan.speculation:
        lines.append("speculation_gas_min = 0")
    return "\n".join(lines) + "\n"
