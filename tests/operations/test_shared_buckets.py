"""Files by reference, the disk cache and query nodes, against an S3 server."""

import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import psycopg
import pytest
from support import wait_for

FLAGS = "--answer-cache=0", "--heartbeat=400ms", "--delta-lake=off"
ROWS = 40_000
LOAD = f"INSERT INTO t SELECT value, 'secret-' || value || repeat('.', 1000) FROM range({ROWS})"
TOTAL = "SELECT count(*), sum(id), min(length(s)) FROM t"
LOADED = [(ROWS, sum(range(ROWS)), 1008)]


@pytest.fixture
def store(mock, s3_server):
    """Records the requests for data files. `on_put` may block one, or return a status for it."""
    store = SimpleNamespace(requests=[], writers=set(), on_put=lambda: None)

    class Proxy(BaseHTTPRequestHandler):
        def respond(self):
            body, code = self.rfile.read(int(self.headers.get("Content-Length", 0))), None
            if self.path.endswith(".parquet"):
                store.requests.append(self.command)
                if self.command == "PUT":
                    store.writers.add(self.headers["User-Agent"])
                    code = store.on_put()
            request = self.command, self.path, body, self.headers
            code, headers, body = (code, [], b"") if code else s3_server.forward(*request)
            self.send_response_only(code)
            for header in headers:
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(body)

    for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
        setattr(Proxy, f"do_{method}", Proxy.respond)
    store.url, store.handler = mock(Proxy), Proxy
    store.files = lambda: s3_server.request("GET", "/lake?list-type=2")[2].count(b".parquet<")
    return store


def create(node, store):
    node.cli("bucket", "add", "lake", "s3://lake", "--endpoint", store.url, "--allow-http")
    columns = [{"name": "id", "type": "int64"}, {"name": "s", "type": "utf8"}]
    options = {"seal_bytes": 8_000_000, "compression": "none"}
    table = {"name": "t", "columns": columns, "key_columns": ["id"], "options": options}
    assert node.http("/catalog/datasets", body=table | {"bucket": "lake"})[0] == 201
    node.sql("ALTER TABLE t SET (auto_compact = false)")


def holds(node, directory, text):
    def read(path):
        try:
            return path.read_bytes()
        except (FileNotFoundError, IsADirectoryError):
            return b""

    return any(text in read(it) for it in (node.data / directory).rglob("*"))


def test_rows_bypass_the_log_and_reach_the_feed_backups_and_erasure(cluster, store):
    nodes = first, node, _ = cluster(*FLAGS, "--distributed=on")
    create(first, store)
    node.cli("backup", "create", "b")
    point = node.sql(LOAD)["index"]
    node.sql("INSERT INTO t VALUES (-1, 'a small write')", "DELETE FROM t WHERE id = -1")
    for it in nodes:
        assert it.rows(TOTAL) == LOADED
        assert holds(it, "wal", b"a small write") and not holds(it, "wal", b"secret-12345.")
    assert node.rows("SELECT count(s) FROM changes('t', 0) WHERE id >= 0") == [(ROWS,)]
    node.cli("backup", "create", "b")
    assert (
        node.cli("backup", "restore", "b", "--table=t", "--as=u", f"--to={point}")["rows"] == ROWS
    )
    node.sql("DROP TABLE u PURGE")
    assert any(holds(it, "cache", b"secret-12345.") for it in nodes)
    first.cli("erase", "t", "--key=12345")
    for it in nodes:
        assert it.rows(TOTAL) == [(ROWS - 1, LOADED[0][1] - 12345, 1008)]
        assert not holds(it, ".", b"secret-12345.")
        assert it.cli("verify")["damage"] == []


def test_a_point_whose_file_lived_only_between_two_backups_is_refused(serve, store):
    node = serve(*FLAGS)
    create(node, store)
    node.cli("backup", "create", "b")
    point = node.sql(LOAD)["index"]
    node.sql("TRUNCATE t", "INSERT INTO t VALUES (1, '')")
    node.cli("expire", "t")
    wait_for(store.files, 0)
    later = node.sql("INSERT INTO t VALUES (2, '')")["index"]
    node.sql("INSERT INTO t VALUES (3, '')")
    node.cli("backup", "create", "b")
    restore = "backup", "restore", "b", "--table=t", "--as=u"
    assert "written by reference" in node.failure(*restore, f"--to={point}")
    assert (
        node.cli("backup", "restore", "b", "--table=t", "--as=v", f"--to={point - 1}")["rows"] == 0
    )
    assert node.cli(*restore, f"--to={later}")["rows"] == 2


