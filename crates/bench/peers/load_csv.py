"""Loads a CSV file into a new database, with Alluvium or DuckDB. Both infer the types."""

import os
import resource
import subprocess
import sys
import time
from pathlib import Path

from exchange import answer, peak_bytes
from flights_csv import TOTALS, write_flights
from servers import ENVIRONMENT, GIVEN, SCRATCH, run


def with_alluvium(path: Path) -> tuple[float, int, str]:
    """Returns the seconds, the peak memory and the totals."""
    alluvium = [GIVEN["binary"], "--data-dir", str(SCRATCH / "node")]

    def usage(*words: str) -> resource.struct_rusage:
        quiet = subprocess.DEVNULL
        process = subprocess.Popen([*alluvium, *words], env=ENVIRONMENT, stdout=quiet, stderr=quiet)
        _, status, used = os.wait4(process.pid, 0)
        if status != 0:
            raise SystemExit(f"alluvium {words[0]} failed")
        return used

    start = time.monotonic()
    peak = max(usage("load", "flights", str(path)).ru_maxrss, usage("seal", "flights").ru_maxrss)
    seconds = time.monotonic() - start
    return seconds, peak * 1024, run(*alluvium, "sql", TOTALS, "-o", "csv").split()[-1]


def with_duckdb(path: Path) -> tuple[float, int, str]:
    import duckdb

    start = time.monotonic()
    with duckdb.connect(SCRATCH / "flights.duckdb") as database:
        database.execute("SET enable_progress_bar = false")
        database.execute("CREATE TABLE flights AS FROM read_csv(?)", [str(path)])
        database.execute("CHECKPOINT")
        seconds, peak = time.monotonic() - start, peak_bytes()
        return seconds, peak, ",".join(map(str, database.execute(TOTALS).fetchall()[0]))


def main() -> None:
    path = write_flights()
    os.sync()
    seconds, peak, totals = {"alluvium": with_alluvium, "duckdb": with_duckdb}[sys.argv[1]](path)
    answer(seconds * 1000, check=totals, peak=peak, megabytes=path.stat().st_size / 1e6)


main()
