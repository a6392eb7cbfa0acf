"""The Helm chart: what it renders, and nodes started from that."""

import contextlib
import http.server
import json
import shutil
import ssl
import subprocess
import sys
import threading
import tomllib
from pathlib import Path

import pytest
import yaml
from installed import run
from stateful_set import NAMESPACE, StatefulSet

from alerts import PROMTOOL
from broker import ROOT
from certificates import Authority

pytestmark = pytest.mark.install

HELM = shutil.which("helm") or ROOT / ".build/helm/bin/helm"
CHART = ROOT / "deploy/helm/chronik"
NODES = f"kafka-nodes.{NAMESPACE}.svc.cluster.local"
PASSWORD = "it's $secret: \\ 100%"
SECURED = {"tls": {"secret": "tls"}, "sasl": {"secret": "admin"}, "racks": {"enabled": True}}
BALANCED = {"type": "LoadBalancer", "host": "kafka-{id}.example.com",
            "annotations": {"dns": "kafka-{id}.example.com"}}
OWN_CERTIFICATE = {"tls": {"secret": "public"}}
ROUTED = {"externalTrafficPolicy": "Local", "loadBalancerClass": "example.com/balancer"}
MONITORED = {"serviceMonitor": True, "alerts": True, "dashboard": True, "labels": {"team": "a"}}


def render(**values):
    text = run(HELM, "template", "kafka", CHART, "--namespace", NAMESPACE, "--values", "-",
               "--kube-version", "1.35.0",
               input=json.dumps({"image": {"repository": "chronik"}} | values))
    return [item for item in yaml.safe_load_all(text) if item]


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def nodes(image, authority, tmp_path):
    identity = authority.server(f"DNS:*.{NODES},DNS:*.example.com")
    tls = {"tls.crt": identity.certificate, "tls.key": identity.key,
           "ca.crt": authority.certificate}
    secrets = {
        "kafka": {"admin-token": "a1" * 32, "raft-secret": "b2" * 32},
        "tls": {name: Path(path).read_text() for name, path in tls.items()},
        "admin": {"password": PASSWORD},
        "s3": {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"},
        "backup": {"key": "c3" * 32},
    }
    with contextlib.closing(StatefulSet(image, tmp_path, secrets)) as made:
        yield made


def chronik(nodes, line, **options):
    return nodes.pods[0].container.run("chronik", *line.split(), **options)


def members(nodes):
    return json.loads(chronik(nodes, "cluster members --format json"))


@pytest.mark.parametrize("values", [
    {},
    SECURED | {"external": BALANCED | OWN_CERTIFICATE | ROUTED, "storage": {"className": "fast"}},
    SECURED | {"external": {"type": "NodePort"}, "bucket": {"url": "s3://b/p", "secret": "s3"}},
    {"podAnnotations": {"a": "b"}, "extraEnv": [{"name": "A", "value": "b"}],
     "extraVolumes": [{"name": "a", "emptyDir": {}}],
     "extraVolumeMounts": [{"name": "a", "mountPath": "/a"}]},
])
def test_the_objects_fit_the_schemas_of_kubernetes(values, tmp_path):
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(render(**values)))
    run(Path(sys.executable).parent / "kubernetes-validate", "--strict", tmp_path / "all.yaml")


@pytest.mark.parametrize("values, remedy", [
    ({"image": {}}, "set image.repository"),
    ({"replicas": 1}, "set founders=1"),
    ({"tls": {"enabled": True}}, "enabled"),
    ({"tls": {"clientAuth": "required"}}, "needs tls.secret"),
    ({"external": BALANCED}, "would admit everyone"),
    (SECURED | {"external": {"type": "LoadBalancer"}}, "set external.host"),
    (SECURED | {"external": ROUTED | {"type": "NodePort"}}, "needs external.type=LoadBalancer"),
    ({"settings": {"num": {"partitions": 3}}}, "write each key whole"),
    ({"podLabels": {"app.kubernetes.io/name": "a"}}, "choose another"),
    ({"commonLabels": {"app.kubernetes.io/component": "nodes"}}, "choose another"),
    ({"force": True}, "force"),
])
def test_mistaken_values_are_refused(values, remedy):
    with pytest.raises(AssertionError, match=remedy):
        render(**values)


def find(objects, kind):
    (found,) = [item for item in objects if item["kind"] == kind]
    return found


