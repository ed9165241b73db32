"""`--dialect` on the commands that can create a data directory."""

import json
import os
import subprocess

import pytest
from support import Server

POSTGRESQL = "--dialect", "postgresql"


@pytest.fixture
def rows(tmp_path):
    path = tmp_path / "rows.csv"
    path.write_text("id,name\n1,ann\n")
    return str(path)


def attempt(directory, *words):
    command = [os.environ["ALLUVIUM_BIN"], *words, "--data-dir", directory, "-o", "json"]
    return subprocess.run(command, capture_output=True, text=True, check=False, env={})


def dialect_of(directory):
    return json.loads(attempt(directory, "sql", "SHOW dialect").stdout)["rows"][0]["value"]


def test_quick_a_first_load_sets_the_dialect_before_it_creates_its_table(tmp_path, rows):
    lake = tmp_path / "lake"
    assert attempt(lake, "load", "t", rows, "--key", "id", *POSTGRESQL).returncode == 0
    assert dialect_of(lake) == "postgresql"
    assert "duplicate key" in attempt(lake, "load", "t", rows, *POSTGRESQL).stderr


def test_a_directory_with_a_table_keeps_its_dialect(tmp_path, rows):
    lake = tmp_path / "lake"
    register = "dataset", "register", "--schema-from", rows
    assert attempt(lake, *register, "t", *POSTGRESQL).returncode == 0
    assert "ALTER SYSTEM" in attempt(lake, *register, "u", "--dialect", "alluvium").stderr
    assert dialect_of(lake) == "postgresql"
    assert attempt(lake, "dataset", "show", "u").returncode != 0


def test_a_server_must_have_the_dialect(rows):
    with Server() as node:
        assert "is not postgresql" in node.failure("load", "t", rows, *POSTGRESQL)
        source = "--from", node.postgres_url, "--table", "t"
        assert "is not postgresql" in node.failure("import", "t", *source, *POSTGRESQL)
        node.sql("ALTER SYSTEM SET dialect = 'postgresql'")
        node.cli("load", "t", rows, *POSTGRESQL)
        assert node.rows("SELECT name FROM t") == [("ann",)]


def test_a_dry_run_and_a_directory_with_a_dropped_table_keep_the_dialect(tmp_path, rows):
    lake = tmp_path / "lake"
    with Server() as node:
        source = "--from", node.postgres_url, "--table", "t"
        attempt(lake, "import", "t", *source, "--dry-run", *POSTGRESQL)
    assert dialect_of(lake) == "alluvium"
    for words in ("load", "t", rows), ("sql", "DROP TABLE t"):
        assert attempt(lake, *words).returncode == 0
    assert "is not postgresql" in attempt(lake, "load", "u", rows, *POSTGRESQL).stderr
