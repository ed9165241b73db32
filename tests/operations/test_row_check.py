"""Every write checks its rows, gives them their defaults in bounded memory, and knows its key."""

import json
import re
import struct
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import grpc
import psycopg
import pyarrow as pa
import pytest
from google.protobuf import descriptor_pb2, message_factory
from support import Server

LONG = "u" * 5000
ARROW = "application/vnd.apache.arrow.stream"
DESCRIPTORS = Path(__file__).parents[2] / "crates/proto/src/generated/alluvium.v1.bin"


@pytest.fixture(scope="module")
def server():
    with Server("--dialect", "postgresql", "--memory", "1GiB") as server:
        yield server


@pytest.fixture
def db(server):
    with server.connect() as connection:
        yield connection


def rows(db, query):
    return db.execute(query).fetchall()


def post(server, table, body, query=""):
    return server.http(f"/catalog/datasets/by-name/{table}/rows{query}", body=body)


def file_of(folder, name, lines):
    (folder / name).write_text("".join(f"{line}\n" for line in lines))
    return str(folder / name)


def arrow_stream(table):
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
    return sink.getvalue().to_pybytes()


def peak_mib(server):
    return int(re.search(r"VmHWM:\s+(\d+)", server.proc("status"))[1]) >> 10


def test_quick_each_json_row_gets_its_own_defaults(server, db, tmp_path):
    objects = [{"n": 1}, {"n": 2, "tag": None}, {"n": 3, "tag": "own", "id": 70}, {"n": 4}]
    expected = [(1, 1, "new", 2), (2, 2, None, 4), (70, 3, "own", 6), (3, 4, "new", 8)]
    columns = "id SERIAL PRIMARY KEY, n INT, tag TEXT DEFAULT 'new'"
    for table in ("posted", "loaded", "split"):
        db.execute(
            f"CREATE TABLE {table} ({columns}, twice INT GENERATED ALWAYS AS (n * 2) STORED)"
        )
    assert post(server, "posted", objects)[0] == 200
    server.cli("load", "loaded", file_of(tmp_path, "all.jsonl", map(json.dumps, objects)))
    files = [file_of(tmp_path, f"{it['n']}.jsonl", [json.dumps(it)]) for it in objects]
    server.cli("load", "split", *files)
    for table in ("posted", "loaded", "split"):
        assert rows(db, f"SELECT * FROM {table} ORDER BY n") == expected, table
    assert post(server, "posted", [{"n": 5}, {"n": 6, "id": None}])[0] == 400


def test_a_long_key_is_refused_on_every_path(server, db, tmp_path):
    db.execute("CREATE TABLE pages (url TEXT PRIMARY KEY, hits INT)")
    db.execute("CREATE TABLE loose (url TEXT)")
    db.execute("INSERT INTO pages VALUES ('short', 1)")
    db.execute(f"INSERT INTO loose VALUES ('{LONG}')")
    for statement in [
        f"INSERT INTO pages VALUES ('{LONG}', 1)",
        "INSERT INTO pages SELECT url, 1 FROM loose",
        f"INSERT INTO pages VALUES ('{LONG}', 1) ON CONFLICT DO NOTHING",
        f"UPDATE pages SET url = '{LONG}'",
        "MERGE INTO pages USING loose ON false WHEN NOT MATCHED THEN INSERT VALUES (loose.url, 1)",
        "ALTER TABLE loose ADD PRIMARY KEY (url)",
        "ALTER TABLE pages ALTER url TYPE TEXT USING repeat(url, 1000)",
    ]:
        with pytest.raises(psycopg.Error, match="key is too long"):
            db.execute(statement)
    with (
        pytest.raises(psycopg.Error, match="key is too long"),
        db.transaction(),
        db.cursor().copy("COPY pages FROM STDIN") as copy,
    ):
        copy.write_row((LONG, 1))
    assert post(server, "pages", [{"url": LONG}])[0] == 400
    path = file_of(tmp_path, "pages.csv", ["url,hits", f"{LONG},1"])
    assert "key is too long" in server.failure("load", "pages", path)
    assert rows(db, "SELECT * FROM pages") == [("short", 1)]
    db.execute("INSERT INTO pages VALUES (repeat('u', 4094), 2)")
    assert db.execute("DELETE FROM pages").rowcount == 2


