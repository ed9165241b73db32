"""Faults of one member, and what the others report."""

import json
import os
import shutil
import signal
import subprocess
import threading
from pathlib import Path

import pytest
from support import Server, free_port, wait_for


def test_quick_a_deleted_log_takes_no_write_and_stops_the_next_start(serve):
    node = serve()
    node.process.send_signal(signal.SIGHUP)
    node.sql("CREATE TABLE t (id int)")
    shutil.rmtree(node.data / "wal")
    node.failure("sql", "INSERT INTO t VALUES (1)")
    node.kill()
    for _ in range(2):
        assert "missing or empty" in node.refusal()


def test_an_idle_node_notices_that_its_log_is_gone(serve):
    node = serve()
    node.sql("CREATE TABLE t AS SELECT 7 AS id")
    shutil.rmtree(node.data / "wal")
    wait_for(lambda: ("writes_refused", "node 1") in node.alarms())
    assert node.rows("SELECT * FROM t") == [(7,)]


def test_a_leader_with_a_full_disk_transfers_leadership_and_stays_in_service(cluster):
    # The mount is in a namespace of the server, and ends with it.
    mount = 'mkdir data && mount -t tmpfs -o size=300m tmpfs data && exec "$@"'
    nodes = cluster(prefix=["unshare", "--map-root-user", "--mount", "sh", "-c", mount, "sh"])
    nodes[0].sql("CREATE TABLE t (id int)")
    nodes[0].cli("cluster", "transfer-leader", "1")
    filler = Path(f"/proc/{nodes[0].process.pid}/cwd/data/filler")
    with filler.open("wb", buffering=0) as file, pytest.raises(OSError, match="No space"):
        while True:
            file.write(bytes(1 << 20))
    wait_for(lambda: nodes[0].cli("status")["leader"] in (2, 3))
    for node in nodes:
        node.sql("INSERT INTO t VALUES (1)")
    assert nodes[0].rows("SELECT count(*) FROM t") == [(3,)]
    wait_for(lambda: [node.http("/readyz")[0] for node in nodes], [200] * 3)
    wait_for(lambda: ("writes_refused", "node 1") in nodes[2].alarms())


@pytest.mark.parametrize("moved", ["two", "all", "swapped"])
def test_members_find_each_other_at_new_addresses(cluster, moved):
    nodes = cluster()
    old, new = ([node.peer for node in nodes], [f"127.0.0.1:{free_port()}" for _ in nodes])
    addresses = {"two": old[:1] + new[1:], "all": new, "swapped": old[1:] + old[:1]}[moved]
    for node, address in zip(nodes, addresses, strict=True):
        node.kill()
        node.peer, node.first = address, node.first if moved == "all" else None
    for node in nodes:
        node.start()
    for node in nodes:
        wait_for(lambda at=node: [it["address"] for it in at.cli("cluster", "status")], addresses)
        node.await_voters()
    nodes[2].sql("CREATE TABLE t (id int)")


def test_every_node_reports_a_lost_bucket_and_a_lost_file(cluster, tmp_path):
    first, second, _ = cluster("--answer-cache", "0")
    bucket = tmp_path / "bucket"
    bucket.mkdir()
    first.cli("bucket", "add", "shared", bucket.as_uri())
    first.cli(
        "dataset", "register", "t", "--column", "id:int64", "--key", "id", "--files-in", "shared"
    )
    first.sql("INSERT INTO t VALUES (1), (2)")
    first.cli("seal", "t")
    away = bucket.rename(tmp_path / "away")
    wait_for(lambda: ("bucket_unreachable", "bucket shared on node 3") in second.alarms())
    away.rename(bucket)
    wait_for(second.alarms, set())
    next(bucket.rglob("0-*.parquet")).unlink()
    assert "alluvium verify" in first.failure("sql", "SELECT sum(id * 2) FROM t")
    wait_for(lambda: ("corruption", "table t on node 1") in second.alarms())
    token = first.cli("user", "add", "guest")["token"]
    assert "a table on node 1" in second.http("/cluster/status", token)[1]


def test_a_dead_node_neither_leads_nor_has_a_lag(cluster):
    nodes = cluster()
    nodes[0].sql("CREATE TABLE t AS SELECT 1 AS id")
    nodes[0].cli("seal", "t")
    wait_for(lambda: all(any(node.data.rglob("0-*.parquet")) for node in nodes))
    nodes[0].cli("cluster", "transfer-leader", "1")
    nodes[0].kill()
    wait_for(lambda: nodes[1].cli("status")["leader"] in (2, 3))
    members = nodes[1].cli("cluster", "status")
    assert members[0]["behind"] is None
    leader, last = nodes[1:] if members[1]["leads"] else nodes[:0:-1]
    leader.kill()
    wait_for(lambda: any(it["leads"] for it in last.cli("cluster", "status")), False)
    assert last.cli("status")["leader"] is None
    assert "alluvium cluster status" in last.failure("sql", "SELECT * FROM t")
    last.kill()
    plan = [last.binary, "cluster", "recover", "--data-dir", "data", "-o", "json"]
    assert json.loads(subprocess.check_output(plan, **last.options))["files"] == 1


def test_a_certificate_raises_an_alarm_until_it_is_renewed(stack):
    node = Server("--tls-cert", "tls.crt", "--tls-key", "tls.key")
    node.url, node.env["ALLUVIUM_CA"] = node.url.replace("http", "https"), "tls.crt"
    issue = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=x -keyout tls.key -out tls.crt"
    issue += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -days"
    node.run(*issue.split(), "3")
    assert stack.enter_context(node).alarms() == {("certificate_expiring", "server certificate")}
    node.run(*issue.split(), "30")
    assert node.alarms() == set()


def test_a_large_write_continues_if_the_leader_dies_with_a_part_in_flight(cluster):
    # The slow heartbeat keeps a stopped leader in office until it is killed.
    leader, writer, _ = cluster("--heartbeat", "1s")
    leader.sql("CREATE TABLE t (text TEXT)")
    rows = "".join(f"{os.urandom(512).hex()}\n" for _ in range(20_000))
    staged = "SELECT count(*) > 0 FROM system.log WHERE kind = 'stage'"
    with writer.connect() as db, db.cursor().copy("COPY t FROM STDIN") as copy:
        copy.write(rows)
        wait_for(lambda: leader.rows(staged), [(True,)])
        leader.process.send_signal(signal.SIGSTOP)
        threading.Timer(3, leader.process.kill).start()
        copy.write(rows)
    assert writer.rows("SELECT count(*) FROM t") == [(40_000,)]


def test_a_write_waits_for_as_long_as_an_election_can_take(cluster):
    leader, writer, voter = cluster("--heartbeat", "1s")
    writer.sql("CREATE TABLE t (id INT)")
    with writer.connect() as db:
        voter.process.send_signal(signal.SIGSTOP)
        threading.Timer(7, voter.process.send_signal, [signal.SIGCONT]).start()
        leader.process.kill()
        leader.process.wait()
        db.execute("INSERT INTO t VALUES (1)")
    assert writer.rows("SELECT id FROM t") == [(1,)]