def test_without_writes_by_reference_that_point_is_restored(serve, store):
    node = serve(*FLAGS, "--writes-by-reference=off")
    create(node, store)
    node.cli("backup", "create", "b")
    point = node.sql(LOAD)["index"]
    # A seal that ends after the expiry would leave its file.
    node.cli("seal", "t")
    node.sql("TRUNCATE t")
    node.cli("expire", "t")
    wait_for(store.files, 0)
    node.cli("backup", "create", "b")
    restored = node.cli("backup", "restore", "b", "--table=t", "--as=u", f"--to={point}")
    assert restored["rows"] == ROWS


def test_a_write_continues_through_the_log_when_the_store_fails(cluster, store):
    first, node, _ = cluster(*FLAGS)
    create(first, store)
    store.on_put = lambda: store.requests.count("PUT") > 2 and 403
    node.cli("sql", LOAD, "--statement-timeout=110s")
    assert holds(first, "wal", b"secret-39990.") and first.rows(TOTAL) == LOADED
    store.on_put = lambda: None
    wait_for(lambda: first.attempt("seal", "t").returncode, 0)
    assert first.rows(TOTAL) == LOADED


def test_a_write_returns_to_files_by_reference_after_one_failure(serve, store):
    node, failures = serve(*FLAGS, prefix=["taskset", "-c", "0"]), [403]
    create(node, store)
    store.on_put = lambda: failures and failures.pop()
    node.sql(LOAD.replace(str(ROWS), "100000"))
    assert holds(node, "wal", b"secret-") and not holds(node, "wal", b"secret-90000.")
    assert node.rows(TOTAL) == [(100000, sum(range(100000)), 1008)]


def test_an_erasure_fails_a_write_that_is_still_in_memory(serve, store):
    node = serve(*FLAGS)
    create(node, store)
    node.sql("CREATE TABLE u (id INT PRIMARY KEY, s TEXT) WITH (bucket = 'lake')")
    failure = pytest.raises(psycopg.Error, match="aborted by an erasure")
    with node.connect() as client, failure, client.cursor().copy("COPY u FROM STDIN") as copy:
        for key in range(55_000):
            copy.write_row((key, "." * 1000))
        while client.pgconn.flush():
            pass
        node.cli("erase", "u", "--key=5", "--no-wait")
    assert node.rows("SELECT count(*) FROM u") == [(0,)]


@pytest.mark.parametrize("victim", [0, 1], ids=["leader", "writer"])
def test_a_kill_during_a_write_leaves_all_of_it_or_none(cluster, store, victim):
    nodes = first, node, third = cluster(*FLAGS)
    create(first, store)
    resume = threading.Event()
    store.on_put = lambda: store.requests.count("PUT") > 2 and not resume.wait(120)
    with ThreadPoolExecutor() as pool:
        write = pool.submit(node.attempt, "sql", LOAD)
        wait_for(lambda: store.requests.count("PUT") > 2)
        assert third.rows(TOTAL) == [(0, None, None)]
        nodes[victim].kill()
        resume.set()
        assert (write.result().returncode == 0) == (victim == 0), write.result().stderr
    nodes[victim].start()
    nodes[victim].await_voters()
    for it in nodes:
        assert it.rows(TOTAL) == (LOADED if victim == 0 else [(0, None, None)])
    third.sql("DROP TABLE t PURGE")
    wait_for(store.files, 0)


def test_the_cache_survives_a_kill_and_corruption_and_keeps_its_bound(serve, store):
    node = serve(*FLAGS)
    create(node, store)
    node.sql(LOAD)

    def requests_after_restart():
        node.kill()
        node.start()
        store.requests.clear()
        assert node.rows(TOTAL) == LOADED
        return len(store.requests)

    def cached():
        return [it for it in (node.data / "cache").rglob("*") if it.is_file()]

    assert requests_after_restart() > 0 and requests_after_restart() == 0
    for path in cached():
        path.write_bytes(path.read_bytes().replace(b"secret", b"sacred"))
    assert requests_after_restart() > 0 and not holds(node, "cache", b"sacred")
    node.flags += ["--disk-cache=10MiB"]
    assert requests_after_restart() > 0
    assert 0 < sum(it.stat().st_size for it in cached()) <= 10 << 20


