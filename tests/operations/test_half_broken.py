"""Members that are alive but wrong, and objects that are lost."""

import json
import os
import select
import shutil
import socket
import socketserver
import subprocess
import threading
import time
import urllib.request
from contextlib import suppress

import pytest
from support import Server, wait_for


def add_bucket(node, name, directory):
    directory.mkdir()
    node.cli("bucket", "add", name, directory.as_uri())


def readiness(nodes):
    return [node.http("/readyz")[0] for node in nodes]


def test_quick_the_rescue_backlog_counts_what_was_just_written(serve, tmp_path):
    node = serve()
    for name in ("hot", "cold"):
        add_bucket(node, name, tmp_path / name)
    node.cli("bucket", "rescue", "cold")

    def copies():
        return json.loads(node.http("/storage/rescue")[1])["copies"]

    wait_for(lambda: copies().get("problem"), None)
    node.sql("ALTER SYSTEM PAUSE JOB rescue")
    url, headers = node.url + "/storage/buckets/hot/objects/a", {"Content-Type": "image/png"}
    request = urllib.request.Request(url, os.urandom(100), headers, method="PUT")
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
    assert (copies()["objects"], copies()["missing"]) == (1, 1)
    assert node.metric("copies_missing") == 1


@pytest.mark.parametrize("cache", ["0", "1GiB"])
def test_a_lost_object_is_restored_from_the_cache_or_keeps_its_alarm(serve, tmp_path, cache):
    node = serve("--answer-cache=0", "--delta-lake=off", f"--disk-cache={cache}")
    add_bucket(node, "lake", tmp_path / "lake")
    node.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 7 AS id")
    node.cli("seal", "t")
    assert node.rows("SELECT * FROM t WHERE id % 2 = 1") == [(7,)]
    (file,) = tmp_path.rglob("*.parquet")
    content = file.read_bytes()
    file.unlink()
    node.failure("verify")
    node.kill()
    node.start()
    if cache == "0":
        wait_for(node.alarms, {("corruption", "table t")})
        file.write_bytes(content)
    wait_for(node.alarms, set())
    assert file.read_bytes() == content


def test_a_node_starts_and_erases_without_its_cache_directory(serve, tmp_path):
    node = serve()
    add_bucket(node, "lake", tmp_path / "lake")
    node.sql("CREATE TABLE t (id int PRIMARY KEY) WITH (bucket = 'lake')")
    node.sql("INSERT INTO t VALUES (1), (2)")
    node.cli("seal", "t")
    node.kill()
    shutil.rmtree(node.data / "cache", ignore_errors=True)
    (node.data / "cache").write_text("")
    node.start()
    assert node.alarms() == {("job_failing", "disk cache")}
    node.cli("erase", "t", "--key", "1")
    assert node.rows("SELECT * FROM t") == [(2,)]


def test_a_learner_does_not_bootstrap_a_cluster():
    node = Server("--learner", peer=True)
    try:
        assert "--join" in node.refusal()
    finally:
        shutil.rmtree(node.directory)


def test_a_leader_without_its_bucket_steps_down_and_gets_no_work(cluster, tmp_path):
    # Each node has mounts of its own, which end with it.
    flags = "--distributed=on", "--answer-cache=0", "--disk-cache=0", "--heartbeat=400ms"
    first, second, _ = nodes = cluster(*flags, prefix=["unshare", "--map-root-user", "--mount"])
    add_bucket(first, "lake", lake := tmp_path / "lake")
    second.sql("CREATE TABLE t (id int) WITH (bucket = 'lake')")
    for value in range(4):
        second.sql(f"INSERT INTO t VALUES ({value})")
        second.cli("seal", "t")
    first.cli("cluster", "transfer-leader", "1")
    inside = ["nsenter", f"--target={first.process.pid}", "-U", "-m", "--preserve-credentials"]
    subprocess.run([*inside, "mount", "-t", "tmpfs", "none", lake], check=True)
    wait_for(lambda: second.cli("status")["leader"] in (2, 3))
    wait_for(lambda: readiness(nodes), [503, 200, 200])
    second.sql("INSERT INTO t VALUES (4)")
    second.cli("seal", "t")
    assert second.rows("SELECT sum(id) FROM t WHERE id * 2 >= 0") == [(10,)]
    subprocess.run([*inside, "umount", lake], check=True)
    wait_for(lambda: readiness(nodes), [200] * 3)


def test_a_bucket_that_no_member_reaches_moves_no_work(cluster, tmp_path):
    nodes = cluster("--heartbeat=400ms")
    add_bucket(nodes[0], "lake", lake := tmp_path / "lake")
    nodes[0].sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 1 AS id")
    nodes[0].cli("seal", "t")
    term = nodes[0].cli("status")["term"]
    lake.rename(tmp_path / "away")
    # Long enough for two rounds of probes.
    end = time.monotonic() + 35
    while time.monotonic() < end:
        assert readiness(nodes) == [200] * 3
        time.sleep(0.5)
    assert ("bucket_unreachable", "bucket lake") in nodes[0].alarms()
    assert nodes[0].cli("status")["term"] == term


class Firewall(socketserver.ThreadingTCPServer):
    """Forwards connections to a loopback port while it is open."""

    daemon_threads, is_open, target = True, True, None

    def finish_request(self, request, client_address):
        with suppress(OSError), socket.create_connection(self.target) as server:
            other = {request: server, server: request}
            while self.is_open:
                for source in select.select(list(other), [], [], 0.1)[0]:
                    if not (data := source.recv(65536)):
                        return
                    other[source].sendall(data)


def test_a_leader_that_accepts_no_connections_is_replaced(serve, stack):
    firewall = stack.enter_context(Firewall(("127.0.0.1", 0), None))
    threading.Thread(target=firewall.serve_forever, daemon=True).start()
    stack.callback(firewall.shutdown)
    address = f"127.0.0.1:{firewall.server_address[1]}"
    first = Server("--heartbeat=400ms", "--advertise", address, peer=True)
    firewall.target = "127.0.0.1", int(first.peer.split(":")[1])
    nodes = [stack.enter_context(first)]
    nodes += [serve("--heartbeat=400ms", peer=True, first=first) for _ in range(2)]
    nodes[1].await_voters()
    first.cli("cluster", "transfer-leader", "1")
    firewall.is_open = False
    wait_for(lambda: readiness(nodes), [503, 200, 200])
    nodes[1].sql("CREATE TABLE t AS SELECT 7 AS id")
    assert nodes[2].rows("SELECT * FROM t") == [(7,)]
    firewall.is_open = True
    wait_for(lambda: readiness(nodes), [200] * 3)
