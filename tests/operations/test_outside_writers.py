"""Other programs read a table's Delta log and Lance table, and cannot destroy rows through them."""

import datetime
import os
import subprocess
import tarfile
from pathlib import Path

import deltalake
import lance
import polars
import pyarrow
import pytest
from support import Server, wait_for

RELEASED = Path(__file__).parents[1] / "testdata/released"
NO_RETENTION = {"retention_hours": 0, "enforce_retention_duration": False, "dry_run": False}
WRITES = {
    "optimize": lambda table: table.optimize.compact(),
    "vacuum": lambda table: table.vacuum(**NO_RETENTION),
    "full vacuum": lambda table: table.vacuum(**NO_RETENTION, full=True),
    "delete": lambda table: table.delete(),
    "overwrite": lambda table: deltalake.write_deltalake(
        table, pyarrow.table({"id": [9]}), mode="overwrite"
    ),
    "properties": lambda table: table.alter.set_table_properties({"delta.appendOnly": "true"}),
}


def delta_directory(server, table):
    [(directory,)] = server.rows(f"SELECT directory FROM system.datasets WHERE name = '{table}'")
    return server.data / "buckets/local" / directory


def delta_ids(directory):
    try:
        return sorted(polars.scan_delta(str(directory)).collect()["id"])
    except deltalake.exceptions.TableNotFoundError:
        return None


def is_read_only(log):
    features = deltalake.DeltaTable(log.parent).protocol().writer_features
    return "alluviumReadOnly" in str(features)


def check_writers_are_refused(serve, mode, deleted):
    server = serve(f"--delta-lake={mode}")
    server.sql("CREATE TABLE t (id BIGINT PRIMARY KEY)")
    directory, ids = delta_directory(server, "t"), []
    for new in ([1, 2], [3, 4], [5, 6], [7, 8]):
        server.sql(f"INSERT INTO t VALUES ({new[0]}), ({new[1]})")
        server.cli("seal", "t")
        ids += new
        if new == [5, 6]:
            wait_for(lambda: delta_ids(directory), ids)
            # The log removes the inputs, and time travel still needs them.
            server.cli("compact", "t")
    if deleted:
        server.sql("DELETE FROM t WHERE id = 2")
        server.cli("seal", "t")
        ids.remove(2)
    wait_for(lambda: delta_ids(directory), ids)
    # A file that no version lists yet looks like garbage to a full vacuum.
    server.sql("ALTER SYSTEM PAUSE JOB delta", "INSERT INTO t VALUES (10)")
    server.cli("seal", "t")

    files = set(directory.glob("*.parquet"))
    for name, write in WRITES.items():
        try:
            result = write(deltalake.DeltaTable(directory))
        except deltalake.exceptions.DeltaError as error:
            assert "alluviumReadOnly" in str(error), name
        else:
            # A checkpoint lists no removed files, so a plain vacuum finds nothing to delete.
            assert (name, result) == ("vacuum", [])
        assert files <= set(directory.glob("*.parquet")), name
    assert server.rows("SELECT id FROM t ORDER BY id") == [(id,) for id in [*ids, 10]]
    assert server.cli("verify")["damage"] == []


def test_quick_delta_writers_are_refused(serve):
    check_writers_are_refused(serve, "vectors", deleted=False)


@pytest.mark.parametrize("mode", ["vectors", "compacted", "contiguous"])
def test_delta_writers_are_refused_after_a_delete(serve, mode):
    check_writers_are_refused(serve, mode, deleted=True)


class Released(Server):
    """A server on the single node that a release left."""

    def __init__(self, commit, *flags):
        super().__init__(*flags)
        with tarfile.open(RELEASED / commit / "single.tar.gz") as archive:
            archive.extractall(self.directory)
        (self.directory / "single").rename(self.data)
        self.commits = {it: it.read_bytes() for it in self.data.glob("**/_delta_log/*.json")}

    def command(self):
        words = super().command()
        words[words.index("--segment-bytes") + 1] = "64KiB"
        return [*words, "--log-bytes", "512KiB"]


@pytest.mark.parametrize("commit", ["63615a1", "356b83f5", "9db9ac46"])
@pytest.mark.parametrize("mode", ["vectors", "off"])
def test_the_logs_of_a_release_become_read_only_at_the_start(stack, commit, mode):
    server = stack.enter_context(Released(commit, f"--delta-lake={mode}"))
    logs = {it.parent for it in server.commits}
    assert logs
    assert server.cli("verify")["damage"] == []
    wait_for(lambda: [log for log in logs if not is_read_only(log)], [])
    kept = {it: content for it, content in server.commits.items() if it.exists()}
    assert kept and all(it.read_bytes() == content for it, content in kept.items())
    assert server.cli("verify")["damage"] == []


@pytest.mark.parametrize("commit", ["63615a1", "356b83f5", "9db9ac46"])
def test_the_logs_of_a_release_become_read_only_without_a_server(tmp_path, commit):
    def run(*words):
        command = [os.environ["ALLUVIUM_BIN"], *words, "--data-dir", tmp_path / "single"]
        subprocess.run(command, check=True, env=os.environ | {"ALLUVIUM_SEGMENT_BYTES": "64KiB"})

    with tarfile.open(RELEASED / commit / "single.tar.gz") as archive:
        archive.extractall(tmp_path)
    logs = list(tmp_path.glob("**/_delta_log"))
    run("verify")
    assert logs and not any(map(is_read_only, logs))
    run("sql", "SELECT 1")
    assert [log for log in logs if not is_read_only(log)] == []
    run("verify")


def lance_table(server, table):
    query = f"SELECT lance_location FROM system.datasets WHERE name = '{table}'"
    return lance.dataset(server.rows(query)[0][0])


def test_lance_writers_cost_no_row(serve):
    server = serve()
    server.sql("CREATE TABLE t (id BIGINT PRIMARY KEY) WITH (lance = 'on')")
    server.sql("INSERT INTO t VALUES (1), (2)")
    server.cli("seal", "t")

    def ids():
        try:
            return lance_table(server, "t").to_table()["id"].to_pylist()
        except (OSError, ValueError):
            return None

    wait_for(ids, [1, 2])
    table = lance_table(server, "t")
    with pytest.raises(OSError, match="cannot be written"):
        lance.write_dataset(pyarrow.table({"id": [3]}), table.uri, mode="append")
    # pylance checks the writer flags only for appends and overwrites.
    table.delete("true")
    table.cleanup_old_versions(datetime.timedelta(0), delete_unverified=True)
    assert server.rows("SELECT id FROM t ORDER BY id") == [(1,), (2,)]
    wait_for(ids, [1, 2])


def test_a_single_node_raises_its_format_for_lance_manifest_format_2(stack):
    server = stack.enter_context(Released("356b83f5"))
    built = "SELECT count(*) FROM system.indexes WHERE name = 'words' AND segments > 0"
    wait_for(lambda: server.rows(built), [(1,)])
    assert lance_table(server, "docs").metadata["alluvium.manifest_format"] == "2"
    assert server.cli("status")["cluster_format"] >= 14
