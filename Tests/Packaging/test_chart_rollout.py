"""Upgrades of the chart and of kubernetes.yaml, against Kubernetes' API server and controllers."""

import contextlib
import itertools
import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
import yaml
from control_plane import PROGRAMS, ControlPlane, inside
from installed import run
from kubelet import CRASHES, Kubelet, is_node, is_ready
from stateful_set import NAMESPACE, StatefulSet

from broker import ROOT
from cluster import eventually

pytestmark = pytest.mark.install

CHART = ROOT / "deploy/helm/chronik"
RELEASE_0_3_0 = "b823777b"
CHANGE = {"settings": {"num.partitions": 6}}
ONE_AT_A_TIME = [("kafka-2", []), ("kafka-1", []), ("kafka-0", [])]
NAMESPACES = (f"test-{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def machine(image, tmp_path_factory):
    folder = tmp_path_factory.mktemp("kubernetes")
    cluster = {"admin-token": "a1" * 32, "raft-secret": "b2" * 32}
    nodes = StatefulSet(image, folder, {"kafka": cluster, "chronik": cluster})
    with (contextlib.closing(nodes), inside(nodes.network),
          contextlib.closing(ControlPlane(folder)) as plane):
        plane.start()
        yield plane, nodes


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    """The deploy folder of release 0.3.0."""
    folder = tmp_path_factory.mktemp("old")
    run("git", "-C", ROOT, "archive", f"--output={folder}/old.tar", RELEASE_0_3_0, "deploy")
    run("tar", "-C", folder, "-xf", folder / "old.tar")
    return folder / "deploy"


class Release:
    """The release `kafka` in a namespace of its own."""

    def __init__(self, plane, nodes, namespace):
        self.plane, self.nodes, self.namespace = plane, nodes, namespace
        plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        self.kubelet = Kubelet(plane, nodes, namespace)
        plane.call("POST", f"{self.kubelet.path}/serviceaccounts",
                   {"metadata": {"name": "default"}})

    def kubectl(self, *arguments, **options):
        return self.plane.kubectl("--namespace", self.namespace, *arguments, **options)

    def helm(self, verb, *options, chart=CHART, **values):
        values = {"image": {"repository": "chronik"}, "minReadySeconds": 1} | values
        return self.plane.helm(verb, "kafka", chart, "--namespace", self.namespace, "--values=-",
                               *options, input=json.dumps(values))

    def rollback(self, *options):
        return self.plane.helm("rollback", "kafka", *options, "--namespace", self.namespace)

    def install(self, *options, **values):
        self.helm("install", "--wait", *options, **values)

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.kubelet.pods() if is_node(pod)}

    def wait_ready(self, *names):
        eventually(lambda: {name for name, pod in self.pods().items() if is_ready(pod)}
                   == set(names), f"exactly {names} are ready", 120)

    def fail(self, name):
        self.kubelet.unready.add(name)
        self.wait_ready(*self.pods().keys() - self.kubelet.unready)

    def wait_event(self, text):
        def messages():
            events = self.plane.call("GET", f"{self.kubelet.path}/events")["items"]
            return "\n".join(event["message"] for event in events)
        eventually(lambda: text in messages(), f"an event says {text!r}", 120)

    def wait_deleted(self, count):
        eventually(lambda: len(self.kubelet.deleted) >= count, f"{count} pods are deleted", 120)

    def wait_complete(self, name="kafka"):
        def is_complete():
            found = self.plane.call(
                "GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{name}")
            status = found["status"]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and status.get("updatedReplicas") == status.get("availableReplicas")
                    == found["spec"]["replicas"])
        eventually(is_complete, "all pods are up to date and available", 120)

    def deleted(self):
        """Also the pods whose deletion the kubelet has yet to see."""
        ending = {name for name, pod in self.pods().items()
                  if "deletionTimestamp" in pod["metadata"]}
        return ending | {name for name, _ in self.kubelet.deleted}


@pytest.fixture
def release(machine, request):
    made = Release(*machine, getattr(request, "param", None) or next(NAMESPACES))
    with contextlib.closing(made.kubelet):
        yield made


def refusal(command, *arguments, **values):
    with pytest.raises(AssertionError) as failure:
        command(*arguments, **values)
    return str(failure.value)


def test_the_chart_of_0_3_0_deletes_a_second_pod(release, old):
    """The control: the controllers here do what the other tests rule out."""
    release.install(chart=old / "helm/chronik")
    release.fail("kafka-0")
    release.helm("upgrade", chart=old / "helm/chronik", **CHANGE)
    release.wait_deleted(1)
    assert release.kubelet.deleted[0] == ("kafka-2", ["kafka-0"])


