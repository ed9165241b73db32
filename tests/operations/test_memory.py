"""A node stays within `--memory` under costly queries, and under concurrent large writes.

It is killed as soon as it exceeds its budget. ALLUVIUM_SOAK_SECONDS sets the length of the queries.
"""

import base64
import hashlib
import json
import os
import random
import re
import signal
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count, cycle

import psycopg
import pyarrow as pa
import pyarrow.parquet
import pytest
from support import free_port, wait_for
from test_queries import COSTLY

WIDE = "(SELECT value, lpad(value::text, 300) AS s FROM range(50000000))"
HUNGRY = [
    f"SELECT * FROM {WIDE} a ORDER BY s DESC",
    f"SELECT count(DISTINCT s) FROM {WIDE} a",
    f"SELECT count(*) FROM {WIDE} a JOIN {WIDE} b USING (s)",
    f"SELECT array_agg(s) FROM {WIDE} a",
    "SELECT length(repeat('x', 250000000))",
    "SELECT * FROM sorted",
]


def test_ordinary_requests_succeed_within_the_budget(serve):
    node = serve("--memory", "1GiB")
    node.sql("CREATE TABLE t (id bigint PRIMARY KEY, n bigint, s text)")
    node.sql(
        f"CREATE VIEW sorted AS SELECT DISTINCT s, count(*) FROM {WIDE} a GROUP BY s"
    )
    end = time.monotonic() + int(os.environ.get("ALLUVIUM_SOAK_SECONDS", "40"))

    def costly(queries):
        with node.connect(options="-c statement_timeout=3s") as client:
            for query in cycle(queries):
                if end < time.monotonic() or client.closed:
                    return
                with suppress(psycopg.Error):
                    client.execute(query)

    def ordinary(sign):
        with node.connect() as client:
            for done in count(1):
                key = [sign * done]
                client.execute("INSERT INTO t VALUES (%s, 0, repeat('x', 1000))", key)
                client.execute("UPDATE t SET n = n + 1 WHERE id = %s", key)
                assert client.execute(
                    "SELECT n FROM t WHERE id = %s", key
                ).fetchall() == [(1,)]
                if done % 20 == 0:
                    grouped = (
                        f"SELECT n, count(*) FROM t WHERE 0 < id * {sign} GROUP BY n"
                    )
                    assert client.execute(grouped).fetchall() == [(1, done)]
                if end < time.monotonic():
                    return 3 * done + done // 20

    with ThreadPoolExecutor(6) as pool:
        clients = [
            pool.submit(costly, it) for it in (COSTLY.values(), HUNGRY, HUNGRY[::-1])
        ]
        clients += [pool.submit(ordinary, sign) for sign in (1, -1)]
        while not all(it.done() for it in clients):
            peak = int(re.search(r"VmHWM:\s*(\d+)", node.proc("status"))[1]) // 1024
            if peak >= 1024:
                node.kill()
            assert peak < 1024
            time.sleep(0.1)
        print(
            f"{sum(it.result() or 0 for it in clients)} ordinary requests, peak {peak} MiB"
        )
    assert node.alarms() == set()


WRITERS = 12
ROWS = 16_000


@pytest.fixture(scope="module")
def bodies():
    """32 MB of text that hardly compresses."""
    source = random.Random(1)
    return [base64.b64encode(source.randbytes(1500)).decode() for _ in range(ROWS)]


def checksum(bodies):
    return sum(hashlib.md5(it.encode()).hexdigest().startswith("0") for it in bodies)


def small_node(serve, bucket, key=""):
    node = serve("--memory", "512MiB")
    (node.directory / "lake").mkdir()
    node.cli("bucket", "add", "lake", f"file://{node.directory}/lake")
    node.sql(f"CREATE TABLE t (id bigint {key}, body text) WITH (bucket = '{bucket}')")
    node.sql("CREATE TABLE small (n bigint)")
    return node


def ids_of(writer):
    return range(writer * ROWS, (writer + 1) * ROWS)


def rows_of(writer, bodies):
    return pa.table({"id": ids_of(writer), "body": bodies})


def append(node, writer, bodies, command="append"):
    file = node.directory / f"{writer}.parquet"
    pyarrow.parquet.write_table(rows_of(writer, bodies), file, row_group_size=1000)
    node.cli(command, "t", file)
    file.unlink()


def upsert(node, writer, bodies):
    append(node, writer, bodies, "upsert")


def send(copy, writer, bodies):
    for row in zip(ids_of(writer), bodies, strict=False):
        copy.write_row(row)


def copy_rows(node, writer, bodies):
    with node.connect() as client, client.cursor().copy("COPY t FROM STDIN") as copy:
        send(copy, writer, bodies)


def copy_in_transaction(node, writer, bodies):
    with (
        node.connect() as client,
        client.transaction(),
        client.cursor().copy("COPY t FROM STDIN") as copy,
    ):
        send(copy, writer, bodies)