def test_a_query_node_joins_without_reads_and_blocks_deletion_only_for_a_time(serve, store):
    node = serve(*FLAGS, "--learner-timeout=8s", peer=True)
    create(node, store)
    node.sql(LOAD, "CREATE TABLE small AS SELECT 1")
    store.requests.clear()
    learner = serve(*FLAGS, "--learner", peer=True, first=node)
    assert learner.rows("SELECT * FROM small") == [(1,)] and store.requests == []
    assert learner.rows(TOTAL) == LOADED
    learner.kill()
    node.sql("TRUNCATE t")
    node.cli("expire", "t")
    wait_for(store.files, 0)
    learner.start()
    assert learner.rows(TOTAL) == [(0, None, None)]


def test_followers_compact_and_the_leader_replaces_a_dead_one(serve, store):
    first = serve(*FLAGS, peer=True)
    second, third = (
        serve(*FLAGS, peer=True, first=first, prefix=["env", f"AWS_USER_AGENT=node{it}"])
        for it in (2, 3)
    )
    first.await_voters()
    create(first, store)
    first.sql(LOAD.replace(str(ROWS), "2500"))
    keys = iter(range(2500))

    def compact():
        first.sql(f"DELETE FROM t WHERE id = {next(keys)}")
        assert first.cli("compact", "t")["rows_hidden"] == 1

    wait_for(lambda: compact() or len(store.writers), 3)
    third.kill()
    for _ in range(8):
        compact()
    assert second.rows("SELECT count(*) FROM t") == [(len(list(keys)),)]


def make_certificates(directory):
    """Makes two authorities, each in a directory, and a server certificate that `ours` signs."""

    def issue(name, *words):
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        files = "-keyout", f"{name.split('/')[0]}.key", "-out", f"{name}.pem"
        subprocess.run([*command.split(), *files, *words], cwd=directory, check=True)

    for name in ("ours", "other"):
        (directory / name).mkdir()
        issue(f"{name}/ca", "-subj", f"/CN={name}")
        subprocess.run(["openssl", "rehash", directory / name], check=True)
    extensions = "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"
    issue("server", "-subj", "/CN=store", "-CA", "ours/ca.pem", "-CAkey", "ours.key", *extensions)


@pytest.mark.parametrize("variable, file", [("SSL_CERT_FILE", "ca.pem"), ("SSL_CERT_DIR", "")])
def test_the_s3_client_uses_the_trust_store(serve, store, stack, tmp_path, variable, file):
    make_certificates(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), store.handler))
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    endpoint = f"https://127.0.0.1:{server.server_port}"
    add = "bucket", "add", "lake", "s3://lake", "--endpoint", endpoint

    def trusting(authority):
        return serve(*FLAGS, prefix=["env", f"{variable}={tmp_path / authority / file}"])

    for node in serve(*FLAGS), trusting("other"):
        assert "UnknownIssuer" in node.failure(*add)
    node = trusting("ours")
    node.cli(*add)
    node.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 7 AS id")
    node.cli("seal", "t")
    assert node.rows("SELECT id FROM t WHERE id % 2 = 1") == [(7,)]
    assert {"PUT", "GET"} <= set(store.requests)


def test_a_failed_read_names_the_file_without_internal_wrappers(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "shared"
    lake.mkdir()
    node.cli("bucket", "add", "lake", lake.as_uri())
    node.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 1 AS id, 'a' AS s")
    node.cli("seal", "t")
    (file,) = lake.rglob("*.parquet")
    file.unlink()
    error = node.failure("sql", TOTAL)
    assert file.name in error
    assert not any(it in error for it in ("Parquet error", "External", "Generic")), error


def test_the_bucket_of_create_table_is_checked(serve):
    node = serve()
    for clause, error in [("'nope'", "nope"), ("1", "quotes"), ("'a', bucket = 'b'", "once")]:
        assert error in node.failure("sql", f"CREATE TABLE t (n INT) WITH (bucket = {clause})")
