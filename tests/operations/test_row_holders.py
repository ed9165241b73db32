"""Erasure and `verify` reach every place that holds values of rows."""

import json
import re
import shutil
import socket
import struct
import subprocess
from http.server import BaseHTTPRequestHandler
from types import SimpleNamespace

import psycopg
import pytest
from support import wait_for

# isort: split
from servers import Postgres

SECRET = "kestrel-4471"
PEOPLE = "CREATE TABLE people (id INT PRIMARY KEY, note TEXT)"
FILL = f"INSERT INTO people SELECT value, CASE value WHEN 7 THEN '{SECRET}' END FROM range(3000)"
LARGE = "SELECT id, note, repeat('x', 5000) FROM {} ORDER BY id"


def files_with_secret(directory):
    def has_it(path):
        try:
            return SECRET.encode() in path.read_bytes()
        except (FileNotFoundError, IsADirectoryError):
            return False

    return [str(it.relative_to(directory)) for it in directory.rglob("*") if has_it(it)]


def erase(node):
    """Returns the receipt, and its file."""
    receipt, path = node.cli("erase", "people", "--key", "7"), node.directory / "receipt.json"
    path.write_text(json.dumps(receipt))
    return receipt, path


def test_an_erasure_revokes_the_held_cursors_of_its_tables_on_every_member(cluster):
    first, other, _ = cluster("--heartbeat=400ms")
    first.sql(PEOPLE, FILL, "CREATE TABLE ids (id INT)", "INSERT INTO ids VALUES (1), (2)")
    first.sql("CREATE VIEW notes AS SELECT id, note FROM people")
    with other.connect() as client:
        client.execute(f"DECLARE large CURSOR WITH HOLD FOR {LARGE.format('notes')}")
        client.execute("DECLARE small CURSOR WITH HOLD FOR SELECT note FROM people WHERE id = 7")
        client.execute("DECLARE apart CURSOR WITH HOLD FOR SELECT id FROM ids ORDER BY id")
        client.execute("DECLARE begun CURSOR WITH HOLD FOR SELECT * FROM people ORDER BY id")
        client.execute("MOVE 2 IN begun")
        assert files_with_secret(other.data / "spill")
        erase(first)
        assert files_with_secret(other.data) == []
        for name in ("large", "small", "begun"):
            with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match="erasure"):
                client.execute(f"FETCH 10 FROM {name}")
            client.execute(f"CLOSE {name}")
        assert client.execute("FETCH ALL FROM apart").fetchall() == [(1,), (2,)]
        client.execute("DECLARE later CURSOR WITH HOLD FOR SELECT count(*) FROM people")
        assert client.execute("FETCH ALL FROM later").fetchall() == [(2999,)]


def test_an_erasure_revokes_a_suspended_portal(serve):
    node = serve()
    node.sql(PEOPLE, FILL)

    def message(kind, body=b""):
        return kind + struct.pack("!i", len(body) + 4) + body

    def exchange(request, last):
        client.sendall(request)
        received = b""
        while last not in received:
            part = client.recv(65536)
            assert part, received
            received += part
        return received

    def execute(rows):
        return message(b"E", b"p\0" + struct.pack("!i", rows))

    host, port = node.postgres.split(":")
    with socket.create_connection((host, int(port)), timeout=60) as client:
        ready = message(b"Z", b"I")
        exchange(message(b"", b"\0\3\0\0user\0tester\0database\0alluvium\0\0"), ready)
        parse = message(b"P", b"\0SELECT note FROM people WHERE id IN (6, 7) ORDER BY id\0\0\0")
        bind = message(b"B", b"p\0\0" + bytes(6))
        # The timeout ends its read lease, but the batch that it has begun to send stays.
        exchange(message(b"Q", b"SET statement_timeout = 3000\0"), ready)
        exchange(parse + bind + execute(1) + message(b"H"), message(b"s"))
        erase(node)
        rest = exchange(execute(0) + message(b"S"), ready)
        assert SECRET.encode() not in rest
        assert b"C55000" in rest


def test_a_start_deletes_the_spill_files_of_a_killed_query(serve):
    node = serve()
    node.kill()
    left = node.data / "spill" / "datafusion-left"
    left.mkdir()
    (left / "sorted").write_text(SECRET)
    node.start()
    assert files_with_secret(node.data) == []


def test_an_erasure_removes_the_reason_for_which_a_connector_paused(serve, stack):
    source, node = stack.enter_context(Postgres()), serve()
    source.execute("CREATE TABLE people (id INT PRIMARY KEY, age TEXT)")
    source.execute("INSERT INTO people VALUES (7, '41')")
    flags = "--table", "people", "--follow", "--column", "age:int32"
    node.cli("import", "people", *source.flags(), *flags)
    source.execute(f"UPDATE people SET age = '{SECRET}'")
    wait_for(lambda: SECRET in str(node.rows("SELECT * FROM system.connectors")))
    receipt, path = erase(node)
    assert receipt["unreached"] == [f"source {source.url} table people"]
    assert files_with_secret(node.directory) == []
    shown = [node.rows(f"SELECT * FROM system.{it}") for it in ("connectors", "jobs", "log")]
    assert SECRET not in str(shown) + node.attempt("status").stdout
    assert node.rows("SELECT state FROM system.connectors") == [("paused",)]
    assert node.cli("erase", "verify", path)["problems"] == []


