"""A load of a folder takes every data file, or names those that it leaves out."""

import io
import subprocess

import boto3
import pyarrow
import pyarrow.parquet
import pytest
from s3_server import KEYS
from support import Server


def parquet(*ids):
    file = io.BytesIO()
    pyarrow.parquet.write_table(pyarrow.table({"id": ids}), file)
    return file.getvalue()


HIVE = {
    "day=1/part-00000.snappy.parquet": parquet(1),
    "day=2/000000_0": parquet(2),
    "day=3/20260105_081500_00012_kq3zt_5be1": parquet(3),
    "day=4/part-00000-9f1c.c000": parquet(4),
    "day=4/000001_0": b"",
    "day=4/.000000_0.crc": b"crc",
    "_SUCCESS": b"",
    "_common_metadata": parquet(),
    "_temporary/0/000000_0": parquet(9),
    "README": b"Visits\n",
}
UNRECOGNIZED = ["day=5/000000_0.gz", "day=5/notes.orc", "day=5/a.parquet.bak", "day=5/_a.parquet"]
TABLES = {
    "Delta Lake": {"_delta_log/0.json": b"{}"},
    "Hudi": {".hoodie/hoodie.properties": b"a", "data/day=1/.hoodie_partition_metadata": b"a"},
    "Iceberg": {"metadata/00001-9f1c.metadata.json": b"{}"},
    "Paimon": {"snapshot/snapshot-1": b"{}"},
}


@pytest.fixture(scope="module")
def server():
    with Server() as server:
        yield server


@pytest.fixture
def local(tmp_path):
    def put(files):
        for name, content in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_bytes(content)
        return str(tmp_path)

    return put


@pytest.fixture
def s3(server, s3_server):
    server.env |= KEYS | {"AWS_ENDPOINT": s3_server.url, "AWS_ALLOW_HTTP": "true"}
    keys = {name.lower(): value for name, value in KEYS.items()}
    client = boto3.client("s3", "us-east-1", endpoint_url=s3_server.url, **keys)

    def put(files):
        for name, content in files.items():
            client.put_object(Bucket="lake", Key=f"in/{name}", Body=content)
        return "s3://lake/in"

    return put


@pytest.fixture(params=["local", "s3"])
def put(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def table(server):
    server.sql("DROP TABLE IF EXISTS t")
    return lambda: [id for (id,) in server.rows("SELECT id FROM t ORDER BY id")]


def test_quick_parquet_files_need_no_extension(server, local, table):
    loaded = server.attempt("load", "t", local(HIVE))
    assert "skipped" not in loaded.stderr
    assert server.rows("SELECT id, day FROM t ORDER BY id") == [(n, n) for n in (1, 2, 3, 4)]


def test_other_files_are_named_and_fail_a_replacement(server, put, table):
    server.cli("load", "t", put(HIVE), "--format", "parquet")
    folder = put({name: parquet(5) if "parquet" in name else b"rows" for name in UNRECOGNIZED})
    refused = server.failure("load", "t", folder, "--mode", "replace")
    assert all(name in refused for name in UNRECOGNIZED)
    assert table() == [1, 2, 3, 4]
    appended = server.attempt("load", "t", folder)
    assert all(name in appended.stderr for name in UNRECOGNIZED)
    assert table() == [1, 1, 2, 2, 3, 3, 4, 4]
    server.cli("load", "t", f"{folder}/day=[12]", "--mode", "replace")
    assert table() == [1, 2]


def test_text_without_an_extension_needs_a_format(server, put, table):
    folder = put({"000000_0": b"id\n1\n", "000001_0": b"id\n2\n", "LICENSE": b"MIT\n"})
    assert "000001_0" in server.failure("load", "t", folder)
    server.cli("load", "t", folder, "--format", "csv")
    assert table() == [1, 2]


@pytest.mark.parametrize("name", TABLES)
def test_the_folder_of_a_table_format_is_refused(server, put, table, name):
    folder = put(TABLES[name] | {f"data/day=1/{n}.parquet": parquet(n) for n in (1, 2)})
    put({"data/day=1/bucket-0/3.parquet": parquet(3)})
    parts = ["", "/data", "/data/day=1", "/data/day=1/bucket-0"]
    for part in [*parts, "/*/*/*.parquet", "/**/*.parquet", "/data/day=1/?.parquet"]:
        assert f"{name} table" in server.failure("load", "t", folder + part), part
    server.cli("load", "t", f"{folder}/data/day=1/2.parquet")
    assert table() == [2]


def test_other_files_near_a_table_are_loaded(server, put, table):
    others = {"a.csv": b"id\n1\n", "source/a.parquet": parquet(2)}
    folder = put(TABLES["Delta Lake"] | {"part-0.parquet": parquet(9)} | others)
    assert "Delta Lake table" in server.failure("load", "t", f"{folder}/*.parquet")
    server.cli("load", "t", f"{folder}/*.csv", f"{folder}/source")
    assert table() == [1, 2]


def test_a_folder_with_an_underscore_is_named_and_fails_a_replacement(server, put, table):
    files = {"2024/a.parquet": parquet(1), "_2023/b.parquet": parquet(2), "_docs/README": b"Hi"}
    folder = put(files | {"_temporary/c.parquet": parquet(9)})
    warning = server.attempt("load", "t", folder).stderr
    assert [name for name in ["b.parquet", "c.parquet", "README"] if name in warning] == [
        "b.parquet"
    ]
    for path in [folder, f"{folder}/*"]:
        assert "_2023/b.parquet" in server.failure("load", "t", path, "--mode", "replace")
    assert table() == [1]
    server.cli("load", "t", folder, f"{folder}/_2023", "--mode", "replace")
    assert table() == [1, 2]


def test_a_query_reads_a_folder_as_a_load_does(server, local, tmp_path):
    folder = local({f"in/{name}": it for name, it in (HIVE | {"day=5/a.orc": b"ORC"}).items()})
    (tmp_path / "lake").mkdir()
    query = f"SELECT sum(id) AS n FROM read_parquet('{folder}/in')"
    words = [server.binary, "sql", query, "--data-dir", tmp_path / "lake", "-o", "csv"]
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **server.options)
    assert ended.stdout == "n\n10\n"
    assert "a.orc" in ended.stderr
