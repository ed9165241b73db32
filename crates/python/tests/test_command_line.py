"""`-o arrow` and queries of local files, checked with pyarrow."""

import alluvium
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from conftest import command


@pytest.fixture
def sql(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "lake").mkdir()
    (tmp_path / "names.csv").write_text("id;name\n1;Ada\n2;Bo\n")
    pq.write_table(pa.table({"id": [2, 2, 3]}), "visits.parquet")
    return lambda text: command("sql", "--data-dir", "lake", "-o", "arrow", text)


def rows(ran):
    assert ran.returncode == 0, ran.stderr
    return pa.ipc.open_stream(ran.stdout).read_all().to_pylist()


def test_files_are_queried_in_place(sql):
    join = "read_csv('names.csv') JOIN read_parquet('*.parquet') USING (id)"
    assert rows(sql(f"SELECT name, count(*) n FROM {join} GROUP BY 1")) == [{"name": "Bo", "n": 2}]
    assert rows(sql("SELECT count(*) n FROM read_csv('names.csv')")) == [{"n": 2}]
    assert rows(sql("SELECT * FROM system.datasets")) == []
    assert rows(sql("CREATE TABLE t AS SELECT * FROM read_csv('names.csv')"))[0]["count"] == 2
    assert b"not in a view" in sql("CREATE VIEW v AS SELECT * FROM read_csv('names.csv')").stderr
    assert b"missing.csv" in sql("SELECT * FROM read_csv('missing.csv')").stderr


def test_a_server_reads_no_file(sql, lake, tmp_path):
    with pytest.raises(alluvium.Error, match="works only in"):
        lake.sql(f"SELECT * FROM read_csv('{tmp_path}/names.csv')")


def test_the_output_of_a_failed_query_is_unreadable(sql):
    ran = sql("SELECT 1 / (200000 - n) FROM generate_series(1, 200000) s (n)")
    assert ran.returncode == 1
    with pytest.raises(pa.ArrowInvalid):
        pa.ipc.open_stream(ran.stdout).read_all()