def restore_pages(server, name, urls):
    """Loads a table as from the backup of a version that did not limit keys."""
    files = descriptor_pb2.FileDescriptorSet.FromString(DESCRIPTORS.read_bytes()).file
    request = message_factory.GetMessages(files)["alluvium.v1.LoadTablesRequest"]
    # The number of each column's type in the log, and whether it is nullable.
    columns = [(b"url", 11, False), (b"hits", 4, True)]
    fields = struct.pack("<Q", len(columns)) + b"".join(
        struct.pack(f"<IQ{len(column)}sI?", 0, len(column), column, kind, nullable)
        for column, kind, nullable in columns
    )
    table = {
        "target": {"name": name},
        "columns": [{"name": "url", "type": {"scalar": "SCALAR_UTF8"}}],
        "key_columns": ["url"],
        "restored": {"key_enforced": True, "fields": fields},
    }
    values = arrow_stream(pa.table({"url": urls, "hits": [1] * len(urls)}))
    with grpc.insecure_channel(server.url.removeprefix("http://")) as channel:
        load = channel.stream_unary("/alluvium.v1.Lake/LoadTables", request.SerializeToString)
        load(iter([request(table=table), request(arrow_stream=values)]))


@pytest.mark.parametrize("state", ["unsealed", "sealed"])
def test_a_stored_long_key_can_be_read_updated_and_deleted(server, db, state):
    restore_pages(server, state, ["short", LONG, LONG + "2"])
    if state == "sealed":
        server.cli("seal", state)
    assert db.execute(f"UPDATE {state} SET hits = 2").rowcount == 3
    assert db.execute(f"UPDATE {state} SET hits = 3 WHERE url = '{LONG}'").rowcount == 1
    db.execute(f"ALTER TABLE {state} ADD COLUMN tag TEXT DEFAULT 'old'")
    assert rows(db, f"SELECT hits, tag FROM {state} WHERE url = '{LONG}'") == [(3, "old")]
    assert db.execute(f"DELETE FROM {state} WHERE url = '{LONG}'").rowcount == 1
    db.execute(f"UPDATE {state} SET url = 'cut' WHERE length(url) > 9")
    assert rows(db, f"SELECT url, hits FROM {state} ORDER BY 1") == [("cut", 2), ("short", 2)]


def test_rows_that_a_table_refuses_go_to_the_rejects(server, db, tmp_path):
    db.execute(
        "CREATE TABLE stock (sku TEXT PRIMARY KEY, n INT CHECK (100 / n > 0), code VARCHAR(3),"
        " id SERIAL CHECK (id > 0))"
    )
    lines = ["a,1,x", "b,-1,x", "c,1,toolong", f"{LONG},1,x", "d,many,x", "e,0,x", "f,2,y"]
    path = file_of(tmp_path, "stock.csv", ["sku,n,code", *lines])
    assert "line 6" in server.failure("load", "stock", path)
    loaded = server.cli("load", "stock", path, "--rejects", "bad")
    assert (loaded["rows"], loaded["rejected"]) == (2, 5)
    assert rows(db, "SELECT sku FROM stock ORDER BY 1") == [("a",), ("f",)]
    found = rows(db, "SELECT line, record, reason FROM bad ORDER BY line")
    assert [it[:2] for it in found] == list(enumerate(lines, 2))[1:-1]
    for row, words in zip(
        found, ["check", "too long", "key is too long", "many", "zero"], strict=True
    ):
        assert words in row[2]

    path = file_of(tmp_path, "worse.jsonl", ['{"sku": "g", "n": -1}'])
    failure = server.failure("load", "stock", path, "--rejects", "bad", "--mode", "replace")
    assert "every row was rejected" in failure
    assert rows(db, "SELECT count(*) FROM stock") == [(2,)]

    path = file_of(tmp_path, "new.csv", ["sku,n", "a,1", f"{LONG},2"])
    loaded = server.cli("load", "fresh", path, "--key", "sku", "--rejects", "bad")
    assert (loaded["rows"], loaded["rejected"]) == (1, 1)


