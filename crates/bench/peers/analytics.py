"""Times queries on a table of events, in Alluvium or in DuckDB on Parquet.

Where `analytics.sql` has two statements under a name, the second is DuckDB's.
"""

import math
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

from exchange import absent, answer, median, peak_bytes
from servers import GIVEN, SCRATCH, Servers, sql
from workloads import read_workload, statements

try:
    import duckdb
    import psycopg
except ModuleNotFoundError as error:
    absent(error)

Rows = list[tuple[Any, ...]]

FILE = SCRATCH / "events.parquet"
TABLE = """CREATE TABLE e (
    id BIGINT, visitor INT, ts TIMESTAMPTZ, kind TEXT, price NUMERIC(10, 2), url TEXT, data JSONB
)"""


def is_equal(one: Rows, other: Rows) -> bool:
    left, right = ([float(value) for row in rows for value in row] for rows in (one, other))
    return len(left) == len(right) and all(
        math.isclose(a, b, rel_tol=1e-6) for a, b in zip(left, right, strict=True)
    )


def measure(
    execute: Callable[[str], Rows], queries: dict[str, str], expected: dict[str, Rows]
) -> dict[str, float]:
    """Returns the median milliseconds of each query."""
    medians = {}
    for name, query in queries.items():
        millis = []
        for _ in range(int(GIVEN["repeats"])):
            start = time.perf_counter()
            rows = execute(query)
            millis.append((time.perf_counter() - start) * 1000)
            if not is_equal(rows, expected[name]):
                raise SystemExit(f"{name} returned {rows[:3]}, and DuckDB {expected[name][:3]}")
        medians[name] = median(millis)
    return medians


def measure_alluvium(
    queries: dict[str, str], expected: dict[str, Rows]
) -> tuple[dict[str, float], int]:
    with Servers() as servers:
        url, command = servers.alluvium(1)
        sql(url, "ALTER SYSTEM SET dialect = 'postgresql'")
        sql(url, TABLE)
        for words in ("append", "e", str(FILE)), ("seal", "e"), ("compact", "e"):
            command(*words)
        with psycopg.connect(url, autocommit=True) as client:
            millis = measure(lambda query: client.execute(query).fetchall(), queries, expected)
        return millis, peak_bytes(servers.pids[0])


def main() -> None:
    events, scripts = read_workload("analytics.sql")
    ours, theirs = ({name: statements(it)[n] for name, it in scripts.items()} for n in (0, -1))
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as duck:
        duck.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
        duck.sql(events).write_parquet(str(FILE), compression="zstd")
        duck.read_parquet(str(FILE)).create_view("e")
        expected = {name: duck.execute(query).fetchall() for name, query in theirs.items()}
        if sys.argv[1] == "alluvium":
            millis, peak = measure_alluvium(ours, expected)
        else:
            millis = measure(lambda query: duck.execute(query).fetchall(), theirs, expected)
            peak = peak_bytes()
    answer(statistics.geometric_mean(millis.values()), None, peak, **millis)


main()
