"""Alluvium's side of the search benchmark: `alluvium serve`, queried with psycopg."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psycopg
from exchange import peak_bytes
from pgvector.psycopg import register_vector
from search import GIVEN, INPUT, REFINE, ROWS, Vector, main, require
from search_sql import COLUMNS, FETCH, GRAPH, INDEX, METHOD, SEARCH, SqlTable

BTREE = "items_btree"
POLL_SECONDS = 0.1
BUILD_SECONDS_MAX = 900

SCRATCH = Path(GIVEN["scratch"])
# The user's settings could name a server or a bucket, so none of them applies.
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("ALLUVIUM_", "OTEL_"))
} | {"XDG_CONFIG_HOME": str(SCRATCH)}


@dataclass
class ServedTable(SqlTable):
    pid: int
    url: str

    def command(self, *words: str | Path) -> None:
        line = [GIVEN["binary"], *words, "--connect", self.url]
        ended = subprocess.run(line, check=False, env=ENVIRONMENT, capture_output=True, text=True)
        require(ended.returncode == 0, f"alluvium {words[0]}: {ended.stderr}")

    def create_index(self, name: str, definition: str) -> None:
        self.connection.execute(f"CREATE INDEX {name} ON items USING {definition}")
        self.wait_for(name, f"rows_indexed = {ROWS}")

    def wait_for(self, index: str, condition: str) -> None:
        deadline = time.monotonic() + BUILD_SECONDS_MAX
        while not self.rows(f"SELECT 1 FROM system.indexes WHERE name = '{index}' AND {condition}"):
            if time.monotonic() > deadline:
                jobs = self.rows("SELECT name, last_error FROM system.jobs WHERE state = 'failing'")
                require(False, f"{index}: no `{condition}` after {BUILD_SECONDS_MAX} s; {jobs}")
            time.sleep(POLL_SECONDS)

    def fill(self) -> None:
        # Every step restarts the server, which would scrub during the measurement.
        self.connection.execute("ALTER SYSTEM PAUSE JOB scrub")
        self.connection.execute(
            f"CREATE TABLE items {COLUMNS} WITH (seal_after = 'off', auto_compact = false)"
        )
        self.command("append", "items", INPUT / "rows.arrow")
        self.command("compact", "items")
        self.command("expire", "items")
        # This also writes the Lance files, so that the timed build finds them as pylance's does.
        self.create_index(BTREE, "btree (id)")

    def build(self) -> None:
        # The benchmark finds the search effort itself, in the same way for all sides.
        self.create_index(INDEX, f"{METHOD} WITH ({GRAPH}, recall_floor = 0, refine = {REFINE})")

    def settle(self) -> None:
        # The server measures the recall of a new index, which must not overlap with timed searches.
        self.wait_for(INDEX, "recall IS NOT NULL")

    def change(self) -> None:
        self.command("tombstone", "items", "--keys-from", INPUT / "deleted.arrow")
        self.command("append", "items", INPUT / "added.arrow")

    def check_search(self, query: Vector) -> None:
        self.check_plan(INDEX, SEARCH, query)
        ((sealed,),) = self.rows("SELECT sum(rows) FROM system.files WHERE state = 'live'")
        require(sealed == ROWS, f"a seal or compaction left {sealed} rows in files, not {ROWS}")

    def check_fetch(self, key: int) -> None:
        self.check_plan("KeyLookupExec", FETCH, key)

    def segments(self) -> int:
        return int(self.rows(f"SELECT segments FROM system.indexes WHERE name = '{INDEX}'")[0][0])

    def peak_bytes(self) -> int:
        return peak_bytes(self.pid)


@contextmanager
def serve(directory: Path) -> Iterator[ServedTable]:
    """Runs a server on loopback, without a result cache. It dies with this process."""
    line = ["setpriv", "--pdeathsig", "KILL", GIVEN["binary"], "serve"]
    line += ["--data-dir", str(directory), "--answer-cache", "0"]
    line += ["--listen", "127.0.0.1:0", "--postgres", "127.0.0.1:0", "--log-level", "warn"]
    with subprocess.Popen(line, env=ENVIRONMENT, stdout=subprocess.PIPE) as server:
        try:
            assert server.stdout is not None
            if not (announced := server.stdout.readline()):
                # The server's own error is the last line of standard error.
                raise SystemExit(1)
            addresses = json.loads(announced)
            url = f"{addresses['postgres']}/alluvium"
            with psycopg.connect(url, user="bench", autocommit=True) as connection:
                register_vector(connection)
                yield ServedTable(connection, server.pid, addresses["listening"])
        finally:
            server.terminate()


main("alluvium", serve)
