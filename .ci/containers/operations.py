"""The later tasks of docs/src/operate/kubernetes.md, on releases that run as processes."""

import json
import os
import shutil
import sys
from pathlib import Path

from chart import Organisation, found, start_gateway
from host import Host, call, output, temporary_host
from pods import ASSIGNED_ID, NEW_IMAGE, OLD_IMAGE, Pod


def renew_platform_certificate(organisation: Organisation, node: Pod) -> None:
    organisation.synod("node", "vouch", "--dir=node", "--issuer=ca")
    renewed, authority = ((organisation.home / name).read_text() for name in ["platform.crt", "ca.crt"])
    node.exec("node", "vouch", "--dir=node", "--certificate=/dev/stdin", stdin=renewed + authority)
    assert (node.volumes["data"] / "platform.crt").read_text() == renewed
    print("the node gets a new platform.crt without the CA's key")


def upgrade_by_reseal(organisation: Organisation, node: Pod) -> None:
    assert node.delete() == 0
    organisation.values["image"] = NEW_IMAGE
    assert organisation.pod().process.wait(60) == 1, "another build can read the key"
    organisation.values["node"]["upgrade"] = {"to": NEW_IMAGE}
    # The init container runs again in each later pod.
    organisation.pod().delete()
    organisation.pod().wait_until_ready()
    print("another build starts only after the init container has resealed the key")


def upgrade_by_renewal(organisation: Organisation, node: Pod, voters: list[Organisation]) -> None:
    assert node.delete() == 0
    organisation.values["node"]["upgrade"] = {"to": NEW_IMAGE, "method": "renew"}
    first = organisation.pod()
    first.delete()
    node = organisation.pod()
    node.wait_until_ready()
    # The manual's filter for the messages in the log. The proposal of the earlier pod must still be valid.
    log = first.init_logs["renew"]
    (organisation.home / "renewal.toml").write_text(output("grep", "-E", r"^(\[|\w+ = )", stdin=log))
    submitted = json.loads(organisation.synod("proposal", "submit", "renewal.toml", "--nodes=network.json", "--json"))
    for voter in voters:
        voter.synod("ballot", "submit", str(submitted["proposal"]), "accept", "--nodes=network.json")
    assert node.process.wait(60) == 1, "the node continues with its old key"
    assert organisation.pod().process.wait(60) == 76, "the old build starts"
    organisation.values["image"] = NEW_IMAGE
    organisation.pod().wait_until_ready()
    print("another build starts after members have accepted the key from the init container")


def join_later(newcomer: Organisation, voters: list[Organisation], node: Pod) -> None:
    member = voters[0]
    invited = json.loads(member.synod("network", "invite", newcomer.application, "--json"))
    invitation = member.home / invited["invitation"]
    newcomer.synod("network", "accept", "--join", "--yes", "--no-run", invitation)
    newcomer.fill_volume()
    pod = newcomer.pod()
    for voter in voters:
        voter.synod("ballot", "submit", str(invited["proposal"]), "accept", "--nodes=network.json")
    pod.wait_until_ready()
    member.synod("network", "accept", "--no-run", invitation)
    node.exec("network", "accept", "--no-run", "/dev/stdin", stdin=invitation.read_text())
    assert "node 4 at" in node.exec("doctor")
    print("a fourth release joins, and a running node learns its address")


def assign_user(host: Host, program: str) -> str:
    """Lets all pods run as a user without a name or a home. Returns a copy of the program that this user can reach."""
    host.assigned_id = ASSIGNED_ID
    host.root.chmod(0o710)
    shutil.chown(host.root, group=ASSIGNED_ID)
    print("all containers run as", output(*host.as_user(), "id").strip())
    return str(shutil.copy(program, host.directory("old")))


def main(program: str) -> None:
    with temporary_host() as host:
        if os.geteuid() == 0:
            program = assign_user(host, program)
        else:
            print("all containers run as the current user, because only root can assign another")
        # One more byte gives the program another code ID.
        other_build = Path(shutil.copy(program, host.directory("new")))
        with other_build.open("ab") as file:
            file.write(b"\0")
        programs = {OLD_IMAGE: program, NEW_IMAGE: str(other_build)}
        north, south, east = (Organisation(host, programs, name) for name in ["north", "south", "east"])

        nodes = found([north, south, east])
        url = start_gateway(north)
        renew_platform_certificate(south, nodes[1])
        upgrade_by_reseal(south, nodes[1])
        upgrade_by_renewal(east, nodes[2], [north, south])
        join_later(Organisation(host, programs, "west"), [north, south], nodes[0])
        assert call(f"{url}/v1/log/8")["message"] == "sold"


if __name__ == "__main__":
    main(sys.argv[1])
