"""Three releases of the chart form a network as processes, as docs/src/operate/kubernetes.md describes.

Addresses and ports come from values, so commands change only in their mount points.
"""

import json
import re
import shutil
import ssl
import sys
from pathlib import Path
from typing import Any

from host import DEPLOY, Host, call, output, refusal, request, temporary_host, wait_until
from pods import CHART, OLD_IMAGE, Pod, render

TOKEN = "0123456789abcdef"
PEERS = {"peers": [{"ipBlock": {"cidr": "127.0.0.1/32"}}]}
EVERYTHING = Path(__file__).with_name("everything.yaml")


class Organisation:
    """An operator's directory outside the cluster, and a release."""

    def __init__(self, host: Host, programs: dict[str, str], name: str) -> None:
        self.host, self.programs, self.name = host, programs, name
        self.home = host.directory(name)
        client, peer = host.free_port(), host.free_port()
        self.values: dict[str, Any] = {"image": OLD_IMAGE, "node": {"clientPort": client, "peerPort": peer}}
        self.values["node"]["allowFrom"] = PEERS
        self.values["backup"] = {"enabled": False}
        if host.assigned_id:
            self.values["userId"] = "assigned"
        ports = [f"--client-port={client}", f"--peer-port={peer}"]
        self.application = self.home / self.synod("network", "apply", f"--name={name}", "--host=127.0.0.1", *ports)

    def synod(self, *args: str | Path) -> str:
        return output(self.programs[OLD_IMAGE], *args, cwd=self.home).strip()

    def secret(self, name: str, *files: str) -> str:
        for file in files:
            shutil.copy(self.home / file, self.host.directory(f"secrets/{self.name}-{name}"))
        return f"{self.name}-{name}"

    def fill_volume(self) -> None:
        """Runs the command in the chart's notes, without its kubectl."""
        release = render(self.name, self.values | {"node": self.values["node"] | {"maintenance": True}})
        toolbox = Pod(self.host, self.programs, release, "StatefulSet")
        match = re.search(rf"(tar .*) \| kubectl .* exec -i {toolbox.name}-0 -- (.*)", release.notes)
        assert match, release.notes
        data = toolbox.container(toolbox.main).mounts[toolbox.main["workingDir"]]
        script = f'{match[1]} | (cd "$0" && "$@" {match[2]})'
        output("bash", "-o", "pipefail", "-c", script, data, *self.host.as_user(), cwd=self.home)
        assert toolbox.process.poll() is None, "the toolbox does not wait"
        assert not [*data.rglob("ca.key"), *data.rglob("share.key")], "a key of the safe is in the cluster"
        toolbox.delete()
        (self.home / "node/slot.key").unlink()

    def pod(self, kind: str = "StatefulSet") -> Pod:
        return Pod(self.host, self.programs, render(self.name, self.values), kind)


def lints_and_refuses_unsafe_values() -> None:
    output("helm", "lint", "--strict", CHART, "--values", EVERYTHING)
    refused: list[tuple[dict[str, object], str]] = [
        ({"image": ""}, "/image"),
        ({"image": "localhost/synod:0.4.0"}, "/image"),
        ({"userId": 0}, "/userId"),
        ({"userId": "root"}, "/userId"),
        ({"gateway": {"service": {"sessionAffinity": "Cookie"}}}, "/gateway/service/sessionAffinity"),
        ({"node": {"service": {"sessionAffinity": "ClientIP"}}}, "/node/service/sessionAffinity"),
        ({"node": {"replicas": 2}}, "replicas"),
        ({"gateway": {"enabled": True, "tokenSecret": "token"}}, "networkSecret"),
        ({"gateway": {"enabled": True, "networkSecret": "network"}}, "gateway.tokenSecret or gateway.users"),
        ({"gateway": {"enabled": True, "networkSecret": "network", "tokenSecret": "token"}}, "gateway.behindProxy"),
        ({"node": {}}, "node.allowFrom.peers"),
        ({"node": {"serviceAccount": {"name": "default"}}}, "/node/serviceAccount/name"),
        ({"node": {"allowFrom": PEERS, "serviceAccount": {"annotations": {"a": "b"}}}}, "node.serviceAccount.name"),
        ({"backup": {}}, "backup.url or backup.existingClaim"),
        ({"backup": {"enabled": True, "url": "s3://key:secret@bank/north"}}, "/backup/url"),
        ({"monitoring": {"enabled": True}}, "/monitoring/secret"),
    ]
    for values, reason in refused:
        required = {"image": OLD_IMAGE, "backup": {"url": "s3://bank/north"}, "node": {"allowFrom": PEERS}}
        error = refusal("helm", "template", CHART, "--values=-", stdin=json.dumps(required | values))
        assert reason in error, error
    print("the chart passes helm lint, and refuses unsafe values")


def only_the_nodes_pod_has_the_cloud_identity() -> None:
    values = json.loads(output("yq", "--output-format=json", EVERYTHING))
    wanted = values["node"]
    release = render("north", values)
    account = release.get("ServiceAccount")["metadata"]
    assert account["annotations"] == wanted["serviceAccount"]["annotations"]
    workload = release.get("StatefulSet")["spec"]
    pod = workload["template"]
    assert pod["spec"]["serviceAccountName"] == account["name"] == wanted["serviceAccount"]["name"]
    assert pod["metadata"]["labels"] == workload["selector"]["matchLabels"] | wanted["podLabels"]
    [variable] = wanted["extraEnv"]
    assert [it["name"] for it in pod["spec"]["containers"] if variable in it["env"]] == ["node"]
    gateway = json.dumps(release.get("Deployment"))
    assert not any(part in gateway for part in ["serviceAccountName", *wanted["podLabels"], variable["name"]]), gateway

    for settings, name in [({"name": "own", "create": False}, "own"), (None, None)]:
        release = render("north", values | {"node": wanted | {"serviceAccount": settings}})
        assert release.get("StatefulSet")["spec"]["template"]["spec"].get("serviceAccountName") == name
        assert all(it["kind"] != "ServiceAccount" for it in release.objects)
    print("the node's pod gets a service account, labels and variables, and the gateway gets none of them")


