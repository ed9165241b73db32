"""Queries that are abandoned, and the statistics of statements."""

from functools import reduce

import psycopg
import pytest
from support import wait_for


def nested(pattern, levels):
    return reduce(lambda inner, _: pattern.format(inner), range(levels), "value")


def chain(step, levels):
    steps = "".join(f", c{it + 1} AS ({step.format(f'c{it}')})" for it in range(levels))
    return f"WITH c0 AS (SELECT value AS x FROM range(3)){steps} SELECT * FROM c{levels}"


COSTLY = {
    "ctes": chain("SELECT * FROM {0} UNION ALL SELECT * FROM {0}", 24),
    "cube": f"SELECT 1 FROM range(3) GROUP BY CUBE ({','.join(f'value+{it}' for it in range(28))})",
    "levenshtein": "SELECT levenshtein(repeat('a', 900000), repeat('b', 900000))",
    "rows": "SELECT levenshtein(repeat('a', 5000), repeat('b', 1500) || value) FROM range(800000)",
    "like": "SELECT repeat('a', 9000000) LIKE '%' || repeat('a_', 3000) || 'b'",
    "regex": r"SELECT count(*) FROM range(800000) WHERE value::text ~ ('\w{30}' || value)",
    "trim": "SELECT btrim(repeat('a', 1000000), repeat('b', 1000000) || 'a')",
    "coalesce": f"SELECT {nested('coalesce({} + 1, 1)', 30)} FROM range(3)",
    "syntax": f"SELECT {nested('CAST({} AS)', 30)}",
}


@pytest.mark.parametrize("name", COSTLY)
def test_a_query_ends_with_its_timeout(serve, name):
    node = serve()
    with node.connect(options="-c statement_timeout=1s") as client, pytest.raises(psycopg.Error):
        client.execute(COSTLY[name])
    wait_for(node.is_idle)


def test_bounded_queries_keep_their_results(serve):
    node = serve()
    assert node.rows(f"SELECT {nested('abs({})', 30)} FROM range(-1, 0)") == [(1,)]
    assert node.rows(chain("SELECT x + x AS x FROM {}", 28) + " WHERE x > 300000000") == [(2**29,)]
    texts = "'kitten' || repeat('é', 5000), 'sitting' || repeat('é', 5000 + value)"
    assert node.rows(f"SELECT levenshtein({texts}) FROM range(2)") == [(3,), (4,)]
    matches = "value::text ~ (value % 7 || '$') AND value::text NOT ILIKE value % 3 || '%'"
    expected = [(it,) for it in range(500) if it % 10 == it % 7 and str(it)[0] != str(it % 3)]
    assert node.rows(f"SELECT * FROM range(500) WHERE {matches} ORDER BY 1") == expected
    assert node.rows(f"SELECT count(*) FROM generate_series({2**63 - 8}, {2**63 - 1})") == [(8,)]


def test_a_disconnect_cancels_its_query(serve):
    node = serve()
    with node.connect() as client:
        client.pgconn.send_query(b"SELECT max(value * 2) FROM range(1000000000000)")
        wait_for(lambda: len(node.rows("SELECT id FROM system.queries")), 2)
        client.close()
    wait_for(node.is_idle)


# With 16 MiB, there is no memory to park them all.
@pytest.mark.parametrize("memory", ["1GiB", "16MiB"])
def test_idle_cursors_block_no_query_and_lose_no_row(serve, stack, memory):
    node = serve("--query-memory", memory, "--statement-timeout", "100s")
    clients = [stack.enter_context(node.connect()) for _ in range(6)]
    for fetched, client in enumerate(clients):
        client.execute("BEGIN")
        client.execute("DECLARE c CURSOR FOR SELECT -value FROM range(200000) ORDER BY 1")
        if fetched:
            client.execute(f"FETCH {fetched} FROM c")
    assert node.rows("SELECT count(*) FROM range(8) GROUP BY value % 2") == [(4,), (4,)]
    for fetched, client in enumerate(clients):
        rest = [it for (it,) in client.execute("FETCH ALL FROM c")]
        assert rest == list(range(fetched - 199999, 1))


def test_quick_statements_are_counted_without_their_constants(serve):
    node = serve()
    node.sql("CREATE TABLE t (id int, s text)", "INSERT INTO t VALUES (1, 'a'), (-2, NULL)")
    node.failure("sql", "CREATE USER u PASWORD unquoted_secret")
    with node.connect() as client, client.transaction():
        client.execute("insert  into t values (%s, $$b$$) -- comment", [3])
        client.execute("SELECT id / 1 FROM t WHERE id IN (1, 3)")
    node.failure("sql", "SELECT id / 0 FROM t WHERE id IN (1)")
    timed = "0 < p50_ms AND p50_ms <= p99_ms AND p99_ms <= max_ms AND max_ms <= total_ms"
    assert node.rows(f"SELECT sql, calls, errors, rows FROM system.statements WHERE {timed}") == [
        ("create table t (id int, s text)", 1, 0, 1),
        ("create user ...", 1, 1, 0),
        ("insert into t values (?)", 2, 0, 3),
        ("select id / ? from t where id in (?)", 2, 1, 2),
    ]