def test_an_upgrade_with_one_pod_unready_deletes_no_other_pod(release):
    release.install()
    release.fail("kafka-0")
    release.helm("upgrade", monitoring={"dashboard": True})  # restarts nothing
    message = refusal(release.helm, "upgrade", **CHANGE)
    assert "no node can be spared until these pods are ready: kafka-0." in message
    assert "num.partitions" not in release.kubectl("get", "configmap/kafka", "-oyaml")
    assert release.deleted() == set()

    (force,) = set(re.findall(r"--set (force=once-\w+)", message))
    assert "one change only" in release.helm("upgrade", "--set", force, **CHANGE)
    release.wait_event("Waiting until these pods are ready: kafka-0.")
    release.wait_deleted(1)
    assert release.deleted() == {"kafka-0"}
    release.kubelet.unready.clear()
    release.wait_complete()
    assert release.kubelet.deleted == [("kafka-0", []), ("kafka-2", []), ("kafka-1", [])]

    release.fail("kafka-1")
    assert "kafka-1." in refusal(release.helm, "upgrade", "--reuse-values", podLabels={"a": "b"})
    assert "kafka-1." in refusal(release.rollback, "1")
    assert len(release.kubelet.deleted) == 3


@pytest.mark.parametrize("server_side", ["true", "false"])
def test_a_release_of_0_3_0_upgrades_one_pod_at_a_time(release, old, server_side):
    release.install(f"--server-side={server_side}", chart=old / "helm/chronik")
    release.fail("kafka-0")
    assert "are ready: kafka-0." in refusal(release.helm, "upgrade", "--reuse-values")
    assert release.deleted() == set()
    release.kubelet.unready.clear()
    release.wait_complete()
    release.helm("upgrade", "--reuse-values", "--wait")
    assert release.kubelet.deleted == ONE_AT_A_TIME
    release.wait_complete()
    release.rollback("1")
    release.wait_complete()
    assert release.kubelet.deleted == ONE_AT_A_TIME * 2


def test_a_failure_during_a_rollout_stops_it(release):
    release.install()
    release.kubelet.on_delete = lambda name: release.kubelet.unready.add("kafka-0")
    release.helm("upgrade", **CHANGE)
    release.wait_event("Restarting kafka-0, which is not ready.")
    release.wait_deleted(2)
    release.wait_ready("kafka-1", "kafka-2")
    release.wait_event("Waiting until these pods are ready: kafka-0.")
    assert release.deleted() == {"kafka-2", "kafka-0"}
    release.kubelet.on_delete = lambda name: None
    release.kubelet.unready.clear()
    release.kubectl("rollout", "status", "deployment/kafka-rollout", "--timeout=2m")
    assert release.kubelet.deleted[2:] == [("kafka-1", [])]


def test_a_rollback_repairs_the_pod_of_a_bad_upgrade_and_no_other(release):
    release.install()
    release.helm("upgrade", podAnnotations=CRASHES)
    release.wait_event("Waiting until these pods are ready: kafka-2.")
    release.rollback()
    release.wait_deleted(2)
    release.wait_complete()
    assert release.kubelet.deleted == [("kafka-2", []), ("kafka-2", [])]


def test_an_upgrade_repairs_an_installation_that_never_started(release):
    release.helm("install", podAnnotations=CRASHES)
    eventually(lambda: len(release.pods()) == 3, "the pods exist")
    release.helm("upgrade", "--wait")
    release.wait_ready("kafka-0", "kafka-1", "kafka-2")


@pytest.mark.parametrize("way", ["template", "restart", "manifest"])
def test_a_change_without_helms_hooks_deletes_no_other_pod(release, old, way):
    name = "chronik" if way == "manifest" else "kafka"

    def apply(text):
        text = text.replace("minReadySeconds: 30", "minReadySeconds: 1")
        release.kubectl("apply", "--filename=-", input=text)

    apply((old / "kubernetes.yaml").read_text() if way == "manifest" else release.helm("template"))
    release.wait_ready(*(f"{name}-{index}" for index in range(3)))
    release.fail(f"{name}-0")
    if way == "template":
        apply(release.helm("template", **CHANGE))
    elif way == "restart":
        release.kubectl("rollout", "restart", "statefulset/kafka")
    else:
        apply((ROOT / "deploy/kubernetes.yaml").read_text())
    release.wait_event(f"Restarting {name}-0, which is not ready.")
    release.wait_event(f"Waiting until these pods are ready: {name}-0.")
    release.wait_deleted(1)
    assert release.deleted() == {f"{name}-0"}
    release.kubelet.unready.clear()
    release.wait_complete(name)
    assert release.kubelet.deleted == [(f"{name}-{index}", []) for index in [0, 2, 1]]


def test_a_rollout_obeys_the_disruption_budget(release):
    release.install()
    release.kubectl("patch", "pdb/kafka", "--patch", '{"spec": {"maxUnavailable": 0}}')
    release.kubectl("rollout", "restart", "statefulset/kafka")
    release.wait_event("the disruption budget allows no eviction")
    assert "RolloutWaits" in release.kubectl("events", "--for", "statefulset/kafka")
    assert release.deleted() == set()


