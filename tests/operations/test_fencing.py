"""Lock holders and data directories that have outlived their authority."""

import shutil
import signal
import time

import psycopg
import pytest
from support import Server, wait_for


@pytest.fixture
def original(serve, tmp_path):
    node = serve("--disk-cache=0", "--answer-cache=0", "--delta-lake=off")
    (tmp_path / "lake").mkdir()
    node.cli("bucket", "add", "lake", (tmp_path / "lake").as_uri())
    node.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 1 AS id")
    node.cli("seal", "t")
    return node


def copy_of(node):
    copy = Server("--disk-cache=0", "--delta-lake=off")
    shutil.copytree(node.data, copy.data, ignore=shutil.ignore_patterns("run"))
    return copy


def running_copy_of(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        return copy_of(node)
    finally:
        node.process.send_signal(signal.SIGCONT)


def start_fenced(stack, copy):
    copy.is_ready = lambda: copy.attempt("sql", "SELECT 1").returncode == 0
    return stack.enter_context(copy)


def objects(tmp_path):
    return {path: path.read_bytes() for path in (tmp_path / "lake").rglob("*") if path.is_file()}


def assert_changes_nothing(copy, tmp_path):
    before = objects(tmp_path)
    copy.sql("INSERT INTO t VALUES (9)")
    assert "another copy of this data directory" in copy.failure("seal", "t")
    assert copy.rows("SELECT id FROM t ORDER BY id") == [(1,), (9,)]
    copy.attempt("sql", "DROP TABLE t PURGE")
    wait_for(lambda: ("job_failing", "garbage collection") in copy.alarms())
    assert objects(tmp_path) == before


def test_quick_a_copy_changes_no_object_once_the_original_has_started(original, stack, tmp_path):
    original.kill()
    copy = copy_of(original)
    original.start()
    original.kill()
    assert_changes_nothing(start_fenced(stack, copy), tmp_path)
    original.start()
    assert original.rows("SELECT id FROM t") == [(1,)]


def test_a_copy_of_a_running_node_is_fenced_at_once(original, stack, tmp_path):
    copy = start_fenced(stack, running_copy_of(original))
    original.kill()
    assert_changes_nothing(copy, tmp_path)


def test_a_copy_that_missed_a_file_is_fenced_until_the_epoch_is_deleted(original, stack, tmp_path):
    copy, epoch = running_copy_of(original), tmp_path / "lake/_alluvium/epoch-1"
    copied = epoch.read_text()
    original.sql("CREATE TABLE later WITH (bucket = 'lake') AS SELECT 1 AS id")
    original.cli("seal", "later")
    wait_for(lambda: epoch.read_text() != copied)
    original.kill()
    start_fenced(stack, copy)
    wait_for(copy.alarms, {("bucket_unreachable", "bucket lake")})
    epoch.unlink()
    copy.sql("INSERT INTO t VALUES (2)")
    copy.cli("seal", "t")
    wait_for(copy.alarms, set())


def test_a_directory_that_was_moved_takes_over(original, stack, tmp_path):
    original.kill()
    stack.enter_context(copy_of(original)).kill()
    original.is_ready = lambda: original.attempt("sql", "SELECT 1").returncode == 0
    original.start()
    assert_changes_nothing(original, tmp_path)


def test_a_copy_that_started_without_the_bucket_is_fenced_later(original, stack, tmp_path):
    original.kill()
    copy = copy_of(original)
    original.start()
    original.kill()
    (tmp_path / "lake").rename(tmp_path / "away")
    start_fenced(stack, copy)
    (tmp_path / "away").rename(tmp_path / "lake")
    assert_changes_nothing(copy, tmp_path)


def test_the_copy_of_a_member_does_not_start(serve, tmp_path):
    member = serve(peer=True)
    (tmp_path / "lake").mkdir()
    member.cli("bucket", "add", "lake", (tmp_path / "lake").as_uri())
    member.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 1 AS id")
    member.cli("seal", "t")
    member.process.terminate()
    member.process.wait()
    shutil.copytree(member.data, tmp_path / "copy")
    member.start()
    member.kill()
    shutil.rmtree(member.data)
    shutil.copytree(tmp_path / "copy", member.data)
    assert "another copy of this data directory" in member.refusal()


def test_the_schedule_of_a_copy_leaves_the_backups_alone(serve, stack, tmp_path):
    place = tmp_path / "backups"
    flags = ["--backup-to", str(place), "--backup-every=1s", "--backup-keep=2"]
    original = serve(*flags)
    original.sql("CREATE TABLE t (id int)")
    original.kill()
    copy = copy_of(original)
    copy.flags += flags
    original.start()
    runs = "SELECT runs > 2 FROM system.jobs WHERE name = 'backup'"
    wait_for(lambda: original.rows(runs), [(True,)])
    original.kill()
    before = set(place.rglob("*.json"))
    start_fenced(stack, copy)
    wait_for(lambda: "another copy" in str(copy.cli("status")["alarms"]))
    assert set(place.rglob("*.json")) == before != set()


def test_a_copy_adds_no_backup_after_one_of_the_original(serve, stack, tmp_path):
    original, place = serve(), str(tmp_path / "backups")
    original.sql("CREATE TABLE t (id int)")
    original.cli("backup", "create", place)
    copy = start_fenced(stack, running_copy_of(original))
    original.cli("backup", "create", place)
    copy.sql(*["INSERT INTO t VALUES (1)"] * 10)
    assert "another copy" in copy.failure("backup", "create", place)
    copy.cli("backup", "create", place + "-of-the-copy")


def test_a_node_leaves_a_location_that_another_cluster_has_claimed(original, serve, tmp_path):
    lake, other = tmp_path / "lake", serve("--delta-lake=off")
    lake.rename(tmp_path / "lost")
    lake.mkdir()
    other.cli("bucket", "add", "lake", lake.as_uri())
    other.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 7 AS id")
    other.cli("seal", "t")
    (lake / "_alluvium/epoch-1").unlink()
    original.sql("INSERT INTO t VALUES (2)")
    # The last check of the epoch holds for a second.
    time.sleep(1)
    assert "another bucket or cluster" in original.failure("seal", "t")


def test_a_corrupt_epoch_file_locks_no_node_out(original):
    original.kill()
    (original.data / "bucket-epochs").write_text("1 00000000\n{}")
    for _ in range(2):
        original.start()
        original.sql("INSERT INTO t VALUES (2)")
        original.cli("seal", "t")
        original.kill()


def test_quick_a_lock_holder_writes_and_its_lock_ends_with_a_single_node(serve):
    node = serve()
    holder = node.connect()
    holder.execute("SELECT pg_advisory_lock(1)")
    holder.execute("CREATE TABLE t (id int PRIMARY KEY)")
    holder.execute("INSERT INTO t VALUES (1), (2)")
    holder.execute("DELETE FROM t WHERE id = 1")
    node.cli("seal", "t")
    node.kill()
    node.start()
    assert node.rows("SELECT id FROM t") == [(2,)]
    assert node.rows("SELECT kind FROM system.log WHERE dataset = 't' AND rows = 2") != []
    with node.connect() as other:
        assert other.execute("SELECT pg_try_advisory_lock(1)").fetchone() == (True,)


def test_a_statement_does_not_commit_after_its_lock_was_taken(cluster):
    first, _, paused = cluster("--heartbeat=400ms")
    first.sql("CREATE TABLE t (loader text)")
    former, holder = paused.connect(), first.connect()
    former.execute("SELECT pg_advisory_lock(1)")
    with pytest.raises(psycopg.Error) as failed, former.cursor().copy("COPY t FROM STDIN") as rows:
        rows.write_row(["former"])
        paused.process.send_signal(signal.SIGSTOP)
        try:
            holder.execute("SET lock_timeout = '50s'")
            holder.execute("SELECT pg_advisory_lock(1)")
            holder.execute("INSERT INTO t VALUES ('holder')")
        finally:
            paused.process.send_signal(signal.SIGCONT)
        # Until the node has reconnected to the leader, the outcome of a commit can be unknown.
        paused.sql("CREATE TABLE reconnected (n int)")
    assert failed.value.sqlstate == "08006"
    assert first.rows("SELECT loader FROM t") == [("holder",)]
