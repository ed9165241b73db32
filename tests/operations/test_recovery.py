"""Restores into a bucket, what `backup list` offers, and lost data files."""

import json
import os
import shutil
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import wait_for

FLAGS = "--answer-cache=0", "--disk-cache=0"
TOTAL = "SELECT count(*), sum(id) FROM {}"


def add_bucket(node, directory, name="lake"):
    directory.mkdir()
    node.cli("bucket", "add", name, directory.as_uri())


def create(node, table="t", bucket="lake", key="PRIMARY KEY"):
    options = f"bucket = '{bucket}', auto_compact = false"
    node.sql(f"CREATE TABLE {table} (id bigint {key}, s text) WITH ({options})")


def data_files(directory):
    return set(directory.rglob("[0-9]*-*.parquet")) - set(
        directory.rglob("_delta_log/*")
    )


def add_file(node, directory, first, last, table="t"):
    """Seals the rows from `first` to `last`, and returns their file."""
    before = data_files(directory)
    node.sql(
        f"INSERT INTO {table} SELECT i, 'row-' || i FROM generate_series({first}, {last}) i"
    )
    node.cli("seal", table)
    (file,) = data_files(directory) - before
    return file


def make_unrebuildable(node, directory, table="t"):
    """Leaves the table one file, whose inputs are gone, and returns it."""
    node.cli("seal", table)
    before = data_files(directory)
    node.cli("compact", table)
    (file,) = data_files(directory) - before
    node.cli("expire", table)
    return file


def fill(node, directory, table="t"):
    """Adds the rows 1 to 20 as one file, of which there is no other copy."""
    add_file(node, directory, 1, 10, table)
    add_file(node, directory, 11, 20, table)
    return make_unrebuildable(node, directory, table)


def offline(node, *words):
    words = [node.binary, *map(str, words), "-o", "json"]
    return subprocess.run(
        words, capture_output=True, text=True, check=False, **node.options
    )


def succeed(node, *words):
    ended = offline(node, *words)
    assert ended.returncode == 0, ended.stderr
    return json.loads(ended.stdout)


def contents(directory):
    return {it: it.read_bytes() for it in directory.rglob("*") if it.is_file()}


def replace_data(node, directory):
    node.kill()
    shutil.rmtree(node.data)
    shutil.move(directory, node.data)
    node.start()


def discard(node, *scope):
    plan = node.cli("file", "discard", *scope)
    assert plan["obstacles"] == [] and not plan["discarded"]
    assert node.cli("file", "discard", *scope, "--confirm", plan["confirmation"])[
        "discarded"
    ]
    return plan


def assert_healthy(node):
    # A Delta log lists a discarded file until its job has written the next version.
    wait_for(lambda: node.attempt("verify").stderr, "")
    wait_for(node.alarms, set())


def test_quick_a_cluster_is_restored_into_a_bucket(serve, tmp_path):
    node, old, new = (
        serve(*FLAGS, "--delta-lake=off"),
        tmp_path / "old",
        tmp_path / "new",
    )
    add_bucket(node, old)
    create(node)
    create(node, "small", "local")
    add_file(node, old, 1, 10)
    add_file(node, node.data, 1, 3, "small")
    node.sql("CREATE TABLE copy CLONE t", "CREATE BRANCH dev", "DROP TABLE small")
    point = node.sql("INSERT INTO t VALUES (11, 'unsealed')")["index"]
    node.cli("backup", "create", "b")
    original = contents(old)
    restore = "backup", "restore", "b", "--data-dir=restored", "--files-in=lake"
    assert succeed(node, *restore, "--files-url", new)["files"] == 2
    assert (
        data_files(node.directory / "restored") == set() and len(data_files(new)) == 2
    )
    replace_data(node, node.directory / "restored")
    node.sql("UNDROP TABLE small")
    totals = [node.rows(TOTAL.format(it))[0] for it in ("t", "copy", "small")]
    assert totals == [(11, 66), (10, 55), (3, 6)]
    assert node.cli("sql", "SELECT id FROM t", f"--as-of={point - 1}")["rows"][9:] == [
        {"id": 10}
    ]
    assert len(node.cli("sql", "SELECT id FROM t", "--branch=dev")["rows"]) == 10
    node.cli("branch", "delete", "dev")
    node.sql("DROP TABLE copy PURGE")
    make_unrebuildable(node, new)
    assert node.cli("verify")["damage"] == []
    assert len(data_files(new)) == 2 and contents(old) == original


