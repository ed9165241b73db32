"""The recall of a default hnsw index. Alluvium and pgvector get the same SQL."""

import sys
from typing import Any

from exchange import absent, answer, peak_bytes
from servers import GIVEN, PASSWORD, Servers, installed

try:
    import numpy as np
    import psycopg
    from numpy.typing import NDArray
    from pgvector.psycopg import register_vector
except ModuleNotFoundError as error:
    absent(error)

K, INDEX = 10, "items_hnsw"
SEARCH = f"SELECT id FROM items ORDER BY embedding <-> %b LIMIT {K}"

Vectors = NDArray[np.float32]


def fill(db: psycopg.Connection[Any], rows: Vectors) -> None:
    db.execute("CREATE EXTENSION IF NOT EXISTS vector")
    register_vector(db)
    db.execute(f"CREATE TABLE items (id BIGINT PRIMARY KEY, embedding vector({rows.shape[1]}))")
    with db.cursor().copy("COPY items FROM STDIN") as copy:
        for row in enumerate(rows):
            copy.write_row(row)
    db.execute(f"CREATE INDEX {INDEX} ON items USING hnsw (embedding vector_l2_ops)")


def recall(db: psycopg.Connection[Any], rows: Vectors, queries: Vectors) -> float:
    plan = str(db.execute(f"EXPLAIN {SEARCH}", [queries[0]]).fetchall())
    if INDEX not in plan:
        raise SystemExit(f"the search does not use the index: {plan}")
    hits = 0
    for query in queries:
        exact = np.linalg.norm(rows - query, axis=1).argsort()[:K].tolist()
        hits += len({key for (key,) in db.execute(SEARCH, [query])}.intersection(exact))
    return hits / (K * len(queries))


def main() -> None:
    stored, command = np.load(GIVEN["file"]), None
    with Servers() as servers:
        if sys.argv[1] == "alluvium":
            url, command = servers.alluvium(1)
        else:
            programs = installed("pgvector/bin/postgres", "ALLUVIUM_TEST_PGVECTOR").parent
            url = servers.postgres("pgvector", "--enable_seqscan=off", programs=programs)
        with psycopg.connect(url, password=PASSWORD, autocommit=True) as db:
            fill(db, stored["rows"])
            if command:
                command("optimize", "items")
                if db.execute("SELECT coverage FROM system.indexes").fetchall() != [(1.0,)]:
                    raise SystemExit("the index does not cover the table")
            found = recall(db, stored["rows"], stored["queries"])
        answer(100 * found, peak=peak_bytes(servers.pids[0]))


main()