def test_many_violations_are_rejected_with_their_lines(server, db, tmp_path):
    db.execute("CREATE TABLE evens (n INT CHECK (n % 2 = 0), note TEXT DEFAULT repeat('x', 3))")
    path = file_of(tmp_path, "numbers.csv", ["n", *range(2, 20_002)])
    loaded = server.cli("load", "evens", path, "--rejects", "odds")
    assert (loaded["rows"], loaded["rejected"]) == (10_000, 10_000)
    assert rows(db, "SELECT count(*) FROM odds WHERE line::text = record") == [(10_000,)]


@pytest.mark.parametrize(
    "column",
    [
        f"TEXT DEFAULT '{'x' * 100_000}'",
        "TEXT DEFAULT repeat('x', 100000)",
        "TEXT GENERATED ALWAYS AS (repeat('x', n * 100000)) STORED",
    ],
    ids=["literal", "call", "generated"],
)
def test_computed_values_count_towards_the_limit_of_a_request(server, db, column):
    db.execute("DROP TABLE IF EXISTS letters")
    db.execute(
        f"CREATE TABLE letters (id INT, n INT, body {column}, PRIMARY KEY (id) NOT ENFORCED)"
    )
    body = [{"id": it, "n": 1} for it in range(20_000)]
    for query in ("", "?upsert=true"):
        status, text = post(server, "letters", body, query)
        assert status >= 400
        assert "too large" in text
    assert rows(db, "SELECT count(*) FROM letters") == [(0,)]
    assert peak_mib(server) < 1200


def test_statements_take_large_defaults_in_slices(server, db):
    db.execute("CREATE TABLE big (n INT, body TEXT DEFAULT repeat('x', 100000))")
    with db.cursor().copy("COPY big (n) FROM STDIN") as copy:
        copy.write("1\n" * 300)
    db.execute("INSERT INTO big (n) SELECT 2 FROM generate_series(1, 300)")
    returned = rows(
        db,
        "MERGE INTO big USING generate_series(3, 302) AS s(i) ON n = i"
        " WHEN NOT MATCHED THEN INSERT (n) VALUES (i) RETURNING s.i - n, length(body)",
    )
    assert returned == [(0, 100_000)] * 300
    assert rows(db, "SELECT count(*), min(length(body)) FROM big") == [(900, 100_000)]


def test_a_delete_by_key_never_applies_to_the_next_key(server, db):
    db.execute("CREATE TABLE swapped (a INT PRIMARY KEY, b INT NOT NULL)")
    # No row has one of these keys in column a, and each has one in column b.
    db.execute("INSERT INTO swapped SELECT i, -i FROM generate_series(1, 100) AS s(i)")
    keys = arrow_stream(pa.table({"a": pa.array(range(-200_000, 0), pa.int32())}))
    replace = "ALTER TABLE swapped DROP CONSTRAINT swapped_pkey, ADD PRIMARY KEY ({})"

    def delete(connection):
        path = "/catalog/datasets/by-name/swapped/tombstone"
        connection.request("POST", path, keys, {"Content-Type": ARROW})

    def overtaken():
        """Replaces the key while the server encodes the keys of a delete."""
        with closing(HTTPConnection(server.url.removeprefix("http://"))) as connection:
            delete(connection)
            db.execute(replace.format("b"))
            response = connection.getresponse().read().decode()
        assert rows(db, "SELECT count(*) FROM swapped") == [(100,)]
        db.execute(replace.format("a"))
        return "schema version" in response

    # The delete can also come first, or find the new key and fail on its columns.
    assert any(overtaken() for _ in range(20))
    server.cli("tombstone", "swapped", "--key", "7")
    assert rows(db, "SELECT count(*) FROM swapped") == [(99,)]