@pytest.mark.parametrize("is_on", [False, True])
def test_the_http_port_is_served_only_if_it_is_asked_for(is_on):
    objects = render(http=is_on)
    (service,) = [item for item in objects
                  if item["kind"] == "Service" and item["metadata"]["name"] == "kafka"]
    (node,) = find(objects, "StatefulSet")["spec"]["template"]["spec"]["containers"]
    assert ({"name": "records", "port": 8082} in service["spec"]["ports"]) == is_on
    assert ({"name": "records", "containerPort": 8082} in node["ports"]) == is_on
    settings = tomllib.loads(find(objects, "ConfigMap")["data"]["chronik.toml"])
    assert settings.get("http.addr") == ("0.0.0.0:8082" if is_on else None)


@pytest.mark.parametrize("values, loops", [
    ({}, 1),
    ({"resources": {"requests": {"cpu": "250m"}}}, 1),
    ({"resources": {"requests": {"cpu": "3500m"}}}, 3),
    ({"resources": {"requests": {"cpu": 4.5}}}, 4),
    ({"resources": {"requests": {"cpu": 8}}}, 7),
    ({"settings": {"event.loops": 2}}, 2),
    ({"resources": {"limits": {"cpu": 8}}}, None),
    ({"resources": None}, None),
])
def test_the_event_loops_follow_the_cpu_request(values, loops):
    settings = tomllib.loads(find(render(**values), "ConfigMap")["data"]["chronik.toml"])
    assert settings.get("event.loops") == loops


def test_the_outside_services_are_routed_as_the_values_say():
    def routing(external):
        return [{key: item["spec"][key] for key in ROUTED.keys() & item["spec"].keys()}
                for item in render(**SECURED, external=external)
                if item["metadata"]["name"].endswith("-external")]

    assert routing(BALANCED | ROUTED) == [ROUTED] * 3
    # As after `helm upgrade --reuse-values` from a chart without these values.
    assert routing(BALANCED | dict.fromkeys([*ROUTED, "tls"])) == [{}] * 3


def test_without_its_rollout_the_chart_needs_no_role():
    objects = render(rollout={"enabled": False})
    assert "updateStrategy" not in find(objects, "StatefulSet")["spec"]
    assert not {"Role", "Job", "Deployment"} & {item["kind"] for item in objects}


def test_the_manifest_has_the_charts_rollout_script():
    manifest = yaml.safe_load_all((ROOT / "deploy/kubernetes.yaml").read_text())
    plain, chart = (find(objects, "Deployment")["spec"]["template"]["spec"]["containers"][0]
                    for objects in [manifest, render()])
    assert (plain["image"], plain["command"]) == (chart["image"], chart["command"])


def test_the_chart_is_packaged_from_its_own_folder(tmp_path):
    assert [path for path in CHART.rglob("*") if path.is_symlink()] == []
    done = subprocess.run([HELM, "package", CHART], cwd=tmp_path, capture_output=True, check=True)
    assert done.stderr == b""


def test_monitoring_has_the_projects_files_and_scrapes_each_node_once():
    objects = render(**SECURED, external=BALANCED, monitoring=MONITORED)
    found = {(item["kind"], item["metadata"]["name"]): item for item in objects}
    shipped = ROOT / "deploy/monitoring"
    rules = yaml.safe_load((shipped / "alerts.yaml").read_text())
    assert found["PrometheusRule", "kafka"]["spec"]["groups"][:-1] == rules["groups"]
    dashboard = found["ConfigMap", "kafka-dashboard"]["data"]["chronik.json"]
    assert json.loads(dashboard) == json.loads((shipped / "dashboard.json").read_text())
    wanted = found["ServiceMonitor", "kafka"]["spec"]["selector"]["matchLabels"].items()
    assert [name for (kind, name), item in found.items()
            if kind == "Service" and wanted <= item["metadata"]["labels"].items()
            ] == ["kafka-nodes"]


@pytest.mark.parametrize("targets", [0, 2, 3])
def test_an_alert_fires_unless_each_pod_is_a_target(targets: int, tmp_path: Path) -> None:
    found = {item["kind"]: item["spec"] for item in render(monitoring=MONITORED) if "spec" in item}
    job = found["ServiceMonitor"]["endpoints"][0]["relabelings"][0]["replacement"]
    (tmp_path / "rules").write_text(json.dumps(found["PrometheusRule"]))
    scraped = [(job, pod) for pod in range(targets)] + [("chronik-other", 0)]
    series = [{"series": f'up{{job="{name}",instance="{pod}"}}', "values": "1x10"}
              for name, pod in scraped]
    missing = [{"labels": f'{{alertname="ChronikNodeMissing",job="{job}"}}', "value": 1}]
    query = {"expr": 'count by (alertname, job) (ALERTS{alertstate="firing"})', "eval_time": "6m",
             "exp_samples": missing if targets < 3 else []}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [query]}
    (tmp_path / "test").write_text(json.dumps({"rule_files": ["rules"], "tests": [test]}))
    run(PROMTOOL, "test", "rules", tmp_path / "test")