def test_a_restore_refuses_a_location_that_is_not_its_own(serve, tmp_path):
    node, old, other = serve(*FLAGS), tmp_path / "old", tmp_path / "other"
    add_bucket(node, old)
    create(node)
    add_file(node, old, 1, 10)
    node.cli("backup", "create", "b")
    node.kill()
    other.mkdir()
    (other / "notes").write_text("mine")
    (tmp_path / "link").symlink_to(old)
    before = contents(tmp_path)
    restore = "backup", "restore", "b", "--data-dir=restored", "--files-in=new"
    for url, reason in [
        (old, "original cluster"),
        (old / "inside", "original cluster"),
        (tmp_path / "link/inside", "original cluster"),
        (tmp_path, "original cluster"),
        (other, "not empty"),
        (node.data / "buckets/local/inside", "overlaps the bucket"),
        ("b/files", "backup location"),
        ("restored/files", "data directory"),
        ("memory://", "memory"),
    ]:
        assert reason in offline(node, *restore, "--files-url", url).stderr, url
        assert not (node.directory / "restored").exists()
    assert "--files-url" in offline(node, *restore).stderr
    assert contents(tmp_path) == before and not (old / "inside").exists()
    shutil.rmtree(old)
    assert "original cluster" in offline(node, *restore, "--files-url", old).stderr


def test_a_failed_restore_into_a_bucket_continues(serve, tmp_path):
    node, old, new = serve(*FLAGS), tmp_path / "old", tmp_path / "new"
    add_bucket(node, old)
    create(node)
    add_file(node, old, 1, 10)
    node.cli("backup", "create", "b")
    # The file of this point is in no backup.
    add_file(node, old, 11, 20)
    point = node.sql("INSERT INTO t VALUES (21, '')")["index"]
    newest = make_unrebuildable(node, old).read_bytes()
    create(node, "later")
    add_file(node, old, 1, 5, "later")
    node.cli("backup", "create", "b")
    (lost,) = (
        it
        for it, data in contents(node.directory / "b/content").items()
        if data == newest
    )
    lost.unlink()
    restore = "backup", "restore", "b", "--files-in=lake", "--files-url", new
    assert "is missing" in offline(node, *restore, "--data-dir=restored").stderr
    assert len(data_files(new)) == 1
    assert offline(node, "sql", "SELECT 1", "--data-dir=restored").returncode != 0
    assert "not empty" in offline(node, *restore, "--data-dir=another").stderr
    assert succeed(node, *restore, "--data-dir=restored", "--to", point)["files"] == 2
    assert (
        data_files(node.directory / "restored") == set() and len(data_files(new)) == 2
    )
    replace_data(node, node.directory / "restored")
    assert node.rows(TOTAL.format("t")) == [(21, 231)]
    assert_healthy(node)


def test_a_cluster_is_restored_from_s3_to_s3_and_grows(serve, stack, tmp_path):
    from atomic_moto import ThreadedMotoServer

    store = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    store.start()
    stack.callback(store.stop)
    endpoint = "http://{}:{}".format(*store.get_host_and_port())
    request = urllib.request.Request(f"{endpoint}/recovery", method="PUT")
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
    node, reach = serve(*FLAGS, peer=True), ("--endpoint", endpoint, "--allow-http")
    node.cli("bucket", "add", "lake", "s3://recovery/old", *reach)
    create(node)
    node.sql("INSERT INTO t VALUES (1, ''), (2, '')")
    node.cli("seal", "t")
    node.cli("backup", "create", "s3://recovery/backups", *reach)
    restore = "backup", "restore", "s3://recovery/backups", *reach, "--files-in=lake"
    assert node.cli(*restore, "--table=t", "--as=u")["rows"] == 2
    restore += "--data-dir=restored", "--files-endpoint", endpoint, "--files-allow-http"
    for url in ("s3://recovery", "s3://recovery/old/", "s3://recovery/old/new"):
        assert "overlaps" in offline(node, *restore, "--files-url", url).stderr
    succeed(node, *restore, "--files-url=s3://recovery/new")
    inside = "--data-dir=other", *restore[-3:], "--files-url=s3://recovery/new/in/side"
    assert "overlaps the bucket" in offline(node, *restore[:-4], *inside).stderr
    replace_data(node, node.directory / "restored")
    second = serve(*FLAGS, peer=True, first=node)
    assert (
        second.rows(TOTAL.format("t")) == [(2, 3)] and data_files(second.data) == set()
    )


