"""Statements keep working, and keep their guarantees, while the state has a released format."""

import fcntl
import os
import socket
import tarfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
import pytest
from support import Server, wait_for

RELEASED = Path(__file__).parents[1] / "testdata/released"
PASSWORD = "a-long-password"


class Sample(Server):
    """A server on a directory that a release left."""

    def __init__(self, archive, name, *flags):
        super().__init__("--log-bytes", "512KiB", *flags)
        with tarfile.open(RELEASED / archive) as files:
            files.extractall(self.directory)
        (self.directory / name).rename(self.data)

    def command(self):
        words = super().command()
        words[words.index("--segment-bytes") + 1] = "64KiB"
        return words

    def is_ready(self):
        # A member answers no query until it has a quorum.
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0


def member(number, *flags, release="9db9ac46"):
    peer = f"127.0.0.1:2590{number}"
    return Sample(f"{release}/cluster.tar.gz", f"node{number}", "--peer", peer, *flags)


@contextmanager
def two_of_three(release="9db9ac46"):
    """Two of three members, so the format stays the release's. The second one authenticates."""
    with ExitStack() as stack:
        # The samples have fixed ports, so the tests that start them take turns.
        ports = os.open(RELEASED, os.O_RDONLY)
        stack.callback(os.close, ports)
        fcntl.flock(ports, fcntl.LOCK_EX)
        first = stack.enter_context(member(1, release=release))
        second = stack.enter_context(member(2, "--auth", release=release))
        wait_for(lambda: first.attempt("sql", "CREATE SCHEMA IF NOT EXISTS up").returncode, 0)
        yield first, second


@pytest.fixture(scope="module")
def members():
    with two_of_three() as (first, second):
        yield first, second
        assert first.cli("status")["cluster_format"] == 14


def test_a_writer_of_one_table_deletes_by_key(members):
    node, guarded = members
    node.sql(
        "CREATE TABLE up.notes (id INT PRIMARY KEY)",
        "INSERT INTO up.notes VALUES (1), (2)",
        f"CREATE USER clerk WITH PASSWORD '{PASSWORD}'",
        "GRANT ALL ON up.notes TO clerk",
    )
    guarded.env["ALLUVIUM_TOKEN"] = node.cli("user", "new-token", "clerk")["token"]
    wait_for(lambda: guarded.attempt("sql", "SELECT * FROM up.notes").returncode, 0)
    guarded.cli("tombstone", "up.notes", "--key", "1")
    assert node.rows("SELECT id FROM up.notes") == [(2,)]


def test_a_transaction_moves_a_sequence_forward(members):
    with members[0].connect() as mover, members[0].connect() as other:
        other.execute("CREATE TABLE up.seats (id SERIAL, n INT)")
        with mover.transaction():
            mover.execute("TRUNCATE up.seats RESTART IDENTITY")
        mover.execute("BEGIN")
        mover.execute("ALTER SEQUENCE up.seats_id_seq RESTART WITH 20")
        other.execute("INSERT INTO up.seats (n) SELECT * FROM generate_series(1, 30)")
        with pytest.raises(psycopg.errors.SerializationFailure):
            mover.execute("COMMIT")
        with mover.transaction():
            mover.execute("ALTER SEQUENCE up.seats_id_seq RESTART WITH 5000")
        assert other.execute("SELECT nextval('up.seats_id_seq')").fetchone() == (5000,)


def test_a_view_keeps_a_time_zone_only_after_the_upgrade(members):
    with members[0].connect() as db:
        db.execute("CREATE VIEW up.in_utc AS SELECT current_date AS day")
        db.execute("SET TIME ZONE 'Asia/Tokyo'")
        with pytest.raises(psycopg.Error, match="needs cluster format 15"):
            db.execute("CREATE VIEW up.in_tokyo AS SELECT current_date AS day")


def test_quick_a_node_of_format_13_undrops_no_table_into_another_schema():
    with Sample("356b83f5/single.tar.gz", "single") as node:
        wait_for(lambda: node.attempt("sql", "SELECT 1").returncode, 0)
        node.sql(
            "DROP BRANCH draft",
            "DROP SCHEMA sales CASCADE",
            "CREATE SCHEMA sales",
            f"CREATE USER clerk WITH PASSWORD '{PASSWORD}'",
            "GRANT SELECT ON ALL TABLES IN SCHEMA sales TO clerk",
        )
        assert "under the grants" in node.failure("sql", "UNDROP TABLE sales.orders")
