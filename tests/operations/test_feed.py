"""Subscribers of the change feed: shared reads, filters, long backlogs and restored clusters."""

import http.client
import json
import subprocess
from urllib.parse import quote


def subscribe(stack, node, table, where=None):
    connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
    stack.callback(connection.close)
    query = f"?where={quote(where)}" if where else ""
    connection.request("GET", f"/catalog/datasets/by-name/{table}/changes{query}")
    return connection.getresponse()


def next_change(stream):
    return next(json.loads(line[5:]) for line in stream if line.startswith(b"data:"))


def follow(node, table, *flags):
    ended = node.attempt("log", "follow", table, "--no-wait", *flags)
    assert ended.returncode == 0, ended.stderr
    return [json.loads(line) for line in ended.stdout.splitlines()]


def test_quick_subscribers_share_one_read_whatever_their_views_and_filters(serve, stack):
    node = serve()
    node.sql("CREATE TABLE ticks (n INT, note TEXT)")
    node.sql("CREATE VIEW odd AS SELECT n FROM ticks WHERE n % 2 = 1")
    plain = [subscribe(stack, node, "ticks") for _ in range(10)]
    odd = [subscribe(stack, node, "odd") for _ in range(10)]
    filtered = [subscribe(stack, node, "ticks", f"n = {n}") for n in range(10)]
    before = node.metric("query_seconds_count")
    for n in range(10):
        node.http("/catalog/datasets/by-name/ticks/rows", body=[{"n": n, "note": "secret"}])
        assert [next_change(it)["n"] for it in [*plain, filtered[n]]] == [n] * 11
        for change in map(next_change, odd if n % 2 else []):
            assert (change["n"], "note" in change) == (n, False)
    assert node.metric("query_seconds_count") - before < 50
    assert subscribe(stack, node, "odd", "note = 'secret'").status == 404
    for where in ("random() < 0.5", "n IN (SELECT 1)", "n +"):
        assert subscribe(stack, node, "odd", where).status == 400, where
    changes = follow(node, "odd", "--from=0", "--where=n > 5")
    assert [it.get("n") for it in changes] == [None, 7, 9]


def test_a_backlog_of_deletes_is_read_in_the_memory_of_a_query(serve):
    node = serve("--query-memory=16MiB")
    groups, db = [range(n * 40, n * 40 + 40) for n in range(30)], node.connect()
    db.execute("CREATE TABLE letters (id INT PRIMARY KEY, body TEXT)")
    for ids in groups:
        series = f"generate_series({ids[0]}, {ids[-1]}) t(g)"
        db.execute(f"INSERT INTO letters SELECT g, repeat(md5(g::text), 640) FROM {series}")
    (start,) = db.execute("SELECT log_index()").fetchone()
    for ids in groups:
        db.execute(f"DELETE FROM letters WHERE id IN {tuple(ids)}")
    assert [it["id"] for it in follow(node, "letters", f"--from={start}")] == list(range(1200))
    kinds = [it["_change"] for it in follow(node, "letters", "--from=0")]
    assert kinds == ["create"] + ["insert"] * 1200 + ["delete"] * 1200


def test_a_restored_cluster_refuses_the_cursors_of_the_old_one(serve):
    node = serve()
    node.sql("CREATE TABLE t (n INT)", "INSERT INTO t VALUES (1)")
    node.cli("backup", "create", "b")
    node.sql("INSERT INTO t VALUES (2)")
    cursor = follow(node, "t", "--from=0")[-1]["_cursor"]

    def restored(*words):
        words = [node.binary, *words, "--data-dir", "restored"]
        return subprocess.run(words, capture_output=True, text=True, check=False, **node.options)

    assert restored("backup", "restore", "b").returncode == 0
    for n in range(3, 9):
        assert restored("sql", f"INSERT INTO t VALUES ({n})").returncode == 0
    assert "another cluster" in restored("log", "follow", "t", "--from", cursor).stderr
    assert "another cluster" in restored("sql", f"SELECT * FROM changes('t', '{cursor}')").stderr
