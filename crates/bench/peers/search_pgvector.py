"""pgvector's side of the search benchmark: a PostgreSQL server, queried with psycopg."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pyarrow as pa
from exchange import peak_bytes
from pgvector.psycopg import register_vector
from search import GIVEN, INPUT, Vector, main
from search_sql import COLUMNS, FETCH, GRAPH, INDEX, METHOD, SEARCH, SqlTable
from servers import Servers, installed

PROGRAMS = installed("pgvector/bin/postgres", "ALLUVIUM_TEST_PGVECTOR").parent
SETTINGS = [
    "--shared_buffers=2GB",
    "--maintenance_work_mem=2GB",
    "--max_wal_size=4GB",
    f"--max_parallel_maintenance_workers={int(GIVEN['threads']) - 1}",
    "--dynamic_shared_memory_type=sysv",
    "--autovacuum=off",
    "--enable_seqscan=off",
]


def read(name: str) -> Any:
    return pa.ipc.open_file(pa.memory_map(str(INPUT / name))).read_all()


class PostgresTable(SqlTable):
    def append(self, name: str) -> None:
        rows = read(name)
        with self.connection.cursor().copy("COPY items FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["bigint", "vector"])
            for row in zip(rows["id"].to_pylist(), rows["embedding"].to_numpy(), strict=True):
                copy.write_row(row)

    def fill(self) -> None:
        self.connection.execute(f"CREATE TABLE items {COLUMNS}")
        # pgvector's advice for speed: keep the vectors out of TOAST.
        self.connection.execute("ALTER TABLE items ALTER embedding SET STORAGE PLAIN")
        self.append("rows.arrow")
        self.connection.execute("VACUUM ANALYZE items")

    def build(self) -> None:
        self.connection.execute(f"CREATE INDEX {INDEX} ON items USING {METHOD} WITH ({GRAPH})")

    def settle(self) -> None:
        self.connection.execute("CHECKPOINT")

    def change(self) -> None:
        keys = read("deleted.arrow")["id"].to_pylist()
        self.connection.execute("DELETE FROM items WHERE id = ANY(%s)", [keys])
        self.append("added.arrow")

    def check_search(self, query: Vector) -> None:
        self.check_plan(INDEX, SEARCH, query)

    def check_fetch(self, key: int) -> None:
        self.check_plan("items_pkey", FETCH, key)

    def segments(self) -> int:
        return 1

    def peak_bytes(self) -> int:
        return peak_bytes(self.connection.info.backend_pid)


@contextmanager
def serve(directory: Path) -> Iterator[PostgresTable]:
    with Servers() as servers:
        url = servers.postgres(directory, *SETTINGS, programs=PROGRAMS)
        password = (directory / "password").read_text()
        with psycopg.connect(url, password=password, autocommit=True) as connection:
            connection.execute("CREATE EXTENSION IF NOT EXISTS vector")
            connection.execute("CREATE EXTENSION IF NOT EXISTS pg_prewarm")
            connection.execute("SELECT pg_prewarm(oid) FROM pg_class WHERE relname LIKE 'items%'")
            register_vector(connection)
            yield PostgresTable(connection)


main("pgvector", serve)
