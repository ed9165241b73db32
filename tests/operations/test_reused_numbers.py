"""A sequence number that is used again, for rows of which the server chooses some values."""

import itertools
import json
from concurrent.futures import ThreadPoolExecutor

STREAM = "PRIMARY KEY (name, n)) WITH (stream = 'on')"
TIMED = f"(name TEXT, n BIGINT, at TIMESTAMPTZ DEFAULT now(), {STREAM}"
TABLES = [
    "(name TEXT, n DOUBLE PRECISION DEFAULT random())",
    "(name TEXT, n BIGSERIAL PRIMARY KEY)",
    f"(name TEXT, n BIGINT, {STREAM}",
    f"(name TEXT UNIQUE, n BIGINT, {STREAM}",
    TIMED,
]
INSERTS = {
    "cast": "INSERT INTO {} (name) VALUES (CAST('{}' AS VARCHAR(20)))",
    "computed": "INSERT INTO {} (name) VALUES (lower('{}'))",
    "default": "INSERT INTO {} (name, n) VALUES ('{}', DEFAULT)",
    "literal": "INSERT INTO {} (name) VALUES ('{}')",
    "rows": None,
}


class Session:
    def __init__(self, node):
        self.id = json.loads(node.http("/sessions", body={"ttl_ms": 600_000})[1])["session"]

    def send(self, node, number, body, table="t"):
        """Sends a statement or rows. Returns the status, with the index or the error."""
        path = f"/catalog/datasets/by-name/{table}/rows"
        if isinstance(body, str):
            path, body = "/query/execute", {"sql": body}
        headers = {"Alluvium-Session": f"{self.id}/{number}"}
        status, text = node.http(path, body=body, headers=headers)
        return status, json.loads(text)["index"] if status == 200 else text

    def insert(self, node, number, form, name, table="t"):
        body = INSERTS[form].format(table, name) if INSERTS[form] else [{"name": name}]
        return self.send(node, number, body, table)


def test_a_retry_gets_the_first_response_and_other_rows_an_error(cluster):
    nodes = cluster()
    db, session, numbers = nodes[0].connect(), Session(nodes[0]), itertools.count(1)
    for definition in TABLES:
        db.execute(f"CREATE TABLE t {definition}; CREATE TABLE u {definition}")
        for form, number in zip(INSERTS, numbers, strict=False):
            # These attempts overlap, as after a timeout.
            with ThreadPoolExecutor(3) as pool:
                sent = [pool.submit(session.insert, it, number, form, form) for it in nodes]
            (first,) = {it.result() for it in sent}
            assert first[0] == 200, (definition, form, first)
            for node in nodes:
                assert session.insert(node, number, form, form) == first, (definition, form)
            assert session.insert(nodes[1], number, form, form, "u")[0] == 400, (definition, form)
            for other in INSERTS:
                found = session.insert(nodes[0], number, other, "other")
                assert found[0] == 400, (definition, form, other)
        assert db.execute("SELECT name FROM t ORDER BY 1").fetchall() == [(it,) for it in INSERTS]
        db.execute("DROP TABLE t, u")


def test_each_write_is_the_retry_only_of_itself(serve):
    node = serve()
    db, session = node.connect(), Session(node)
    db.execute("CREATE TABLE t (name TEXT PRIMARY KEY, at TIMESTAMPTZ DEFAULT now(), n INT)")
    writes = [
        [{"name": "a", "at": "2020-01-01T00:00:00Z", "n": 1}],
        [{"name": "b"}],
        "INSERT INTO t VALUES ('c')",
        "UPDATE t SET n = 2 WHERE name = 'a'",
        "UPDATE t SET n = 3",
        "INSERT INTO t (name) VALUES ('b') ON CONFLICT (name) DO UPDATE SET n = 4",
        "DELETE FROM t WHERE name = 'c'",
        "DELETE FROM t WHERE n = 3",
    ]
    firsts = [session.send(node, number, it) for number, it in enumerate(writes, 1)]
    db.execute("INSERT INTO t VALUES ('z', NULL, 3)")
    db.execute("ALTER TABLE t ALTER at SET DEFAULT clock_timestamp()")
    for number, first in enumerate(firsts, 1):
        found = [session.send(node, number, it) for it in writes]
        assert (first[0], found.pop(number - 1)) == (200, first)
        assert [it[0] for it in found] == [400] * len(found), (number, found)
    db.execute("ALTER TABLE t ALTER at DROP DEFAULT")
    assert session.send(node, 2, writes[1]) == firsts[1]
    assert db.execute("SELECT name, n FROM t ORDER BY 1").fetchall() == [("b", 4), ("z", 3)]


def test_a_rejection_is_the_final_response(serve):
    node = serve()
    db, session = node.connect(), Session(node)
    db.execute(f"CREATE TABLE t {TIMED}")
    status, text = session.send(node, 1, [{"name": "a", "n": 2}])
    assert (status, "settled" in text) == (409, True), text
    db.execute("INSERT INTO t (name) VALUES ('a')")
    assert session.send(node, 1, [{"name": "a", "n": 2}])[0] == 409
    assert db.execute("SELECT count(*) FROM t").fetchall() == [(1,)]
