"""TPC-DS: generates the data, checks Alluvium's results against DuckDB's, and times DuckDB.

The queries come from DuckDB's `tpcds` extension at run time.
"""

import json
import math
import subprocess
import sys
import time
from decimal import Decimal
from importlib.resources import files
from pathlib import Path

from exchange import absent, answer, median, params

try:
    import duckdb
    import pyarrow as pa

    EXTENSIONS = Path(str(files("duckdb_extension_tpcds")))
except ModuleNotFoundError as error:
    absent(error)

Row = tuple[object, ...]
# DuckDB divides decimals in double precision. Alluvium keeps at least six decimal places.
TOLERANCE = 1e-4


def generate(directory: Path, given: dict[str, str]) -> None:
    program, output = Path(sys.executable).with_name("tpcgen-cli"), directory / "generated"
    options = ["--quiet", "--scale-factor", given["scale"], "--output-dir", str(output)]
    subprocess.run([program, "tpcds", "parquet", *options], check=True)
    connection = duckdb.connect()
    connection.load_extension(str(next(EXTENSIONS.rglob("tpcds.duckdb_extension"))))
    rows = connection.execute("SELECT query FROM tpcds_queries() ORDER BY query_nr").fetchall()
    names = {path.stem for path in output.glob("*.parquet")} - {"dbgen_version"}
    queries = [query for (query,) in rows]
    workload = {"tables": dict.fromkeys(names, ()), "questions": queries, "has_nulls": True}
    (directory / "told.json").write_text(json.dumps(workload), encoding="utf-8")
    answer(0.0)


def connect(directory: Path, threads: str) -> tuple[duckdb.DuckDBPyConnection, list[str]]:
    """Returns DuckDB over Alluvium's files, with PostgreSQL's semantics, and the queries."""
    workload = json.loads((directory / "told.json").read_text(encoding="utf-8"))
    connection = duckdb.connect(config={"threads": threads})
    connection.execute("SET integer_division = true")
    connection.execute("SET default_null_order = 'nulls_last_on_asc_first_on_desc'")
    for name in workload["tables"]:
        connection.read_parquet(f"{directory}/tables/{name}/*.parquet").create_view(name)
    return connection, workload["questions"]


def stored_result(path: Path) -> list[Row]:
    """A result without rows has no file."""
    columns = pa.ipc.open_stream(path.read_bytes()).read_all().columns if path.exists() else []
    return list(zip(*(column.to_pylist() for column in columns), strict=True))


def is_same(found: object, expected: object) -> bool:
    if isinstance(expected, float) and isinstance(found, (int, float, Decimal)):
        # A double such as 41 / 40 is just below its tie, so DuckDB's round(.., 2) rounds it down.
        is_tie = round(expected, 2) == expected and math.isclose(found, expected + 0.01)
        return is_tie or math.isclose(found, expected, abs_tol=TOLERANCE)
    return found == expected


def difference(found: list[Row], expected: list[Row]) -> str | None:
    """Ignores the order of rows, because many of the queries leave ties."""
    if len(found) != len(expected):
        return f"{len(found)} rows instead of {len(expected)}"
    left = list(expected)
    for row in found:
        matches = (it for it in left if len(it) == len(row) and all(map(is_same, row, it)))
        match = next(matches, None)
        if match is None:
            return f"{row} instead of {left[0]}"
        left.remove(match)
    return None


def compare(directory: Path, given: dict[str, str]) -> None:
    connection, queries = connect(directory, given["threads"])
    wrong = []
    for number, query in enumerate(queries, 1):
        found = stored_result(directory / f"answers-alluvium/{number}.arrow")
        if reason := difference(found, connection.execute(query).fetchall()):
            wrong.append(f"query {number}: {reason}")
    if wrong:
        sys.exit("results differ from DuckDB's: " + "; ".join(wrong))
    answer(0.0)


def measure(directory: Path, given: dict[str, str]) -> None:
    connection, queries = connect(directory, given["threads"])
    cold, warm, counts = 0.0, {}, []
    for number, query in enumerate(queries, 1):
        times = []
        for _ in range(int(given["repeats"]) + 1):
            start = time.monotonic()
            rows = connection.execute(query).fetchall()
            times.append((time.monotonic() - start) * 1000)
        cold += times[0]
        warm[f"q{number}"] = median(times[1:])
        counts.append(str(len(rows)))
    answer(sum(warm.values()), ", ".join(counts) + " rows", None, cold=cold, **warm)


if __name__ == "__main__":
    work = {"tpch-generate": generate, "tpch-compare": compare, "tpch-ask": measure}[sys.argv[1]]
    work(Path(params()["dir"]), params())
