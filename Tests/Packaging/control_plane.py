"""etcd, Kubernetes' API server and its controllers, on the loopback of a test's own namespace."""

import contextlib
import ctypes
import http.client
import json
import secrets
import ssl
import subprocess

from installed import run

from broker import ROOT
from certificates import Authority
from cluster import eventually

PROGRAMS = ROOT / ".build/kubernetes/bin"
PORT = 6443
CLONE_NEWNET = 0x40000000
CONTROLLERS = "statefulset,disruption,deployment,replicaset,job,garbagecollector"


@contextlib.contextmanager
def inside(host):
    """Moves this thread, and the threads and processes that it starts, into the host's network."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as outer, open(f"/proc/{host.holder.pid}/ns/net") as net:
        assert libc.setns(net.fileno(), CLONE_NEWNET) == 0
        try:
            yield
        finally:
            assert libc.setns(outer.fileno(), CLONE_NEWNET) == 0


class ControlPlane:
    """Create and use it `inside` a host. It has no scheduler, kubelet or volumes."""

    def __init__(self, folder):
        self.folder, self.processes = folder, []
        self.authority = Authority(folder)
        self.identity = self.authority.server()
        self.token = secrets.token_hex()
        self.context = ssl.create_default_context(cafile=self.authority.certificate)
        # No other variable, so that no tool finds a proxy or another cluster.
        self.environment = {"HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
        (folder / "tokens").write_text(f"{self.token},admin,admin,system:masters\n")
        (folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://127.0.0.1:{PORT}",
                "certificate-authority": self.authority.certificate}}],
            "users": [{"name": "admin", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        }))
        (folder / "kubeconfig").chmod(0o600)

    def start(self):
        signer = self.authority.issue("/CN=accounts", usage="clientAuth", rsa_bits=2048).key
        self.spawn("etcd", f"--data-dir={self.folder}/etcd-data", "--unsafe-no-fsync")
        self.spawn(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            f"--secure-port={PORT}", f"--tls-cert-file={self.identity.certificate}",
            f"--tls-private-key-file={self.identity.key}", "--authorization-mode=RBAC",
            f"--token-auth-file={self.folder}/tokens", "--service-cluster-ip-range=10.96.0.0/16",
            "--service-account-issuer=https://127.0.0.1", f"--service-account-key-file={signer}",
            f"--service-account-signing-key-file={signer}",
            "--disable-admission-plugins=StorageObjectInUseProtection",
        )
        eventually(lambda: self.send("GET", "/readyz")[0] == 200, "the API server is ready", 180)
        self.spawn("kube-controller-manager", f"--kubeconfig={self.folder}/kubeconfig",
                   f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0")

    def spawn(self, program, *arguments):
        with (self.folder / f"{program}.log").open("w") as log:
            self.processes.append(subprocess.Popen(
                [PROGRAMS / program, *arguments], env=self.environment, stdout=log, stderr=log))

    def send(self, method, path, body=None):
        kind = "merge-patch+json" if method == "PATCH" else "json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": f"application/{kind}"}
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, context=self.context)
        with contextlib.closing(connection):
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read()

    def call(self, method, path, body=None):
        status, text = self.send(method, path, body)
        assert status < 300, text
        return json.loads(text)

    def kubectl(self, *arguments, **options):
        return run(PROGRAMS / "kubectl", *arguments, env=self.environment, **options)

    def helm(self, *arguments, **options):
        return run(PROGRAMS / "helm", *arguments, env=self.environment, **options)

    def close(self):
        for process in reversed(self.processes):
            process.kill()
            process.wait()
