"""Members that are alive but wrong, and objects that are lost."""

import json
import os
import shutil
import urllib.request

import pytest
from support import Server, wait_for


def add_bucket(node, name, directory):
    directory.mkdir()
    node.cli("bucket", "add", name, directory.as_uri())


def test_quick_the_rescue_backlog_counts_what_was_just_written(serve, tmp_path):
    node = serve()
    for name in ("hot", "cold"):
        add_bucket(node, name, tmp_path / name)
    node.cli("bucket", "rescue", "cold")

    def copies():
        return json.loads(node.http("/storage/rescue")[1])["copies"]

    wait_for(lambda: copies().get("problem"), None)
    node.sql("ALTER SYSTEM PAUSE JOB rescue")
    url, headers = node.url + "/storage/buckets/hot/objects/a", {"Content-Type": "image/png"}
    request = urllib.request.Request(url, os.urandom(100), headers, method="PUT")
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
    assert (copies()["objects"], copies()["missing"]) == (1, 1)
    assert node.metric("copies_missing") == 1


@pytest.mark.parametrize("cache", ["0", "1GiB"])
def test_a_lost_object_is_restored_from_the_cache_or_keeps_its_alarm(serve, tmp_path, cache):
    node = serve("--answer-cache=0", "--delta-lake=off", f"--disk-cache={cache}")
    add_bucket(node, "lake", tmp_path / "lake")
    node.sql("CREATE TABLE t WITH (bucket = 'lake') AS SELECT 7 AS id")
    node.cli("seal", "t")
    assert node.rows("SELECT * FROM t WHERE id % 2 = 1") == [(7,)]
    (file,) = tmp_path.rglob("*.parquet")
    content = file.read_bytes()
    file.unlink()
    node.failure("verify")
    node.kill()
    node.start()
    if cache == "0":
        wait_for(node.alarms, {("corruption", "table t")})
        file.write_bytes(content)
    wait_for(node.alarms, set())
    assert file.read_bytes() == content


def test_a_node_starts_and_erases_without_its_cache_directory(serve, tmp_path):
    node = serve()
    add_bucket(node, "lake", tmp_path / "lake")
    node.sql("CREATE TABLE t (id int PRIMARY KEY) WITH (bucket = 'lake')")
    node.sql("INSERT INTO t VALUES (1), (2)")
    node.cli("seal", "t")
    node.kill()
    shutil.rmtree(node.data / "cache", ignore_errors=True)
    (node.data / "cache").write_text("")
    node.start()
    assert node.alarms() == {("job_failing", "disk cache")}
    node.cli("erase", "t", "--key", "1")
    assert node.rows("SELECT * FROM t") == [(2,)]


def test_a_learner_does_not_bootstrap_a_cluster():
    node = Server("--learner", peer=True)
    try:
        assert "--join" in node.refusal()
    finally:
        shutil.rmtree(node.directory)
