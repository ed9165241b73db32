"""Large writes on three nodes: by dbt, beside small writes, cancelled, and killed.

Usage: large.py ALLUVIUM_BINARY [MEGABYTES]. The second argument is the size of the dbt model.
"""

import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import psycopg
from quick import copy_project, rows, run_dbt
from servers import Node, wait_for


def wide(megabytes):
    pad = "repeat(md5(value::text), 32)"
    return f"SELECT value AS id, {pad} AS pad FROM generate_series(1, {megabytes * 1000})"


def execute(node, statement):
    with psycopg.connect(node.postgres_url, autocommit=True) as connection:
        return connection.execute(statement).rowcount


def files(node, pattern):
    return set((node.directory / "data").rglob(pattern))


def check_cancel_and_kill(nodes, pool):
    running = pool.submit(execute, nodes[1], f"CREATE TABLE lost AS {wide(4000)}")
    wait_for(lambda: bool(files(nodes[0], "*.parquet")))
    cancel = "SELECT cancel_query(id) FROM system.queries WHERE state = 'writes' AND rows > 0"
    assert rows(nodes[1].postgres_url, cancel) == [(True,)]
    assert isinstance(running.exception(), psycopg.errors.QueryCanceled), running.exception()
    wait_for(lambda: [files(node, "*.parquet") for node in nodes], [set()] * 3)

    with psycopg.connect(nodes[2].postgres_url, autocommit=True) as connection:
        connection.execute(f"CREATE TEMPORARY TABLE source AS {wide(20)}")
        connection.execute("BEGIN")
        assert connection.execute("CREATE TABLE lost AS SELECT * FROM source").rowcount == 20_000
        assert files(nodes[2], "spill/write-*")
        nodes[2].kill()
        connection.close()
    nodes[2].start()
    assert not files(nodes[2], "spill/write-*")
    assert nodes[2].rows("SELECT name FROM system.datasets") == []


def check_beside_inserts(nodes, pool):
    execute(nodes[0], "CREATE TABLE t (id BIGINT, pad TEXT PRIMARY KEY ENFORCED, n INT)")
    numbers = count(1)
    with psycopg.connect(nodes[0].postgres_url, autocommit=True) as small:
        for statement, changed in [
            (f"INSERT INTO t SELECT *, 0 FROM ({wide(40)}) AS a", 40_000),
            ("UPDATE t SET n = n + 1", 40_000),
            ("DELETE FROM t WHERE id % 10 > 0", 36_000),
        ]:
            running = pool.submit(execute, nodes[1], statement)
            while not running.done():
                small.execute("INSERT INTO t VALUES (0, %s, NULL)", [f"~{next(numbers)}"])
            assert running.result() >= changed
    expected = [(4_000, next(numbers) - 1)]
    for node in nodes:
        assert node.rows("SELECT sum(n), count(*) - count(n) AS small FROM t") == expected


def check_dbt(nodes, project, megabytes):
    model = "{{ config(materialized='table') }}" + wide(megabytes)
    (project / "models" / "wide.sql").write_text(model)
    for node in nodes[:2]:
        dbt = Path(sys.executable).with_name("dbt")
        run_dbt(dbt, project, node.postgres_url, "build", "--select", "wide")
    for node in nodes:
        found = node.rows("SELECT count(*), sum(octet_length(pad)) FROM analytics.wide")
        assert found == [(megabytes * 1000, megabytes * 1000 * 1024)]
        node.cli("verify")


def main():
    with ExitStack() as stack:
        pool = stack.enter_context(ThreadPoolExecutor())
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        first = stack.enter_context(Node(sys.argv[1], peer=True))
        others = [stack.enter_context(Node(sys.argv[1], peer=True, first=first)) for _ in range(2)]
        nodes = [first, *others]
        check_cancel_and_kill(nodes, pool)
        check_beside_inserts(nodes, pool)
        check_dbt(nodes, copy_project(directory), int(sys.argv[2]) if sys.argv[2:] else 280)


if __name__ == "__main__":
    main()
