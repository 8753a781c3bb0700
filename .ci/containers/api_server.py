"""Installs, upgrades and removes the chart on kube-apiserver and etcd, under the Pod Security level `restricted`.

No controller runs, so the test itself submits the pod of each workload.
"""

import json
import os
import secrets
from pathlib import Path
from typing import Any

from host import Host, output, refusal, request, temporary_host, wait_until
from pods import CHART, NEW_IMAGE

GUIDE = Path(__file__).resolve().parents[2] / "docs/src/operate/kubernetes.md"
VALUES = Path(__file__).with_name("everything.yaml")
INSTALL = ["helm", "upgrade", "--install", "north", str(CHART), f"--values={VALUES}"]


def start_api_server(host: Host) -> None:
    """Also points kubectl and helm to it."""
    root, token = host.root, secrets.token_hex()
    etcd, peer = (f"http://127.0.0.1:{host.free_port()}" for _ in range(2))
    port = host.free_port()
    options = {"listen-client-urls": etcd, "advertise-client-urls": etcd, "listen-peer-urls": peer}
    options |= {"initial-advertise-peer-urls": peer, "initial-cluster": f"default={peer}"}
    host.spawn("etcd", ["etcd", *flags(options)], root)

    output("openssl", "genrsa", "-out", root / "accounts.key", "2048")
    (root / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    options = {
        "etcd-servers": etcd,
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        "secure-port": str(port),
        "endpoint-reconciler-type": "none",
        "cert-dir": "certificates",
        "token-auth-file": "tokens.csv",
        "authorization-mode": "RBAC",
        "service-cluster-ip-range": "10.0.0.0/24",
        "service-account-issuer": "https://localhost",
        "service-account-key-file": "accounts.key",
        "service-account-signing-key-file": "accounts.key",
    }
    host.spawn("kube-apiserver", ["kube-apiserver", *flags(options)], root)
    url = f"https://127.0.0.1:{port}"
    headers = {"Authorization": f"Bearer {token}"}
    wait_until("the API server is ready", lambda: request(f"{url}/readyz", headers=headers)[0] == 200)

    cluster = {"server": url, "certificate-authority": str(root / "certificates/apiserver.crt")}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "synod"}}],
        "current-context": "test",
    }
    (root / "kubeconfig").write_text(json.dumps(config))
    for name in [name for name in os.environ if name.startswith("HELM_")]:
        del os.environ[name]
    os.environ.update(KUBECONFIG=str(root / "kubeconfig"), KUBECACHEDIR=str(root / "cache"), NO_PROXY="127.0.0.1")


def flags(options: dict[str, str]) -> list[str]:
    return [f"--{name}={value}" for name, value in options.items()]


def prepare_namespace() -> None:
    output("kubectl", "create", "namespace", "synod")
    output("kubectl", "label", "namespace", "synod", "pod-security.kubernetes.io/enforce=restricted")
    output("kubectl", "create", "serviceaccount", "default")
    # Stand-ins for the definitions of the Prometheus Operator. They accept any fields.
    for kind, version in [("ServiceMonitor", "v1"), ("PrometheusRule", "v1"), ("ScrapeConfig", "v1alpha1")]:
        plural, group = f"{kind.lower()}s", "monitoring.coreos.com"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}"},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [{"name": version, "served": True, "storage": True, "schema": schema}],
            },
        }
        output("kubectl", "create", "--filename=-", stdin=json.dumps(definition))
    output("kubectl", "wait", "--for=condition=Established", "customresourcedefinitions", "--all")


def get(kinds: str) -> list[Any]:
    return list(json.loads(output("kubectl", "get", kinds, "--output=json"))["items"])


def install(*settings: str) -> None:
    """Installs or upgrades the release. The API server must accept all its fields, and admit its pods."""
    options = [f"--set={setting}" for setting in settings]
    output(*INSTALL, *options)
    manifest = output("helm", "get", "manifest", "north")
    output("kubectl", "apply", "--dry-run=server", "--validate=strict", "--filename=-", stdin=manifest)
    names = []
    for workload in get("statefulsets,deployments"):
        spec = workload["spec"]["template"]["spec"]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod"}, "spec": spec}
        output("kubectl", "create", "--dry-run=server", "--filename=-", stdin=json.dumps(pod))
        names += [it["name"] for it in spec.get("initContainers", []) + spec["containers"]]
    print(f"revision {json.loads(output('helm', 'list', '--output=json'))[0]['revision']} admitted:", *names)


def create_secrets(folder: Path) -> None:
    """Runs the guide's commands that create Secrets. No pod reads them, so the files' contents do not matter."""
    for name in ["network.json", "service.crt", "desk.crt", "desk.key", "monitor.crt", "monitor.key"]:
        (folder / name).write_text(name)
    for line in GUIDE.read_text().splitlines():
        if line.startswith("    ") and "kubectl create secret" in line:
            output("bash", "-eo", "pipefail", "-c", line, cwd=folder)
    assert {secret["metadata"]["name"]: sorted(secret["data"]) for secret in get("secrets")} == {
        "north-monitor": ["monitor.crt", "monitor.key", "service.crt"],
        "north-network": ["desk.crt", "desk.key", "network.json", "service.crt"],
        "north-token": ["token"],
    }


def main() -> None:
    with temporary_host() as host:
        start_api_server(host)
        prepare_namespace()
        assert "violates PodSecurity" in refusal("kubectl", "run", "plain", "--image=plain", "--dry-run=server")
        print("the namespace refuses a pod without restrictions")

        create_secrets(host.directory("secrets"))
        install("node.maintenance=true")
        install()
        [claim] = get("persistentvolumeclaims")
        assert "hint: set node.upgrade.to" in refusal(*INSTALL, f"--set=image={NEW_IMAGE}", "--set=node.upgrade.to=")
        print("another image is refused without node.upgrade.to")
        install(f"image={NEW_IMAGE}", "node.upgrade.method=reseal")
        install(f"image={NEW_IMAGE}", "node.upgrade.to=", "gateway.enabled=false", "monitoring.enabled=false")

        output("helm", "uninstall", "north")
        assert not get("statefulsets,deployments,services,poddisruptionbudgets")
        install(f"image={NEW_IMAGE}")
        assert [it["metadata"]["uid"] for it in get("persistentvolumeclaims")] == [claim["metadata"]["uid"]]
        assert "deletionTimestamp" not in get("persistentvolumeclaims")[0]["metadata"]
        print("the volume's claim outlives helm uninstall, and a new release adopts it")


if __name__ == "__main__":
    main()
