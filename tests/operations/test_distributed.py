"""Queries across nodes: their results, their limits, and workers that fail."""

import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from support import Server, wait_for

FLAGS = "--distributed=on", "--answer-cache=0", "--heartbeat=400ms"
ROWS = 120_000
TOTAL = "SELECT count(*), sum(id) FROM t WHERE g >= 0"
ENDLESS = "SELECT max(md5(a.s || b.s)) FROM t a JOIN t b ON a.g % 2 = b.g % 2"


def fill(node, rows=ROWS):
    node.sql("CREATE TABLE t (id BIGINT PRIMARY KEY, g INT, s TEXT) WITH (auto_compact = false)")
    for part in range(6):
        node.cli("seal", "t")
        values = f"value, value % 100, md5(value::text) FROM range({part}, {rows}, 6)"
        index = node.sql(f"INSERT INTO t SELECT {values}")["index"]
    return index


def events(node, event):
    return node.metric(f'distributed_queries_total{{event="{event}"}}')


def shares(node, query):
    """Returns the rows that each node has scanned, and the bytes that it has spilled."""
    plan = str(node.rows(f"EXPLAIN ANALYZE {query}"))
    found = re.findall(r"node (\d+): (\d+) rows scanned, (\d+) bytes spilled", plan)
    return {int(it[0]): (int(it[1]), int(it[2])) for it in found}


def compare(node, queries, **login):
    with node.connect(**login) as spread, node.connect(**login) as local:
        local.execute("SET distributed = off")
        for query in queries:
            before = events(node, "coordinated")
            assert spread.execute(query).fetchall() == local.execute(query).fetchall(), query
            assert (events(node, "coordinated"), events(node, "retried")) == (before + 1, 0), query


def is_working(node):
    return any(it[0].startswith("/* for") for it in node.rows("SELECT sql FROM system.queries"))


def test_quick_a_query_spreads_over_files_by_reference(cluster, tmp_path):
    first, node, _ = cluster(*FLAGS)
    first.cli("bucket", "add", "lake", tmp_path.as_uri())
    rows = "SELECT value AS id, value % 3 AS g, repeat('x', 9000) AS s FROM range(9000)"
    node.sql(f"CREATE TABLE t WITH (bucket = 'lake') AS {rows}")
    assert first.metric("log_bytes") < 40e6
    assert node.rows(TOTAL) == [(9000, sum(range(9000)))]
    scanned = [it[0] for it in shares(node, TOTAL).values()]
    assert len(scanned) == 3 and max(scanned) < sum(scanned) == 9000


def test_results_equal_those_of_one_node(cluster):
    node = cluster(*FLAGS)[1]
    index = fill(node)
    node.sql("DELETE FROM t WHERE id % 1000 = 7", "UPDATE t SET g = NULL WHERE id % 5000 = 1")
    node.sql("CREATE TABLE c CLONE t", "ALTER TABLE c RENAME COLUMN g TO h", "CREATE BRANCH b")
    before = events(node, "coordinated")
    node.sql("CREATE TABLE small AS SELECT g * 2 AS g, count(*) AS n FROM t GROUP BY 1")
    assert events(node, "coordinated") == before + 1
    counts = "SELECT count(*), count(a.g), count(b.g), sum(a.g + b.g)"
    queries = [
        f"{counts} FROM {a} a {kind} JOIN {b} b ON {on}"
        for kind in ("", "LEFT", "RIGHT", "FULL")
        for a, b, on in [("t", "small", "a.g = b.g"), ("t", "t", "a.id = b.id * 2")]
        + [("small", "small", "a.g < b.g")]
    ]
    queries += [
        f"SELECT sum(id) FROM t AS OF {index}",
        "SELECT h, count(DISTINCT left(s, 3)), median(id) FROM c GROUP BY ROLLUP (h) ORDER BY 1, 2",
        "SELECT id FROM t ORDER BY s",
        "SELECT id, rank() OVER (PARTITION BY g ORDER BY s) FROM t ORDER BY s LIMIT 9 OFFSET 70",
        "SELECT count(*) FROM t WHERE g NOT IN (SELECT g FROM small)",
        "SELECT count(*) FROM small s WHERE NOT EXISTS (SELECT FROM t WHERE g = s.g)",
        "SELECT count(*) FROM (SELECT g FROM t WHERE g > 1 UNION ALL SELECT 1) u",
        "SELECT sum(id + (SELECT max(n) FROM small)) OVER (PARTITION BY g) FROM t ORDER BY s",
        # What a serialized plan would lose: our own aggregates, and the limit of a join.
        "SELECT min(x), max(x)::text FROM (SELECT coalesce(g::float8, 'NaN') AS x FROM t) n",
        "SELECT count(*) FROM (SELECT a.id FROM t a JOIN t b USING (s) LIMIT 5) l",
    ]
    compare(node, queries)
    node.cli("sql", "DELETE FROM t WHERE id < 500", "--branch=b")
    compare(node, [TOTAL], options="-c alluvium.branch=b")
    with node.connect() as client:
        with pytest.raises(psycopg.Error, match="more than one row"):
            client.execute("SELECT sum(id) FROM t WHERE g = (SELECT g FROM small)")
        for key in range(12, 18):
            with pytest.raises(psycopg.errors.DivisionByZero):
                client.execute(f"SELECT sum(1 / (id - {key})) FROM t")
        with client.transaction():
            client.execute("DELETE FROM t WHERE id <> 5")
            assert client.execute(TOTAL).fetchall() == [(1, 5)]
        with pytest.raises(psycopg.Error, match="auto"):
            client.execute("SET distributed = sometimes")


