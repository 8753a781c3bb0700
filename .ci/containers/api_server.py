"""Installs, upgrades and removes the chart on kube-apiserver and etcd, under the Pod Security level `restricted`.

No controller runs, so the test itself creates the pod of each workload. Pod Security refuses only pods, and
accepts any workload.
"""

import json
import os
import re
import secrets
import shutil
from pathlib import Path
from typing import Any

from host import Host, output, refusal, request, temporary_host, wait_until
from pods import ASSIGNED_ID, CHART, NEW_IMAGE, OLD_IMAGE

GUIDE = Path(__file__).resolve().parents[2] / "docs/src/operate/kubernetes.md"
VALUES = Path(__file__).with_name("everything.yaml")
INSTALL = ["helm", "upgrade", "--install", "north", str(CHART), f"--values={VALUES}"]
DEFAULT_ID = 65532
ID_FIELDS = ["runAsUser", "runAsGroup", "fsGroup"]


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


def pod_of(workload: Any) -> str:
    template = workload["spec"]["template"]
    metadata = template["metadata"] | {"name": workload["metadata"]["name"]}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})


def containers_of(spec: Any) -> list[Any]:
    return [*spec.get("initContainers", []), *spec["containers"]]


def create_pods(user_id: int | None) -> list[str]:
    """Creates and deletes the pod of each workload, checks its IDs, and returns the names of all containers."""
    output("kubectl", "create", "--filename=-", stdin="\n".join(map(pod_of, get("statefulsets,deployments"))))
    names = []
    for pod in get("pods"):
        context = pod["spec"]["securityContext"]
        assert all(context.get(field) == user_id for field in ID_FIELDS), context
        for container in containers_of(pod["spec"]):
            assert container["securityContext"].keys().isdisjoint(ID_FIELDS), container
            names.append(container["name"])
    output("kubectl", "delete", "pods", "--all")
    return names


def install(*settings: str, user_id: int | None = DEFAULT_ID) -> list[str]:
    """Installs or upgrades the release. The API server must accept all its fields, and admit its pods."""
    options = [f"--set={setting}" for setting in settings]
    output(*INSTALL, *options)
    manifest = output("helm", "get", "manifest", "north")
    output("kubectl", "apply", "--dry-run=server", "--validate=strict", "--filename=-", stdin=manifest)
    names = create_pods(user_id)
    print(f"admitted with {f'the ID {user_id}' if user_id else 'no IDs'}:", *names)
    return names


def all_containers_are_restricted(*settings: str, user_id: int | None) -> None:
    names = install(*settings, "node.maintenance=true", user_id=user_id)
    names += install(*settings, "node.upgrade.method=reseal", f"node.upgrade.to={OLD_IMAGE}", user_id=user_id)
    names += install(*settings, user_id=user_id)
    assert set(names) == {"toolbox", "reseal", "renew", "node", "gateway"}, names
    # The control: the level `baseline` would admit these pods.
    for workload in get("statefulsets,deployments"):
        del workload["spec"]["template"]["spec"]["securityContext"]["runAsNonRoot"]
        error = refusal("kubectl", "create", "--filename=-", stdin=pod_of(workload))
        assert 'violates PodSecurity "restricted:latest": runAsNonRoot != true' in error, error
    print("the same pods are refused without runAsNonRoot")


def service_fields(field: str) -> list[str]:
    """The field of the gateway's Service, and that of the node's."""
    return [service["spec"][field] for service in get("services")]


def reused_values_keep_their_meaning(folder: Path) -> None:
    """With --reuse-values, Helm takes the defaults of the installed chart, which may lack newer values."""
    older = shutil.copytree(CHART, folder / "synod")
    newer_values = '.userId, (.node, .gateway).service["sessionAffinity", "loadBalancerClass", "externalTrafficPolicy"]'
    output("yq", "--inplace", f"del({newer_values})", older / "values.yaml")
    output("helm", "upgrade", "north", older, f"--values={VALUES}")
    upgrade = ["helm", "upgrade", "north", str(CHART), "--reuse-values"]
    output(*upgrade)
    assert not re.search("userId|sessionAffinity|TrafficPolicy", output("helm", "get", "values", "north", "--all"))
    create_pods(DEFAULT_ID)
    assert service_fields("sessionAffinity") == ["ClientIP", "None"]
    assert service_fields("externalTrafficPolicy") == ["Local", "Local"]

    services = "gateway.service.sessionAffinity=None,node.service.externalTrafficPolicy=Cluster"
    output(*upgrade, f"--set=userId={ASSIGNED_ID},{services}")
    assert "The Service has no affinity" in output(*upgrade)
    create_pods(ASSIGNED_ID)
    assert service_fields("sessionAffinity") == ["None", "None"]
    assert service_fields("externalTrafficPolicy") == ["Local", "Cluster"]
    print("--reuse-values keeps the IDs and the affinity of an older release, and those that values have changed")


def accepts_the_guides_values_for_aws() -> None:
    blocks = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    [values] = [block for block in blocks if "loadBalancerClass" in block]
    upgrade = [*INSTALL, f"--set=image={NEW_IMAGE}", "--values=-"]
    assert "may not change once set" in refusal(*upgrade, stdin=values)
    output("kubectl", "delete", "service", "north-node")
    output(*upgrade, stdin=values)
    assert service_fields("loadBalancerClass") == ["service.k8s.aws/nlb"] * 2
    print("the guide's values for AWS are accepted once the earlier load balancer is deleted")


def create_secrets(folder: Path) -> None:
    """Runs the guide's commands that create Secrets. No pod reads them, so the files' contents do not matter."""
    for name in ["network.json", "service.crt", "gateway.crt", "gateway.key", "monitor.crt", "monitor.key"]:
        (folder / name).write_text(name)
    for line in GUIDE.read_text().splitlines():
        if line.startswith("    ") and "kubectl create secret" in line:
            output("bash", "-eo", "pipefail", "-c", line, cwd=folder)
    assert {secret["metadata"]["name"]: sorted(secret["data"]) for secret in get("secrets")} == {
        "north-monitor": ["monitor.crt", "monitor.key", "service.crt"],
        "north-network": ["gateway.crt", "gateway.key", "network.json", "service.crt"],
        "north-token": ["token"],
    }


def main() -> None:
    with temporary_host() as host:
        start_api_server(host)
        prepare_namespace()
        assert "violates PodSecurity" in refusal("kubectl", "run", "plain", "--image=plain", "--dry-run=server")
        print("the namespace refuses a pod without restrictions")

        create_secrets(host.directory("secrets"))
        all_containers_are_restricted(user_id=DEFAULT_ID)
        all_containers_are_restricted("userId=assigned", user_id=None)
        reused_values_keep_their_meaning(host.directory("older"))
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
        accepts_the_guides_values_for_aws()


if __name__ == "__main__":
    main()
