"""Checks the files in docs/operations/deploy without systemd or Kubernetes running.

Usage: check.py BINARY

The unit and the manifests are validated. Their command lines then run a cluster on loopback, in
which the first node loses its disk and must not bootstrap again.
"""

import re
import shlex
import shutil
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.with_name("import")))

import kubernetes_validate
import yaml
from ports import free_port

FILES = Path(__file__).resolve().parents[2] / "docs/operations/deploy"
KUBERNETES = "1.37"
BINARY = str(Path(sys.argv[1]).resolve())


def free_address():
    return f"127.0.0.1:{free_port()}"


def container_args(name, kind):
    documents = list(yaml.safe_load_all((FILES / name).read_text()))
    for document in documents:
        kubernetes_validate.validate(document, KUBERNETES, strict=True)
    workload = next(document for document in documents if document["kind"] == kind)
    if kind == "StatefulSet":
        assert workload["spec"]["updateStrategy"] == {"type": "OnDelete"}
        assert 5432 in [port["port"] for port in documents[0]["spec"]["ports"]]
    pod = workload["spec"]["template"]["spec"]
    check_restricted(pod)
    return pod["containers"][0]["args"]


def check_restricted(pod):
    """Checks the Pod Security level `restricted`."""
    security = pod["securityContext"]
    assert security["runAsNonRoot"] and security["runAsUser"] != 0
    assert security["seccompProfile"] == {"type": "RuntimeDefault"}
    assert not any(name.startswith("host") for name in pod)
    assert all(it.keys() <= {"name", "secret", "persistentVolumeClaim"} for it in pod["volumes"])
    unprivileged = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
    for container in pod["containers"] + pod.get("initContainers", []):
        assert container["securityContext"] == unprivileged


def unit_args(root):
    text = (FILES / "alluvium.service").read_text()
    assert "PrivateTmp=" not in text
    unit = root / "alluvium.service"
    unit.write_text(text.replace("/usr/bin/alluvium", BINARY))
    line = ["systemd-analyze", "verify", unit]
    verified = subprocess.run(line, capture_output=True, text=True, check=True)
    # A misspelled setting is only a warning.
    assert "alluvium.service" not in verified.stderr, verified.stderr
    line = re.search(r"^ExecStart=\S+ (.*)$", text.replace("\\\n", " "), re.MULTILINE)[1]
    joins = " ".join(f"--join alluvium-{pod}.alluvium-peers:7172" for pod in range(3))
    line = line.replace("${LISTEN}", "0.0.0.0:7171").replace("${PEER}", "0.0.0.0:7172")
    return shlex.split(line.replace("$OPTIONS", joins).replace("/node.", "/$(POD)."))


class Cluster:
    def __init__(self, root):
        self.root = root
        self.clients = [free_address() for _ in range(3)]
        self.peers = [free_address() for _ in range(3)]
        self.servers = []
        certs = root / "certs"
        for flags in (["--nodes", "1,2,3"], ["--server", "127.0.0.1"]):
            subprocess.run([BINARY, "certs", certs, *flags], check=True, capture_output=True)
        for pod in range(3):
            for end in ("crt", "key"):
                shutil.copy(certs / f"node-{pod + 1}.{end}", certs / f"alluvium-{pod}.{end}")

    def command(self, args, pod):
        """Replaces paths with temporary ones, and every address with one on loopback."""
        replacements = {
            "$(POD)": f"alluvium-{pod}",
            "/var/lib/alluvium": str(self.root / str(pod)),
            "/etc/alluvium": str(self.root / "certs"),
            "0.0.0.0:5432": "127.0.0.1:0",
            "0.0.0.0:7171": self.clients[pod],
            "0.0.0.0:7172": self.peers[pod],
            **{f"alluvium-{other}.alluvium-peers:7172": self.peers[other] for other in range(3)},
        }
        for old, new in replacements.items():
            args = [arg.replace(old, new) for arg in args]
        assert not re.search(r"0\.0\.0\.0|:717[12]\b", " ".join(args)), args
        return ["timeout", "180", BINARY, *args]

    def start(self, args, pod):
        with open(self.root / "log", "a") as log:
            self.servers.append(subprocess.Popen(self.command(args, pod), stdout=log, stderr=log))
        return self.servers[-1]

    def is_ready(self, pod):
        trust = ssl.create_default_context(cafile=self.root / "certs/ca.crt")
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
        direct = urllib.request.build_opener(*handlers)
        try:
            return direct.open(f"https://{self.clients[pod]}/readyz", timeout=5).status == 200
        except OSError:
            return False

    def wait_ready(self, pod):
        end = time.monotonic() + 60
        while not self.is_ready(pod):
            assert time.monotonic() < end, (self.root / "log").read_text()
            time.sleep(0.2)

    def expect_no_bootstrap(self, args):
        shutil.rmtree(self.root / "0", ignore_errors=True)
        server, end = self.start(args, 0), time.monotonic() + 10
        while server.poll() is None and time.monotonic() < end:
            assert not self.is_ready(0), "an empty directory was served"
            time.sleep(0.2)
        stop(server)
        assert not (self.root / "0/data/admin-token").exists()


def stop(server):
    server.terminate()
    server.wait()


def check(root, bootstrap, serve):
    root.mkdir()
    cluster = Cluster(root)
    try:
        subprocess.run(cluster.command(bootstrap, 0), check=True, stdout=subprocess.DEVNULL)
        for pod in range(3):
            cluster.start(serve, pod)
            cluster.wait_ready(pod)
        stop(cluster.servers[0])
        cluster.expect_no_bootstrap(serve)
        for server in cluster.servers:
            stop(server)
        cluster.expect_no_bootstrap(serve)
    finally:
        for server in cluster.servers:
            stop(server)
    print(f"{root.name}: three nodes start, and an emptied one does not bootstrap")


with tempfile.TemporaryDirectory() as directory:
    temporary = Path(directory)
    init = container_args("bootstrap.yaml", "Job")
    check(temporary / "kubernetes", init, container_args("statefulset.yaml", "StatefulSet"))
    check(temporary / "systemd", init, unit_args(temporary))