def found(organisations: list[Organisation]) -> list[Pod]:
    north, *others = organisations
    invitation = north.home / north.synod("network", "found", "--name=harbours", *(it.application for it in others))
    for organisation in organisations:
        organisation.synod("network", "accept", "--yes", "--no-run", invitation)
        organisation.fill_volume()
    nodes = [north.pod()]
    nodes[0].wait_for("startupProbe")
    assert not nodes[0].passes("readinessProbe"), "one node of three is ready"
    nodes += [organisation.pod() for organisation in others]
    for node in nodes:
        node.wait_until_ready()
    nodes[0].exec("doctor")
    print("three releases form a network: all probes return 200, and synod doctor passes")
    return nodes


def start_gateway(organisation: Organisation) -> str:
    """Returns the URL of a gateway with TLS and a token."""
    (organisation.home / "token").write_text(TOKEN)
    organisation.synod("identity", "new", "--name=gateway", "--out=tls")
    organisation.values["gateway"] = {
        "enabled": True,
        "networkSecret": organisation.secret("network", "network.json", "service.crt", "gateway.crt", "gateway.key"),
        "tokenSecret": organisation.secret("token", "token"),
        "tlsSecret": organisation.secret("tls", "tls.crt", "tls.key"),
        "api": ["log", "receipts"],
        "listen": "127.0.0.1",
        "port": organisation.host.free_port(),
    }
    gateway = organisation.pod("Deployment")
    gateway.wait_until_ready()
    origin = gateway.url("livenessProbe").removesuffix("/liveness")
    assert request(f"{origin}/v1/log/8")[0] == 403, "the gateway needs no token"
    written = call(f"{origin}/{TOKEN}/v1/log/8", {"message": "sold"}, {"Host": f"{gateway.name}.default.svc"})
    assert TOKEN not in organisation.host.log(gateway.process), "the gateway's log has its token"
    print("under the name of its Service, the gateway wrote", written["txid"])
    return f"{origin}/{TOKEN}"


def monitor_reads_metrics(organisation: Organisation) -> None:
    organisation.synod("identity", "new", "--monitor", "--name=Prometheus", "--issuer=ca", "--out=monitor")
    values = {**organisation.values, "monitoring": {"enabled": True, "secret": "monitor", "alerts": True}}
    release = render(organisation.name, values)
    [endpoint] = release.get("ServiceMonitor")["spec"]["endpoints"]
    [port] = [it["port"] for it in release.get("Service", "node")["spec"]["ports"] if it["name"] == endpoint["port"]]
    config, home = endpoint["tlsConfig"], organisation.home
    tls = ssl.create_default_context(cafile=home / config["ca"]["secret"]["key"])
    tls.load_cert_chain(home / config["cert"]["secret"]["key"], home / config["keySecret"]["key"])
    status, metrics = request(f"{endpoint['scheme']}://127.0.0.1:{port}{endpoint['path']}", tls=tls)
    assert status == 200 and "synod_nodes 3" in metrics, metrics
    alerts = json.loads(output("yq", "--output-format=json", DEPLOY / "prometheus/alerts.yml"))
    assert release.get("PrometheusRule")["spec"] == alerts
    print("the ServiceMonitor's endpoint has metrics, and the PrometheusRule has the alerts of deploy/prometheus")


def back_up(organisation: Organisation, node: Pod) -> None:
    node.delete()
    backup = {"enabled": True, "existingClaim": "copies", "every": "1s", "listen": "127.0.0.1"}
    organisation.values["backup"] = backup | {"metricsPort": organisation.host.free_port()}
    pod = organisation.pod()
    pod.wait_until_ready()
    release = render(organisation.name, {**organisation.values, "monitoring": {"enabled": True, "secret": "monitor"}})
    [endpoint] = release.get("ServiceMonitor", "backup")["spec"]["endpoints"]
    [port] = release.get("Service", "backup")["spec"]["ports"]
    assert port["name"] == endpoint["port"]
    url = f"http://127.0.0.1:{port['port']}{endpoint['path']}"
    is_good = re.compile(r"^synod_backup_last_success_timestamp_seconds [1-9]", re.MULTILINE)
    wait_until("a backup is complete", lambda: bool(is_good.search(request(url)[1])))
    organisation.synod("ledger", "verify", pod.volumes["backup"])
    assert (pod.volumes["backup"] / "constitution.toml").exists()
    print("the node's pod backs it up, and the ServiceMonitor's endpoint has the time of that backup")


def main(program: str) -> None:
    assert output("yq", ".appVersion", CHART / "Chart.yaml").split() == output(program, "--version").split()[1:2]
    lints_and_refuses_unsafe_values()
    only_the_nodes_pod_has_the_cloud_identity()
    with temporary_host() as host:
        organisations = [Organisation(host, {OLD_IMAGE: program}, name) for name in ["north", "south", "east"]]
        nodes = found(organisations)
        monitor_reads_metrics(organisations[0])
        start_gateway(organisations[0])
        back_up(organisations[0], nodes[0])


if __name__ == "__main__":
    main(sys.argv[1])
