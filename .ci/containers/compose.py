"""Starts the Compose file's services twice as processes: they form a network, and keep its data.

Commands change only where processes lack what containers have: their own names, ports and mount points.
"""

import json
import re
import sys
from graphlib import TopologicalSorter
from typing import Any

from host import DEPLOY, Container, Host, Process, call, output, request, stop, temporary_host, wait_until


class Project:
    def __init__(self, host: Host, program: str) -> None:
        self.host, self.program = host, program
        config = output("docker-compose", "--file", DEPLOY / "compose/compose.yaml", "config", "--format", "json")
        self.services: dict[str, Any] = json.loads(config)["services"]
        self.ports = {name: host.free_port() for name in self.services}
        self.processes: dict[str, Process] = {}

    def up(self) -> None:
        needs = {name: service.get("depends_on", {}) for name, service in self.services.items()}
        for name in TopologicalSorter(needs).static_order():
            for other, need in needs[name].items():
                if need["condition"] == "service_completed_successfully":
                    status = self.processes[other].wait(60)
                    assert status == 0 or not need["required"], f"{name} needs {other}, which has failed"
            self.processes[name] = self.host.start(self.container(name))
        for name in ["north", "south", "east"]:
            self.wait_until_ready(name, "https")
        self.wait_until_ready("gateway", "http")

    def down(self) -> None:
        for name, service in self.services.items():
            if "restart" in service:
                assert stop(self.processes[name]) == 0, f"{name} does not stop normally"

    def wait_until_ready(self, name: str, scheme: str) -> None:
        def is_ready() -> bool:
            if self.processes[name].poll() is not None:
                assert self.services[name]["restart"] == "on-failure", f"{name} has ended"
                self.processes[name] = self.host.start(self.container(name))
            return request(f"{scheme}://127.0.0.1:{self.ports[name]}/readiness")[0] == 200

        wait_until(f"{name} is ready", is_ready)

    def container(self, name: str) -> Container:
        service = self.services[name]
        args: list[str] = list(service["command"])
        if "--host" in args:
            at = args.index("--host") + 1
            ports = [f"--client-port={self.ports[args[at]]}", f"--peer-port={self.host.free_port()}"]
            args[at : at + 1] = ["127.0.0.1", *ports]
        for port in service.get("ports", []):
            assert port["host_ip"] == "127.0.0.1", f"{name} is published to other machines"
            args[args.index("--listen=0.0.0.0")] = "--listen=127.0.0.1"
            args[args.index(f"--rpc-port={port['target']}")] = f"--rpc-port={self.ports[name]}"
        volumes = [mount for mount in service["volumes"] if mount["type"] == "volume"]
        mounts = {mount["target"]: self.host.directory(mount["source"]) for mount in volumes}
        return Container(name, [self.program, *args], mounts, service.get("environment", {}))

    def secrets_of_gateway(self) -> list[str]:
        """North's files and directories that only their owner can read, and that no mount hides from the gateway."""
        covered = {mount["target"] for mount in self.services["gateway"]["volumes"]}
        private = [path.name for path in self.host.directory("north").iterdir() if path.stat().st_mode & 0o004 == 0]
        return [name for name in private if f"/north/{name}" not in covered]

    def gateway_url(self) -> str:
        log = self.host.log(self.processes["gateway"])
        match = re.search(r"JSON-RPC at (\S+)/TOKEN", log)
        assert match, "the gateway's log has no URL"
        token = (self.host.directory("gateway") / "gateway.token").read_text().strip()
        assert token not in log, "the gateway's log has its token"
        return f"{match[1]}/{token}"


def main(program: str) -> None:
    with temporary_host() as host:
        project = Project(host, program)
        version = output(program, "--version").split()[1]
        assert {service["image"] for service in project.services.values()} == {f"localhost/synod:{version}"}

        project.up()
        assert project.secrets_of_gateway() == ["gateway.key"], project.secrets_of_gateway()
        url = project.gateway_url()
        print("three nodes are ready, and the gateway wrote", call(f"{url}/v1/log/8", {"message": "sold"})["txid"])

        project.down()
        project.up()
        assert call(f"{url}/v1/log/8")["message"] == "sold"
        print("after down and up, the same URL returns the message")


if __name__ == "__main__":
    main(sys.argv[1])