def test_a_long_value_on_any_node_gets_smaller_batches(cluster):
    node = cluster(*FLAGS)[0]
    fill(node, 600)
    for key in range(6):
        rows = f"SELECT id, repeat('x', CASE id WHEN {key} THEN 200000 ELSE 1 END) AS s FROM t"
        query = f"SELECT length(s || n) FROM ({rows}) r, unnest(ARRAY[1, id]) AS u (n)"
        assert max(node.rows(query)) == (200001,)


def test_a_view_hides_its_rows_on_every_node(serve):
    node = serve(*FLAGS, "--auth", peer=True)
    with Server(*FLAGS, "--learner", peer=True, first=node):
        fill(node, 600)
        node.sql("CREATE VIEW v AS SELECT id, g FROM t WHERE g > 0")
        node.sql("CREATE VIEW broken AS SELECT s::int AS n FROM t JOIN v USING (id)")
        login = {"user": "ada", "password": "a-long-password"}
        node.sql(f"CREATE USER ada PASSWORD '{login['password']}'")
        node.sql("GRANT SELECT ON v TO ada", "GRANT SELECT ON broken TO ada")
        compare(node, ["SELECT sum(id) FROM v WHERE 100 / g > 3"], **login)
        with node.connect(**login) as client:
            for query in (TOTAL, "SELECT sum(n) FROM broken"):
                with pytest.raises(psycopg.Error) as failure:
                    client.execute(query)
                assert not re.search("[0-9a-f]{32}", str(failure.value))


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_worker_that_fails_before_the_first_row_is_left_out(cluster, fault):
    node, _, worker = cluster(*FLAGS)
    fill(node, 6000)
    query = "SELECT sum(length(md5(repeat(s, 500)))) FROM t"
    with ThreadPoolExecutor() as pool:
        result = pool.submit(node.rows, query)
        while not events(worker, "worked"):
            assert not result.done()
        worker.process.send_signal(fault)
        assert result.result() == [(6000 * 32,)]
    assert events(node, "retried") == 1


def test_a_query_waits_only_briefly_for_a_member_that_is_known_to_be_down(cluster):
    node, _, worker = cluster(*FLAGS)
    fill(node, 600)
    worker.process.send_signal(signal.SIGSTOP)

    def is_brief():
        begun = time.monotonic()
        assert node.rows(TOTAL) == [(600, sum(range(600)))]
        return time.monotonic() - begun < 9

    # Until a poll of the member has failed, each query waits ten seconds for it.
    wait_for(is_brief)


def test_a_worker_that_dies_after_the_first_row_fails_the_query(cluster):
    node, _, worker = cluster(*FLAGS)
    fill(node)
    with node.connect() as client:
        rows = client.cursor().stream("SELECT a.s, b.s FROM t a JOIN t b USING (g)")
        next(rows)
        worker.kill()
        with pytest.raises(psycopg.Error, match="node 3"):
            list(rows)
    assert node.rows(TOTAL) == [(ROWS, sum(range(ROWS)))]


@pytest.mark.parametrize("end", ["cancel", "timeout", "kill"])
def test_the_workers_stop_with_their_query(cluster, end):
    first, node, third = cluster(*FLAGS)
    fill(node)
    options = "-c statement_timeout=15s" * (end == "timeout")
    with node.connect(options=options) as client, ThreadPoolExecutor() as pool:
        result = pool.submit(client.execute, ENDLESS)
        wait_for(lambda: [events(it, "worked") for it in (first, third)], [1, 1])
        # The timeout may end the query before a poll sees it.
        if end != "timeout":
            assert is_working(first) and is_working(third)
            wait_for(lambda: "node 3" in str(node.rows("SELECT nodes FROM system.queries")))
        {"cancel": client.cancel, "kill": node.kill, "timeout": int}[end]()
        assert isinstance(result.exception(), psycopg.Error)
    wait_for(lambda: first.is_idle() and third.is_idle())


def test_the_memory_limit_of_the_coordinator_applies_on_each_node(serve):
    node = serve(*FLAGS, "--query-memory=32MiB", peer=True)
    serve(*FLAGS, "--learner", peer=True, first=node)
    serve(*FLAGS, "--learner", "--query-memory=1MiB", peer=True, first=node)
    fill(node, 600_000)
    query = "SELECT count(*), max(a.s || b.s) FROM t a JOIN t b ON a.id = b.id + 1"
    compare(node, [query])
    assert [spilled > 0 for _, spilled in shares(node, query).values()] == [True, True]


def test_auto_keeps_small_queries_and_another_build_takes_no_part(cluster):
    node, _, other = cluster("--answer-cache=0", prefix=["taskset", "-c", "0"])
    node.sql("CREATE TABLE t AS SELECT value AS id, 1 AS g FROM range(2500000)")
    node.sql("CREATE TABLE small AS SELECT * FROM t LIMIT 1000")
    wait_for(lambda: set(shares(node, TOTAL)), {1, 2, 3})
    assert shares(node, "SELECT sum(id) FROM small") == shares(node, "SELECT * FROM t") == {}
    # A filter with a scalar subquery runs on the coordinator, but the subquery need not.
    assert shares(node, "SELECT sum(id) FROM t WHERE g < (SELECT max(id) FROM small)") == {}
    assert len(shares(node, "SELECT sum(id) FROM small WHERE g < (SELECT avg(id) FROM t)")) == 3
    other.kill()
    other.binary = shutil.copy(other.binary, other.directory)
    with open(other.binary, "ab") as file:
        file.write(b"another build")
    other.start()
    node.await_voters()
    wait_for(lambda: set(shares(node, TOTAL)), {1, 2})
    assert other.rows(TOTAL) == node.rows(TOTAL)
    assert events(other, "worked") == events(other, "coordinated") == 0