@pytest.fixture
def versioned(mock, s3_server):
    """A versioned bucket with pages of two versions. It denies the requests that match `denied`."""
    store = SimpleNamespace(denied="^$")

    class Proxy(BaseHTTPRequestHandler):
        def log_message(self, *_):
            pass

        def respond(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if re.search(store.denied, f"{self.command} {self.path}"):
                code, headers, body = 403, [("Content-Length", "0")], b""
            elif "?versions=" in self.path:
                code, headers, body = s3_server.request("GET", self.path + "&max-keys=2")
            else:
                code, headers, body = s3_server.forward(self.command, self.path, body, self.headers)
            self.send_response_only(code)
            for header in headers:
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)

    def old_files():
        """Returns the keys of the data files that have a noncurrent version."""
        versions = re.findall("<Version>(.*?)</Version>", store.get("versions"), re.DOTALL)
        old = (re.search("<Key>(.*?)</Key>", it)[1] for it in versions if "Latest>false" in it)
        return {it for it in old if re.search(r"/data/.*/\w+-\w+\.parquet$", it)}

    for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
        setattr(Proxy, f"do_{method}", Proxy.respond)
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    assert s3_server.request("PUT", "/lake?versioning", enabled)[0] == 200
    store.url, store.old_files, store.request = mock(Proxy), old_files, s3_server.request
    store.get = lambda query: store.request("GET", f"/lake?{query}")[2].decode()
    return store


def fill_bucket(node, store):
    node.cli("bucket", "add", "far", "s3://lake/a", "--endpoint", store.url, "--allow-http")
    node.sql(f"{PEOPLE} WITH (bucket = 'far')", FILL)
    node.cli("seal", "people")


def test_an_erasure_deletes_old_versions_and_uploads_of_its_tables_only(serve, versioned):
    node = serve()
    fill_bucket(node, versioned)
    (file,) = re.findall(r"<Key>([^<]*/0-\w+\.parquet)<", versioned.get("list-type=2"))
    assert versioned.request("POST", f"/lake/{file}?uploads")[0] == 200
    assert "<Upload>" in versioned.get("uploads")
    node.sql("CREATE TABLE other (id INT) WITH (bucket = 'far')", "INSERT INTO other VALUES (1)")
    node.cli("seal", "other")
    node.sql("DROP TABLE other PURGE")
    wait_for(lambda: len(versioned.old_files()), 1)
    unrelated = versioned.old_files()
    receipt, path = erase(node)
    assert versioned.old_files() == unrelated
    assert "<Upload>" not in versioned.get("uploads")
    assert receipt["unreached"] == ["bucket far: old object versions of purged tables"]
    assert node.cli("erase", "verify", path)["problems"] == []
    assert node.rows("SELECT count(*) FROM people") == [(2999,)]


def test_a_receipt_names_the_old_versions_that_the_store_keeps(serve, versioned):
    node = serve()
    fill_bucket(node, versioned)
    versioned.denied = r"^GET .*\?version"
    receipt, path = erase(node)
    assert receipt["unreached"] == ["bucket far: old object versions could not be listed"]
    assert node.cli("erase", "verify", path)["unreached"] == receipt["unreached"]

    versioned.denied = "^DELETE .*versionId="
    assert "have erased rows" in node.failure("erase", "verify", path)
    assert erase(node)[0]["unreached"] == ["bucket far: old object versions could not be deleted"]

    versioned.denied = "^$"
    assert erase(node)[0]["unreached"] == []
    assert versioned.old_files() == set()
    assert node.cli("erase", "verify", path)["problems"] == []


def lose_the_file_of_a_dropped_table(node):
    node.sql(PEOPLE, FILL)
    node.cli("seal", "people")
    (file,) = (node.data / "buckets").rglob("0-*.parquet")
    node.sql("DROP TABLE people")
    assert node.cli("verify")["files"] == 1
    file.unlink()


def test_quick_verify_reads_a_dropped_table_until_it_is_purged(serve):
    node = serve()
    lose_the_file_of_a_dropped_table(node)
    assert "people (dropped, not purged)" in node.failure("verify")
    assert ("corruption", "table people") in node.alarms()
    node.sql("PURGE TABLE people")
    assert node.cli("verify")["damage"] == []
    assert node.alarms() == set()


def test_the_scrub_and_an_offline_verify_read_a_dropped_table(serve):
    node = serve("--scrub-every=1s")
    lose_the_file_of_a_dropped_table(node)
    wait_for(lambda: ("corruption", "table people") in node.alarms())
    node.kill()
    words = [node.binary, "verify", "--data-dir", node.data]
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **node.options)
    assert ended.returncode != 0
    assert "people (dropped, not purged)" in ended.stdout + ended.stderr


def test_one_failure_to_delete_a_delta_log_delays_no_erasure_of_a_clone(serve):
    node = serve()
    node.sql("CREATE TABLE gone (id INT)", "INSERT INTO gone VALUES (1)")
    node.cli("seal", "gone")
    wait_for(lambda: any(node.data.rglob("_delta_log/*.json")))
    [log] = node.data.rglob("_delta_log")
    obstacle = log / "_last_checkpoint"
    obstacle.unlink(missing_ok=True)
    (obstacle / "directory").mkdir(parents=True)
    node.sql("DROP TABLE gone")
    wait_for(lambda: "could not delete the Delta Lake export" in node.log.read_text())
    shutil.rmtree(obstacle)
    node.sql("CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1), (2)")
    node.cli("seal", "t")
    node.sql("CREATE TABLE copy CLONE t")
    erasure = str(node.cli("erase", "t", "--key", "1", "--no-wait")["id"])
    wait_for(lambda: node.cli("erase", "status", erasure)["state"], "complete")
    assert node.rows("SELECT id FROM copy") == [(2,)]
    assert list(log.glob("*.json")) == []