def test_a_table_is_restored_into_a_bucket(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "lake"
    add_bucket(node, lake)
    create(node, bucket="local")
    stored = add_file(node, node.data, 1, 10).read_bytes()
    node.cli("backup", "create", "b")
    restore = "backup", "restore", "b", "--table=t"
    assert "nowhere" in node.failure(*restore, "--as=u", "--files-in=nowhere")
    assert node.cli(*restore, "--as=u", "--files-in=lake")["rows"] == 10
    node.cli("seal", "u")
    assert len(data_files(lake)) == 1 and node.rows(TOTAL.format("u")) == [(10, 55)]
    (copy,) = (
        it
        for it, data in contents(node.directory / "b/content").items()
        if data == stored
    )
    copy.write_bytes(stored[:20] + bytes([stored[20] ^ 1]) + stored[21:])
    assert "CORRUPT" in node.failure(*restore, "--as=v")
    copy.unlink()
    assert copy.name in node.failure(*restore, "--as=v")
    assert "does not exist" in node.failure("sql", "SELECT * FROM v")


def offered(node):
    return [
        (it["restorable_from"], it["index"]) for it in node.cli("backup", "list", "b")
    ]


def test_the_list_omits_points_whose_file_by_reference_is_in_no_backup(serve, tmp_path):
    node = serve(*FLAGS)
    add_bucket(node, tmp_path / "lake")
    columns, options = [{"name": "s", "type": "utf8"}], {"seal_bytes": 1 << 20}
    for name in ("kept", "gone"):
        table = {"name": name, "bucket": "lake", "columns": columns, "options": options}
        assert node.http("/catalog/datasets", body=table)[0] == 201
    load = "INSERT INTO {} SELECT repeat('x', 2000) || value FROM range(5000)"
    first = node.cli("backup", "create", "b")["index"]
    node.sql(load.format("kept"))
    second = node.cli("backup", "create", "b")["index"]
    node.sql(load.format("gone"), "DROP TABLE gone PURGE")
    third = node.cli("backup", "create", "b")
    assert (
        third["restorable_from"] == third["index"]
        and "in no backup" in third["notices"][0]
    )
    expected = [(first, first), (first, second), (third["index"], third["index"])]
    assert offered(node) == expected
    # Earlier versions store no coverage.
    shutil.rmtree(node.directory / "b/coverage")
    assert offered(node) == expected


def test_whichever_object_is_lost_the_list_offers_only_what_restores(serve):
    node = serve(*FLAGS)
    create(node, bucket="local")
    for first in (1, 11):
        add_file(node, node.data, first, first + 9)
        node.cli("backup", "create", "b")
    whole = offered(node)
    assert whole[1][0] == whole[0][1]
    for path, data in contents(node.directory / "b").items():
        path.write_bytes(data[:-1])
        ranges = offered(node)
        assert (ranges == whole) == (path.parent.name in ("coverage", "_alluvium")), path
        for point in {
            it for low, high in ranges for it in (low, (low + high) // 2, high)
        }:
            succeed(
                node, "backup", "restore", "b", "--data-dir=restored", "--to", point
            )
            shutil.rmtree(node.directory / "restored")
        path.write_bytes(data)
    node.cli("backup", "prune", "b", "--keep=1")
    assert len(os.listdir(node.directory / "b/coverage")) == 1


def test_quick_a_lost_file_is_repaired_from_a_backup_or_discarded(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "lake"
    add_bucket(node, lake)
    create(node)
    file = fill(node, lake)
    content = file.read_bytes()
    node.cli("backup", "create", "b")
    node.sql("DELETE FROM t WHERE id = 20", "CREATE TABLE copy CLONE t")
    add_file(node, lake, 21, 22)
    for lose in (file.unlink, lambda: file.write_bytes(content[::-1])):
        lose()
        node.failure("verify")
        assert ("corruption", "table t") in node.alarms()
        assert "no intact copy" in node.failure("file", "repair")
        (repaired,) = node.cli("file", "repair", "b", "--table=t")["files"]
        assert repaired["source"] == "backup" and file.read_bytes() == content
        assert node.alarms() == set() and node.rows(TOTAL.format("t")) == [(21, 233)]

    file.unlink()
    node.failure("verify")
    stale = node.cli("file", "discard")["confirmation"]
    node.sql("CREATE TABLE later CLONE t")
    assert "CONFLICT" in node.failure("file", "discard", "--confirm", stale)
    assert "CORRUPT" in node.failure("sql", "SELECT * FROM t")
    (lost,) = discard(node, f"--id={repaired['file']}")["files"]
    assert ("corruption", "table t") not in node.alarms()
    assert (lost["rows"], lost["key_ranges"]) == (20, ["id from 1 to 20"])
    assert {it["table"] for it in lost["tables"]} == {"t", "copy", "later"}
    assert [node.rows(TOTAL.format(it))[0][0] for it in ("t", "copy", "later")] == [
        2,
        0,
        2,
    ]
    node.sql("INSERT INTO t VALUES (1, 'again')")
    assert_healthy(node)
    node.cli("backup", "create", "fresh")


def test_a_file_is_rebuilt_rather_than_discarded(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "lake"
    add_bucket(node, lake)
    create(node)
    inputs = {add_file(node, lake, 1, 10), add_file(node, lake, 11, 20)}
    node.cli("compact", "t")
    (output,) = data_files(lake) - inputs
    output.write_bytes(b"corrupt")
    plan = node.cli("file", "discard")
    assert plan["confirmation"] is None and "can be repaired" in plan["obstacles"][0]
    assert output.read_bytes() == b"corrupt"
    inputs.pop().unlink()
    assert [it["source"] for it in node.cli("file", "repair")["files"]] == [
        "rebuilt"
    ] * 2
    assert_healthy(node)
    output.unlink()
    inputs.pop().unlink()
    only = "--id=" + str(int(output.stem.split("-")[1], 16))
    assert node.cli("file", "discard", only)["confirmation"] is None
    assert len(node.cli("file", "repair", only)["files"]) == 2
    assert_healthy(node)
    lake.rename(tmp_path / "unmounted")
    lake.mkdir()
    assert "confirmation" not in node.failure("file", "discard")
    assert "does not exist" in node.failure("file", "repair", "--id=999999")


def test_an_older_backup_brings_no_erased_row_back(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "lake"
    add_bucket(node, lake)
    create(node)
    file = fill(node, lake)
    node.cli("backup", "create", "b")
    # The erasure needs the lost file, and goes on once that is back.
    file.unlink()
    first = node.cli("erase", "t", "--key=7", "--no-wait")["id"]
    node.cli("file", "repair", "b")
    node.cli("erase", "t", "--key=8")
    # That one may have passed the first, while it paused after its failure.
    node.cli("erase", "status", str(first), "--wait")
    assert node.rows(TOTAL.format("t")) == [(18, 195)] and not file.exists()
    (rewritten,) = data_files(lake)
    rewritten.unlink()
    assert "no intact copy" in node.failure("file", "repair", "b")
    assert data_files(lake) == set()
    node.cli("erase", "t", "--key=9", "--no-wait")
    assert discard(node)["files"][0]["rows"] == 18
    node.cli("erase", "t", "--key=10")
    assert_healthy(node)


@pytest.mark.parametrize(
    ("hold", "obstacle", "release"),
    [
        (["CREATE TAG v1"], 'tag "v1"', "DROP TAG v1"),
        (["CREATE CONSUMER mailer FOR t"], 'consumer "mailer"', "DROP CONSUMER mailer"),
        (["CREATE BRANCH dev"], 'branch "dev"', "DROP BRANCH dev"),
        (
            ["CREATE TABLE u CLONE t", "DROP TABLE u"],
            'dropped table "u"',
            "PURGE TABLE u",
        ),
    ],
)
def test_a_discard_changes_nothing_while_the_history_is_needed(
    serve, hold, obstacle, release
):
    node = serve(*FLAGS)
    create(node, bucket="local", key="")
    file = fill(node, node.data)
    content = file.read_bytes()
    file.unlink()
    confirmation = node.cli("file", "discard")["confirmation"]
    node.sql(*hold)
    (found,) = node.cli("file", "discard")["obstacles"]
    assert obstacle in found
    assert "cannot discard" in node.failure(
        "file", "discard", "--confirm", confirmation
    )
    file.write_bytes(content)
    assert node.rows(TOTAL.format("t")) == [(20, 210)]
    file.unlink()
    node.sql(release)
    discard(node)
    assert node.rows("SELECT * FROM t") == []
    assert_healthy(node)


def test_a_file_of_the_history_costs_only_that_history(serve, tmp_path):
    node, lake = serve(*FLAGS), tmp_path / "lake"
    add_bucket(node, lake)
    create(node)
    file = fill(node, lake)
    before = node.sql("INSERT INTO t VALUES (21, '')")["index"]
    after = node.cli("compact", "t")["index"]
    node.sql("CREATE TAG kept", "INSERT INTO t VALUES (22, '')")
    file.unlink()
    (lost,) = discard(node)["files"]
    assert not lost["tables"][0]["current"]
    assert node.rows(TOTAL.format("t")) == [(22, 253)]
    assert len(node.cli("sql", "SELECT id FROM t", f"--as-of={after}")["rows"]) == 21
    assert "OUT_OF_RANGE" in node.failure(
        "sql", "SELECT id FROM t", f"--as-of={before}"
    )
    assert_healthy(node)


def test_a_stream_table_with_a_lance_table_loses_its_file_and_keeps_its_heads(serve):
    node = serve(*FLAGS)
    columns = "day date, v int, PRIMARY KEY (day, v)"
    node.sql(
        f"CREATE TABLE t ({columns}) WITH (stream = 'on', lance = 'on', auto_compact = false)"
    )
    for version in (1, 2):
        node.sql(f"INSERT INTO t VALUES ('2026-03-01', {version})")
        node.cli("seal", "t")
    make_unrebuildable(node, node.data).unlink()
    plan = discard(node)
    assert "Lance table" in str(plan["notices"])
    (lost,) = plan["files"]
    assert lost["key_ranges"] == ["day from 2026-03-01 to 2026-03-01", "v from 1 to 2"]
    node.sql("INSERT INTO t VALUES ('2026-03-01', 3)")
    assert node.rows("SELECT v FROM t") == [(3,)]
    assert_healthy(node)


def test_only_an_administrator_repairs_and_discards(serve):
    node = serve(*FLAGS, "--auth")
    create(node, bucket="local")
    file = fill(node, node.data)
    node.cli("backup", "create", "b")
    admin = node.env["ALLUVIUM_TOKEN"].strip()
    writer = node.cli("user", "add", "ada", "--role=writer")["token"]

    def post(route, token, **body):
        status, text = node.http(
            f"/storage/files/{route}", token, {"table": "t"} | body
        )
        return json.loads(text) if status == 200 else status

    file.unlink()
    assert post("repair", writer) == post("discard", writer) == 403
    place = {"url": (node.directory / "b").as_uri()}
    assert post("repair", admin, place=place)["files"][0]["source"] == "backup"
    file.unlink()
    assert post("discard", admin, confirmation=post("discard", admin)["confirmation"])[
        "discarded"
    ]
    assert node.rows("SELECT * FROM t") == []


def test_a_file_of_the_members_is_lost_only_if_none_has_it(cluster):
    nodes = first, second, third = cluster(*FLAGS, "--heartbeat=400ms")
    create(first, bucket="local")
    name = fill(first, first.data).relative_to(first.data)
    first.cli("backup", "create", "b")
    for node in nodes:
        wait_for(lambda node=node: data_files(node.data), {node.data / name})
        (node.data / name).unlink()
    assert second.cli("file", "repair", str(first.directory / "b"))["repaired"] == 1
    for node in nodes:
        wait_for(lambda node=node: node.attempt("verify").returncode, 0)
    third.kill()
    for node in (first, second):
        (node.data / name).unlink()
    assert "may have a copy" in second.cli("file", "discard")["obstacles"][0]
    (third.data / name).unlink()
    third.start()
    wait_for(lambda: second.cli("file", "discard")["obstacles"], [])
    discard(second)
    for node in nodes:
        assert node.rows("SELECT * FROM t") == []
        assert_healthy(node)


def test_the_rescue_backlog_of_many_objects_is_not_zero_after_a_write(serve, tmp_path):
    node = serve()
    for name in ("hot", "cold"):
        add_bucket(node, tmp_path / name, name)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def put(name):
        url, headers = (
            f"{node.url}/storage/buckets/hot/objects/{name}",
            {"Content-Type": "a/b"},
        )
        opener.open(urllib.request.Request(url, b"x", headers, method="PUT")).close()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(put, range(10_001)))
    node.cli("bucket", "rescue", "cold")
    progress = "SELECT progress FROM system.jobs WHERE name = 'rescue'"
    wait_for(lambda: node.rows(progress), [("0 of 10001 objects have no copy",)])
    node.sql("ALTER SYSTEM PAUSE JOB rescue")
    put("last")
    assert node.metric("copies_missing") == 1
