"""Renders the chart, and does for its pods what a kubelet does: volumes, init containers, restarts and probes."""

import json
import shutil
from base64 import b64decode
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from host import DEPLOY, Container, Host, Process, output, request, stop, wait_until

CHART = DEPLOY / "helm/synod"
OLD_IMAGE, NEW_IMAGE = (f"localhost/synod@sha256:{digit * 64}" for digit in "12")
# An ID of the kind that OpenShift allocates to a namespace.
ASSIGNED_ID = 1000680000


@dataclass
class Rendered:
    objects: list[Any]
    notes: str

    def get(self, kind: str, suffix: str = "") -> Any:
        [found] = [it for it in self.objects if it["kind"] == kind and it["metadata"]["name"].endswith(suffix)]
        return found


def render(release: str, values: object) -> Rendered:
    command = ["helm", "install", release, str(CHART), "--dry-run=client", "--values=-", "--output=json"]
    result = json.loads(output(*command, stdin=json.dumps(values)))
    lines = output("yq", "--output-format=json", "--indent=0", stdin=result["manifest"]).splitlines()
    return Rendered([it for it in map(json.loads, lines) if it], result["info"]["notes"])


class Pod:
    """One pod of a workload. `programs` has the entrypoint of each image."""

    def __init__(self, host: Host, programs: dict[str, str], release: Rendered, kind: str) -> None:
        self.host, self.programs = host, programs
        workload = release.get(kind)
        self.name: str = workload["metadata"]["name"]
        spec = workload["spec"]["template"]["spec"]
        self.volumes = {volume["name"]: self.volume(volume, release) for volume in spec["volumes"]}
        if host.assigned_id:
            for volume in spec["volumes"]:
                self.apply_fs_group(volume, host.assigned_id)
        self.init_logs = {init["name"]: self.complete(self.container(init)) for init in spec.get("initContainers", [])}
        self.main, *others = spec["containers"]
        self.process: Process = host.start(self.container(self.main))
        self.sidecars = [host.start(self.container(other)) for other in others]

    def volume(self, volume: Any, release: Rendered) -> Path:
        if "persistentVolumeClaim" in volume:
            claim = volume["persistentVolumeClaim"]["claimName"]
            assert volume["name"] == "backup" or claim == release.get("PersistentVolumeClaim")["metadata"]["name"]
            return self.host.directory(f"claims/{claim}")
        if "secret" in volume:
            return (self.host.root / "secrets" / str(volume["secret"]["secretName"])).resolve(strict=True)
        directory = self.host.directory(f"pods/{self.name}/{volume['name']}")
        if "configMap" in volume:
            config = release.get("ConfigMap", volume["configMap"]["name"])
            for name, text in config.get("data", {}).items():
                (directory / name).write_text(text)
            for name, text in config.get("binaryData", {}).items():
                (directory / name).write_bytes(b64decode(text))
        return directory

    def apply_fs_group(self, volume: Any, group: int) -> None:
        """Root stays the owner of a volume, and the pod has access only through its group."""
        directory = self.volumes[volume["name"]]
        shutil.chown(directory, group=group)
        directory.chmod(0o2750 if "secret" in volume or "configMap" in volume else 0o2770)
        if "secret" in volume:
            for file in directory.iterdir():
                shutil.chown(file, group=group)
                file.chmod(volume["secret"]["defaultMode"])

    def container(self, spec: Any) -> Container:
        argv = spec["command"] if "command" in spec else [self.programs[spec["image"]], *spec["args"]]
        mounts = {mount["mountPath"]: self.volumes[mount["name"]] for mount in spec["volumeMounts"]}
        env = {variable["name"]: variable["value"] for variable in spec.get("env", [])}
        return Container(f"{self.name}-{spec['name']}", [shutil.which(argv[0]) or argv[0], *argv[1:]], mounts, env)

    def complete(self, container: Container) -> str:
        process = self.host.start(container)
        assert process.wait(60) == 0, f"{container.argv} has failed"
        return self.host.log(process)

    def exec(self, *args: str, stdin: str = "") -> str:
        """The output of `synod ARGS` in the running container."""
        main = self.container(self.main)
        env = [f"{name}={main.on_host(value)}" for name, value in main.env.items()]
        # Only the owner of a pipe can open it as /dev/stdin, so container runtimes give it to the container's user.
        own_pipe = ["sh", "-c", 'cat | "$@"', "sh"]
        command = [*self.host.as_user(), *own_pipe, "env", "-i", *env, main.argv[0], *args]
        return output(*command, cwd=main.mounts[self.main["workingDir"]], stdin=stdin)

    def url(self, probe: str) -> str:
        get = self.main[probe]["httpGet"]
        [port] = [port["containerPort"] for port in self.main["ports"] if port["name"] == get["port"]]
        return f"{get['scheme'].lower()}://127.0.0.1:{port}{get['path']}"

    def passes(self, probe: str) -> bool:
        if self.process.poll() is not None:
            self.process = self.host.start(self.container(self.main))
        return request(self.url(probe))[0] == 200

    def wait_for(self, probe: str) -> None:
        wait_until(f"{self.name} passes its {probe}", lambda: self.passes(probe))

    def wait_until_ready(self) -> None:
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"]:
            self.wait_for(probe)

    def delete(self) -> int:
        for sidecar in self.sidecars:
            assert stop(sidecar) == 0
        return stop(self.process)
