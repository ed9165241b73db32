"""A value that is no UUID or no JSON is a bad row of a load, as one of any other type is."""

import csv
import json

import pyarrow
import pyarrow.parquet
import pytest
from support import Server

UUID = "01234567-89ab-cdef-0123-456789abcdef"
ROWS = [
    {"id": 1, "u": UUID, "j": "[1]"},
    {"id": 2, "u": "bad", "j": "[2]"},
    {"id": 3, "u": None, "j": None},
    {"id": 4, "u": UUID, "j": "{"},
    {"id": 5, "u": "worse", "j": "[5]"},
]


def write(path):
    if path.suffix == ".parquet":
        pyarrow.parquet.write_table(pyarrow.Table.from_pylist(ROWS), path)
        return
    with path.open("w", newline="") as file:
        if path.suffix == ".csv":
            csv.writer(file).writerows([ROWS[0], *(row.values() for row in ROWS)])
        else:
            file.writelines(f"{json.dumps(row)}\n" for row in ROWS)


@pytest.fixture(scope="module")
def server():
    with Server() as server:
        yield server


@pytest.mark.parametrize(("name", "header"), [("quick.csv", 1), ("a.jsonl", 0), ("a.parquet", 0)])
def test_a_malformed_value_is_rejected(server, tmp_path, name, header):
    server.sql("DROP TABLE IF EXISTS t", "DROP TABLE IF EXISTS bad")
    server.sql("CREATE TABLE t (id int PRIMARY KEY, u uuid, j jsonb)")
    write(tmp_path / name)
    assert "row 2: invalid input syntax" in server.failure("load", "t", str(tmp_path / name))
    server.cli("load", "t", str(tmp_path / name), "--rejects", "bad")
    assert server.rows("SELECT id FROM t ORDER BY id") == [(1,), (3,)]
    rejected = server.rows("SELECT line, column_name FROM bad ORDER BY line")
    assert rejected == [(2 + header, "u"), (4 + header, "j"), (5 + header, "u")]
