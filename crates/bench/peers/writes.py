"""Fills a table with an enforced random key, copies it and changes it, in Alluvium or DuckDB."""

import sys
import time
from collections.abc import Callable

from exchange import absent, answer, peak_bytes
from servers import GIVEN, SCRATCH, Servers, sql

ROWS = int(GIVEN["rows"])


def rows(series: str) -> str:
    """The multiplier scatters the keys, and repeats none."""
    key = "i * 2654435761 % 4294967296"
    return f"SELECT {key} AS id, i AS n, md5(i::text) AS v FROM generate_series({series}) AS g (i)"


def measure(execute: Callable[[str], str], enforced: str) -> tuple[dict[str, float], str]:
    columns = f"(id BIGINT PRIMARY KEY {enforced}, n BIGINT, v TEXT)"
    execute(f"CREATE TABLE t {columns}")
    statements = {
        "fill": f"INSERT INTO t {rows(f'1, {ROWS}')}",
        "copy": f"BEGIN; CREATE TABLE u {columns}; INSERT INTO u SELECT * FROM t; COMMIT",
        "update": "UPDATE t SET n = n + 1",
        "merge": f"MERGE INTO t USING ({rows(f'1, {2 * ROWS}, 200')}) AS s ON t.id = s.id"
        " WHEN MATCHED THEN UPDATE SET n = 0"
        " WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.n, s.v)",
        "delete": "DELETE FROM t WHERE n % 10 > 0",
    }
    seconds = {}
    for name, statement in statements.items():
        start = time.monotonic()
        execute(statement)
        seconds[name] = time.monotonic() - start
    return seconds, execute("SELECT sum(n) + count(*) + (SELECT count(*) FROM u) FROM t")


def main() -> None:
    if sys.argv[1] == "alluvium":
        with Servers() as servers:
            url = servers.alluvium(1)[0]
            seconds, check = measure(lambda text: sql(url, text), "ENFORCED")
            peak = peak_bytes(servers.pids[0])
    else:
        try:
            import duckdb
        except ModuleNotFoundError as error:
            absent(error)
        with duckdb.connect(str(SCRATCH / "writes.duckdb")) as database:
            database.execute("SET enable_progress_bar = false")
            seconds, check = measure(
                lambda text: "".join(str(row[0]) for row in database.execute(text).fetchall()), ""
            )
        peak = peak_bytes()
    answer(seconds.pop("copy"), check, peak, **seconds)


main()