def test_volumes_grow_by_the_steps_that_the_refusal_gives(release):
    release.plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {
        "metadata": {"name": "growing"}, "provisioner": "none", "allowVolumeExpansion": True})
    release.install(storage={"className": "growing", "size": "1024Gi"})
    claims = f"{release.kubelet.path}/persistentvolumeclaims"
    for name in release.pods():
        release.plane.call("PATCH", f"{claims}/data-{name}/status", {"status": {"phase": "Bound"}})
    release.helm("upgrade", storage={"className": "growing", "size": "1Ti"})
    larger = {"storage": {"className": "growing", "size": "2Ti"}}
    message = refusal(release.helm, "upgrade", **larger)
    assert "storage.size is 1Ti, and a StatefulSet cannot change it" in message
    steps = re.search(r"Run: (.*?=orphan)", message)[1]
    subprocess.run(["sh", "-ec", steps], check=True,
                   env=release.plane.environment | {"PATH": f"{PROGRAMS}:/usr/bin"})
    message = refusal(release.helm, "upgrade", replicas=2, founders=2, **larger)
    assert "unknown whether the nodes to remove are decommissioned" in message
    release.helm("upgrade", **larger)
    release.wait_complete()
    assert [claim["spec"]["resources"]["requests"]["storage"]
            for claim in release.plane.call("GET", claims)["items"]] == ["2Ti"] * 3
    assert "volumes cannot shrink" in refusal(release.rollback, "1")
    assert release.deleted() == set()


def test_the_api_server_accepts_the_values_that_policies_demand(release):
    release.plane.call("POST", "/apis/scheduling.k8s.io/v1/priorityclasses",
                       {"metadata": {"name": "high"}, "value": 1000})
    release.plane.kubectl("label", "namespace", release.namespace,
                          "pod-security.kubernetes.io/enforce=restricted")
    term = {"weight": 1, "preference": {"matchExpressions": [{"key": "a", "operator": "Exists"}]}}
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
    digest = "sha256:" + "ab" * 32
    values = {"priorityClassName": "high", "commonLabels": {"team": "a"}, "podLabels": {"b": "c"},
              "affinity": affinity, "image": {"repository": "chronik", "digest": digest}}
    text = release.helm("template", fullnameOverride="log", **values)
    release.kubectl("apply", "--dry-run=server", "--validate=strict", "--filename=-", input=text)
    assert all(item["metadata"]["labels"]["team"] == "a"
               for item in yaml.safe_load_all(text) if item)
    release.install(fullnameOverride="log", **values)
    assert "Set fullnameOverride=log." in refusal(release.helm, "upgrade", **values)
    pods = release.kubelet.pods()
    assert release.pods().keys() == {"log-0", "log-1", "log-2"} and len(pods) == 5
    for pod in pods:
        spec, labels = pod["spec"], pod["metadata"]["labels"]
        assert spec["priority"] == 1000 and spec["containers"][0]["image"].endswith(f"@{digest}")
        assert labels["team"] == "a" and affinity.items() <= spec["affinity"].items()
        # The last is what the Services and the budget select.
        assert {is_node(pod)} == {"b" in labels, "podAntiAffinity" in spec["affinity"],
                                  labels["app.kubernetes.io/name"] == "chronik"}


@pytest.mark.parametrize("release", [NAMESPACE], indirect=True)
def test_real_nodes_are_asked_before_a_restart_and_a_lower_replicas(release):
    authority, nodes = release.plane.authority, release.nodes
    identity = authority.server(f"DNS:*.kafka-nodes.{NAMESPACE}.svc.cluster.local")
    files = {"tls.crt": identity.certificate, "tls.key": identity.key,
             "ca.crt": authority.certificate}
    nodes.secrets["tls"] = {name: Path(path).read_text() for name, path in files.items()}
    secured = {"tls": {"secret": "tls"}}
    release.kubelet.runs_nodes = True

    def chronik(line, **options):
        return nodes.pods[0].container.run("chronik", *line.split(), **options)

    release.install(**secured)
    chronik("produce greetings", input="hello\n")
    release.helm("upgrade", "--wait", replicas=5, **secured)
    release.wait_ready(*(f"kafka-{index}" for index in range(5)))
    remedy = "first run 'chronik cluster decommission 3 4'"
    assert remedy in refusal(release.helm, "upgrade", **secured)
    assert remedy in refusal(release.rollback, "1")
    assert release.deleted() == set()

    release.kubectl("scale", "statefulset/kafka", "--replicas=4")
    release.wait_event("replicas=4 stops members of the cluster: kafka-4.")
    release.kubectl("scale", "statefulset/kafka", "--replicas=5")
    chronik("cluster health --wait 2m")
    chronik("cluster decommission 3 4 --yes")
    release.rollback("1", "--force-conflicts")
    release.wait_deleted(3)
    assert release.deleted() == {"kafka-3", "kafka-4"}
    release.kubelet.deleted.clear()

    os.kill(nodes.pods[1].container.pid, signal.SIGSTOP)
    assert "a node is down" in refusal(release.helm, "upgrade", **secured, **CHANGE)
    release.kubectl("rollout", "restart", "statefulset/kafka")
    release.wait_event("waits: a node is down")
    assert release.deleted() == set()
    os.kill(nodes.pods[1].container.pid, signal.SIGCONT)
    release.wait_complete()
    assert release.kubelet.deleted == ONE_AT_A_TIME
    assert chronik("consume greetings") == "hello\n"
    assert not any("Only the pods' readiness" in log.read_text()
                   for log in release.kubelet.logs.values())
