"""The life of an embedded node."""

import os
import select
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

import alluvium
import pyarrow as pa
import pytest
from conftest import command, server_pid, until

HOLD = """import alluvium, signal, sys, time
signal.signal(signal.SIGINT, signal.default_int_handler)
lake = alluvium.connect(sys.argv[1])
print(lake.url, flush=True)
try:
    lake.sql(sys.argv[2])
except KeyboardInterrupt:
    print(lake.sql("SELECT 'usable'").scalar(), flush=True)
time.sleep(300)
"""


def test_the_node_ends_with_its_last_client_also_after_kill(tmp_path, spawn):
    programs = [spawn(sys.executable, "-c", HOLD, tmp_path, "SELECT 1") for _ in range(3)]
    (url,) = {it.stdout.readline().strip() for it in programs}
    node = os.pidfd_open(server_pid(tmp_path))
    assert (tmp_path / "run/server.json").stat().st_mode & 0o077 == 0
    for program in programs:
        with alluvium.connect(tmp_path) as lake:
            assert lake.url == url
        program.kill()
        program.wait()
    assert select.select([node], [], [], 60)[0], "the node is still running"


def test_clients_come_and_go_and_then_the_directory_is_free(tmp_path):
    def visit(n):
        with alluvium.connect(tmp_path) as lake:
            lake.write("t", {"n": [n]})

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(visit, range(9)))
    ran = command("sql", "--data-dir", tmp_path, "-o", "csv", "SELECT count(*) FROM t")
    assert ran.stdout.split()[1:] == [b"9"], ran.stderr


def test_a_stream_is_sent_again_after_the_node_crashes(tmp_path):
    batch = pa.record_batch({"n": range(1000)})

    def batches():
        yield batch
        os.kill(server_pid(tmp_path), signal.SIGKILL)
        yield from [batch] * 9

    with alluvium.connect(tmp_path) as lake:
        lake.write("t", pa.RecordBatchReader.from_batches(batch.schema, batches()))
        assert lake.sql("SELECT count(*) FROM t").scalar() == 10_000


def test_ctrl_c_cancels_a_query(tmp_path, spawn):
    slow = "SELECT sum(n % 7) FROM generate_series(1, 100000000000) s (n)"
    running = "SELECT count(*) FROM system.queries WHERE sql LIKE 'SELECT sum%'"
    with alluvium.connect(tmp_path) as lake:
        program = spawn(sys.executable, "-c", HOLD, tmp_path, slow)
        until(lambda: lake.sql(running).scalar() == 1)
        program.send_signal(signal.SIGINT)
        assert [program.stdout.readline() for _ in range(2)][1] == "usable\n"
        until(lambda: lake.sql(running).scalar() == 0)


def test_a_server_that_was_started_by_hand_is_used_and_left_running(tmp_path, serve):
    server = serve(tmp_path, "--auth")
    until((tmp_path / "admin-token").exists)
    for _ in range(2):
        with alluvium.connect(tmp_path) as lake:
            assert lake.url == server["listening"]
            assert lake.sql("SHOW dialect").to_list()[0]["value"] == "alluvium"


def test_a_failed_start_has_the_reason(tmp_path):
    with pytest.raises(alluvium.OperationalError, match="--no-such"):
        alluvium.connect(tmp_path / "lake", options={"no_such": 1})
    with pytest.raises(alluvium.OperationalError, match="neither a data directory nor empty"):
        alluvium.connect(tmp_path)
    assert os.listdir(tmp_path) == ["lake"]
    with alluvium.connect(tmp_path / "lake") as lake:
        assert lake.sql("SHOW dialect").to_list()[0]["value"] == "postgresql"
    with pytest.raises(alluvium.ProgrammingError, match="closed"):
        lake.sql("SELECT 1")


def test_a_missing_binary_is_explained(tmp_path, monkeypatch):
    monkeypatch.delenv("ALLUVIUM_BIN", raising=False)
    monkeypatch.setattr("shutil.which", lambda *_, **__: None)
    with pytest.raises(alluvium.OperationalError, match="cargo xtask demo"):
        alluvium.connect(tmp_path / "lake")