def test_a_secured_cluster_grows_and_restarts_without_a_failed_produce(nodes, authority):
    values = SECURED | {"external": BALANCED}
    nodes.apply(render(**values))
    chronik(nodes, "topic create orders --partitions 8")
    client = {
        "bootstrap.servers": ",".join(f"kafka-{index}.{NODES}:9092" for index in range(3)),
        "security.protocol": "SASL_SSL", "ssl.ca.location": authority.certificate,
        "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin", "sasl.password": PASSWORD,
    }
    command = [*nodes.network.prefix, sys.executable,
               Path(__file__).with_name("steady_producer.py"), "orders", json.dumps(client)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as load:
        assert load.stdout.readline() == b"connected\n"
        assert nodes.apply(render(**values, replicas=4)) == []
        chronik(nodes, "cluster rebalance --yes")
        changed = render(**values, replicas=4, settings={"log.retention.bytes": 1 << 40})
        assert nodes.apply(changed) == [0, 1, 2, 3]
        chronik(nodes, "cluster health --wait 2m")
        outcome = json.loads(load.communicate()[0])
    print(outcome)
    assert outcome["errors"] == [] and outcome["acknowledged"] == outcome["sent"] > 0
    assert set(map(int, chronik(nodes, "consume orders").split())) == set(range(outcome["sent"]))
    listed = members(nodes)
    assert [node["rack"] for node in listed] == ["zone-0", "zone-1", "zone-2", "zone-0"]
    assert listed[3]["replicas"] > 0
    anonymous = f"--brokers kafka-3.{NODES}:9092 --tls-ca /run/secrets/tls/ca.crt"
    with pytest.raises(AssertionError, match="(?i)sasl"):
        chronik(nodes, f"topic list {anonymous}")
    console = ["curl", "-sk", "--noproxy", "*", "-o/dev/null", "-w%{http_code}",
               f"https://kafka-3.{NODES}:9644/"]
    for host, status in [(f"kafka.{NAMESPACE}.svc", "200"), ("elsewhere.example.com", "403")]:
        assert run(*nodes.network.prefix, *console, f"-HHost: {host}") == status
    outside = client | {"bootstrap.servers": f"kafka-3.{NODES}:9094"}
    options = [f"-X{key}={value}" for key, value in outside.items()]
    assert "broker 3 at kafka-3.example.com:9094" in run(*nodes.network.prefix, "kcat", "-L",
                                                         *options)


@pytest.mark.parametrize("inside", [{}, {"secret": "tls", "clientAuth": "required"}])
def test_outside_clients_get_their_own_certificate(nodes, tmp_path, inside):
    public = Authority(tmp_path, "public")
    certificate, key = (Path(path).read_text() for path in public.server(f"DNS:*.{NODES}"))
    nodes.secrets["public"] = {"tls.crt": certificate, "tls.key": key}
    nodes.apply(render(tls=inside, sasl={"secret": "admin"}, external=BALANCED | OWN_CERTIFICATE,
                       replicas=1, founders=1))
    chronik(nodes, "produce greetings", input="hello\n")
    client = {"security.protocol": "SASL_SSL", "ssl.ca.location": public.certificate,
              "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin",
              "sasl.password": PASSWORD}
    if inside:
        for name, text in nodes.secrets["tls"].items():
            (tmp_path / name).write_text(text)
        client |= {"ssl.certificate.location": tmp_path / "tls.crt",
                   "ssl.key.location": tmp_path / "tls.key"}
    listed = run(*nodes.network.prefix, "kcat", "-L", "-b", f"kafka-0.{NODES}:9094",
                 *(f"-X{key}={value}" for key, value in client.items()))
    assert "broker 0 at kafka-0.example.com:9094" in listed


def test_one_node_grows_to_three_founders(nodes):
    values = {"bindAddress": "[::]", "external": {"type": "NodePort", "allowAnonymous": True}}
    nodes.apply(render(**values, replicas=1, founders=1))
    chronik(nodes, "produce greetings", input="hello\n")
    assert nodes.apply(render(**values, replicas=3, founders=1)) == []
    assert nodes.apply(render(**values)) == [0, 1, 2]
    chronik(nodes, "cluster health --wait 2m")
    assert chronik(nodes, "consume greetings") == "hello\n"
    assert "broker 2 at 10.92.0.1:31092" in nodes.network.shell(f"kcat -L -b kafka-0.{NODES}:9094")


def test_nodes_with_grpc_and_client_certificates_write_to_a_bucket(nodes):
    endpoint = "http://10.92.0.1:9000"
    moto = [*nodes.network.prefix, sys.executable, "-m", "moto.server", "-H10.92.0.1", "-p9000"]
    curl = f"curl -sf --noproxy '*' --retry 60 --retry-delay 1 --retry-connrefused {endpoint}/kept"
    with subprocess.Popen(moto) as store, contextlib.ExitStack() as cleanup:
        cleanup.callback(store.kill)
        nodes.network.shell(f"{curl} -X PUT")
        nodes.apply(render(
            tls={"secret": "tls", "clientAuth": "required", "admin": False},
            bucket={"url": "s3://kept/kafka", "endpoint": endpoint, "region": "us-east-1",
                    "secret": "s3", "encryptionSecret": "backup"},
            settings={"raft.transport": "grpc"},
        ))
        chronik(nodes, "produce greetings", input="hello\n")
        chronik(nodes, "cluster health --wait 2m")
        chronik(nodes, "backup create")
        chronik(nodes, "backup verify")
        assert "<Key>kafka/" in nodes.network.shell(curl)


STATEFUL_SET = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/kafka"
CORE = f"/api/v1/namespaces/{NAMESPACE}"
HEALTH, MEMBERS = "/admin/cluster/health", "/admin/cluster/members"


class Scripts:
    """Runs the chart's scripts against fixed responses: three ready pods, all outdated."""

    def __init__(self, folder, authority, cleanup):
        self.folder, self.events, self.removed = folder, [], []
        self.cut = {}  # by path, the text before which the connection closes
        self.removal_status = 200
        rendered = find(render(), "StatefulSet")
        self.responses = {
            STATEFUL_SET: rendered | {
                "metadata": rendered["metadata"] | {"generation": 2},
                "status": {"observedGeneration": 2, "availableReplicas": 3, "updateRevision": "b"},
            },
            f"{CORE}/pods": {"items": []},
            HEALTH: {"counts": {"under_replicated": 0, "node_down": 0}},
            MEMBERS: {"members": [{"id": index} for index in range(3)]},
        }
        for index in range(3):
            self.set_pod(index, ready=True)
        api, admin = self.serve(cleanup, authority.server()), self.serve(cleanup)
        (folder / "namespace").write_text(NAMESPACE)
        shutil.copyfile(authority.certificate, folder / "ca.crt")
        (folder / ".curlrc").write_text(f'connect-to = ":9644:127.0.0.1:{admin}"\n')
        self.environment = {"PATH": "/usr/bin", "CURL_HOME": str(folder),
                            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
                            "KUBERNETES_SERVICE_PORT": str(api)}

    def set_pod(self, index, ready, crashing=None):
        crash = {"waiting": {"reason": "CrashLoopBackOff"}}
        self.responses[f"{CORE}/pods/kafka-{index}"] = {
            "metadata": {"labels": {"controller-revision-hash": "a"}},
            "status": {
                "phase": "Running",
                "conditions": [{"lastProbeTime": None, "status": str(ready), "type": "Ready"}],
                "containerStatuses": [{"image": name, "name": name,
                                       "state": crash if name == crashing else {"running": {}}}
                                      for name in ["agent", "chronik", "proxy"]],
            },
        }

    def serve(self, cleanup, identity=None):
        scripts = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                path = self.path.split("?")[0]
                text = (yaml.safe_dump if identity else json.dumps)(scripts.responses[path])
                self.respond(200, text.replace("'", '"'), scripts.cut.get(path))

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                if self.path == f"{CORE}/events":
                    scripts.events.append(body["message"])
                    self.respond(201)
                else:
                    scripts.removed.append(self.path.removeprefix(f"{CORE}/pods/"))
                    self.respond(scripts.removal_status)

            do_DELETE = do_POST

            def respond(self, status, text="", cut=None):
                self.send_response(status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write((text[:text.index(cut)] if cut else text).encode())

        server = cleanup.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        if identity:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*identity)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        cleanup.callback(server.shutdown)
        return server.server_port

    def run(self, kind, prelude="", **values):
        (container,) = find(render(**values), kind)["spec"]["template"]["spec"]["containers"]
        text = container["command"][-1].replace("/tmp/", f"{self.folder}/")
        text = text.replace("/var/run/secrets/kubernetes.io/serviceaccount", str(self.folder))
        text = text.replace("/run/secrets", str(self.folder))
        variables = {entry["name"]: entry["value"] for entry in container["env"]}
        done = subprocess.run(["bash", "-c", prelude + text], env=self.environment | variables,
                              capture_output=True, text=True, timeout=60)
        assert done.stderr == ""
        return done.returncode

    def roll_out(self, steps=1, **values):
        """Ten minutes pass after each step."""
        clock = f"sleep() {{ ((SECONDS += 600, ++steps < {steps})) || exit 0; }}"
        assert self.run("Deployment", f"steps=0; {clock}\n", **values) == 0


@pytest.fixture
def scripts(authority, tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield Scripts(tmp_path, authority, cleanup)


def test_a_healthy_cluster_has_its_last_pod_evicted(scripts):
    scripts.roll_out()
    assert scripts.removed == ["kafka-2/eviction"] and scripts.events == ["Restarting kafka-2."]


@pytest.mark.parametrize("path, cut", [(f"{CORE}/pods/kafka-1", "status:"), (HEALTH, "counts")])
def test_an_incomplete_response_restarts_no_pod(scripts, path, cut):
    scripts.cut[path] = cut
    scripts.roll_out()
    assert scripts.removed == [] and len(scripts.events) == 1


@pytest.mark.parametrize("ids, cut, refusal", [
    ([0, 1], None, None),
    ([0, 1, 2], None, "decommission 2"),
    ([0, 1, 2], '{"id": 2', "the response was incomplete"),
    ([], None, "unknown whether"),
])
def test_only_a_whole_list_of_members_allows_a_lower_replicas(scripts, ids, cut, refusal):
    scripts.responses[MEMBERS] = {"members": [{"id": index} for index in ids]}
    scripts.cut[MEMBERS] = cut
    assert scripts.run("Job", replicas=2, founders=2) == (1 if refusal else 0)
    assert not refusal or refusal in scripts.events[0]


@pytest.mark.parametrize("crashing, removed", [("agent", 0), ("chronik", 3), ("proxy", 0)])
def test_pods_are_deleted_together_only_if_their_nodes_crash(scripts, crashing, removed):
    for index in range(3):
        scripts.set_pod(index, ready=False, crashing=crashing)
    scripts.roll_out()
    assert len(scripts.removed) == removed


@pytest.mark.parametrize("kind, removed", [("certificate_refused", 0), ("certificate_expiring", 1)])
def test_no_pod_is_evicted_if_its_certificate_would_keep_it_out(scripts, kind, removed):
    scripts.responses[HEALTH]["warnings"] = [{"kind": kind, "node": 0}]
    scripts.roll_out()
    assert len(scripts.removed) == removed


@pytest.mark.parametrize("down, missing, removed", [
    (0, [0], ["kafka-0"]), (0, [0, 1], []), (1, [0], []),
])
def test_an_unready_pod_is_kept_while_a_ready_one_lags(scripts, down, missing, removed):
    scripts.set_pod(0, ready=False)
    scripts.responses[HEALTH] = {
        "counts": {"under_replicated": 1, "node_down": 1},
        "reasons": [{"kind": "node_down", "node": down},
                    {"kind": "under_replicated", "partition": 7, "missing": missing}],
    }
    scripts.roll_out()
    assert scripts.removed == removed
    assert removed or "replicas are not in sync" in scripts.events[0]


@pytest.mark.parametrize("unready, reason", [
    ([0], "the deletion failed: HTTP status 403"), ([0, 1], "may still vote: kafka-1, kafka-0"),
])
def test_a_rollout_says_why_it_keeps_an_unready_pod(scripts, unready, reason):
    for index in unready:
        scripts.set_pod(index, ready=False)
    scripts.removal_status = 403
    scripts.roll_out(steps=2)
    (event,) = scripts.events
    assert event.endswith(f"{reason}. To restart a pod regardless, delete it.")


def test_a_rollout_that_waits_for_its_own_pod_renews_its_event(scripts):
    scripts.roll_out(steps=5, podLabels={"an": "earlier release"})
    waiting = "Waiting until the Deployment kafka-rollout runs the pod of this change."
    assert scripts.removed == [] and scripts.events == [waiting] * 2


def test_the_rollout_ends_at_a_signal_between_two_command_substitutions(tmp_path):
    """Bash 5.2 cannot parse a trap at that moment, and goes on."""
    stand_ins = """
        read_stateful_set() { generation=1; }
        field() { if mkdir sent 2>/dev/null; then kill $$; sleep 0.2; fi; }
    """
    script = stand_ins + (CHART / "files/rollout.sh").read_text()
    done = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, capture_output=True, text=True, timeout=20
    )
    assert (done.returncode, done.stderr) == (0, "")