def run_within_budget(node, write):
    """Runs the writers, and small writes beside them. Only anonymous memory counts."""
    peak = 0
    with ThreadPoolExecutor(WRITERS + 1) as pool, node.connect() as client:
        writers = [pool.submit(write, writer) for writer in range(WRITERS)]

        def insert():
            for done in count():
                if all(it.done() for it in writers):
                    return done
                client.execute("INSERT INTO small VALUES (1)")
                time.sleep(0.05)

        inserts = pool.submit(insert)
        while not inserts.done():
            peak = max(
                peak,
                int(re.search(r"RssAnon:\s*(\d+)", node.proc("status"))[1]) // 1024,
            )
            if peak > 512:
                node.kill()
            assert peak <= 512
            time.sleep(0.02)
        for it in writers:
            it.result()
        small = inserts.result()
    print(f"peak {peak} MiB, {small} small writes")
    # Had they queued with the large writes, there would be one for each round of those.
    assert small > WRITERS


def check_rows(node, writers, bodies):
    found = node.rows(
        "SELECT count(*) AS n, count(DISTINCT id) AS ids,"
        " count(*) FILTER (WHERE md5(body) LIKE '0%') AS sum FROM t"
    )
    assert found == [(writers * ROWS, writers * ROWS, writers * checksum(bodies))]
    wait_for(lambda: not list((node.data / "spill").glob("write-*")))


@pytest.mark.parametrize("bucket", ["local", "lake"])
@pytest.mark.parametrize("write", [append, upsert, copy_rows, copy_in_transaction])
def test_concurrent_large_writes_stay_within_the_budget(serve, bodies, write, bucket):
    node = small_node(serve, bucket, "PRIMARY KEY" if write is upsert else "")
    run_within_budget(node, lambda writer: write(node, writer, bodies))
    check_rows(node, WRITERS, bodies)


@pytest.mark.parametrize("bucket", ["local", "lake"])
def test_concurrent_inserts_from_a_query_stay_within_the_budget(serve, bodies, bucket):
    node = small_node(serve, bucket)
    append(node, 0, bodies)
    insert = "INSERT INTO t SELECT id + {}, body FROM t WHERE id < {}"
    run_within_budget(
        node, lambda writer: node.sql(insert.format((writer + 1) * ROWS, ROWS))
    )
    check_rows(node, WRITERS + 1, bodies)


def test_idle_clients_block_no_other_write(serve, stack, bodies):
    node = small_node(serve, "lake")
    with ExitStack() as idle:
        for writer in range(1, 5):
            client = stack.enter_context(node.connect())
            send(
                idle.enter_context(client.cursor().copy("COPY t FROM STDIN")),
                writer,
                bodies,
            )
        append(node, 0, bodies)
        assert node.rows("SELECT count(*) FROM t") == [(ROWS,)]
    check_rows(node, 5, bodies)


def test_a_stalled_bucket_stops_no_load_into_another(serve, stack, bodies):
    port = free_port()
    words = [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)]
    store = stack.enter_context(subprocess.Popen(words, stderr=subprocess.DEVNULL))
    stack.callback(store.kill)

    def create_bucket():
        request = urllib.request.Request(f"http://127.0.0.1:{port}/far", method="PUT")
        with suppress(OSError):
            return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).status

    wait_for(create_bucket, 200)
    node = small_node(serve, "lake")
    reach = "--endpoint", f"http://127.0.0.1:{port}", "--allow-http"
    node.cli("bucket", "add", "far", "s3://far", *reach)
    node.sql("CREATE TABLE far (id bigint, body text) WITH (bucket = 'far')")
    file = node.directory / "far.parquet"
    pyarrow.parquet.write_table(rows_of(0, bodies), file, row_group_size=1000)
    store.send_signal(signal.SIGSTOP)
    with ThreadPoolExecutor(3) as pool:
        stalled = [pool.submit(node.attempt, "append", "far", file) for _ in range(3)]
        wait_for(lambda: 3 <= node.attempt("log", "tail", "-n", "100").stdout.count("plan a file"))
        append(node, 0, bodies)
        has_waited = "continues through the log" in node.log.read_text()
        store.send_signal(signal.SIGCONT)
        assert [it.result().returncode for it in stalled] == [0] * 3
    assert not has_waited


def test_spilled_parts_go_through_the_log_if_the_bucket_fails(serve, bodies):
    node = small_node(serve, "lake")
    append(node, 0, bodies)
    lake, away = node.directory / "lake", node.directory / "away"
    lake.rename(away)
    lake.touch()
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda writer: append(node, writer, bodies), range(1, 5)))
    lake.unlink()
    away.rename(lake)
    check_rows(node, 5, bodies)


@pytest.mark.parametrize("bucket", ["local", "lake"])
def test_a_retry_that_spills_repeats_a_write_that_did_not(serve, bodies, bucket):
    node = small_node(serve, bucket)
    ids = [it if it % 7 else None for it in range(7001)]
    rows = pa.table({"id": ids, "body": bodies[:7001]})
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, rows.schema) as writer:
        writer.write_table(rows.slice(0, 11))
        writer.write_table(rows.slice(11))

    def post(path, body=None, headers=()):
        request = urllib.request.Request(
            node.url + path, body, dict(headers), method="POST"
        )
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            request
        ) as reply:
            return json.load(reply)

    headers = {
        "Content-Type": "application/vnd.apache.arrow.stream",
        "Alluvium-Session": f"{post('/sessions')['session']}/1",
    }
    results = []
    for budget in ("0", "512MiB"):
        node.kill()
        node.flags = ["--memory", budget]
        node.start()
        path = "/catalog/datasets/by-name/t/rows"
        results.append(post(path, stream.getvalue().to_pybytes(), headers))
    assert results[0] == results[1]
    assert node.rows("SELECT count(*) FROM t") == [(7001,)]
