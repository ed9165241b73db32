"""A CSV file of flights, of any number of rows."""

import sys
from pathlib import Path

from exchange import ABSENT
from servers import GIVEN, SCRATCH, attempt, run

ROWS = int(GIVEN["rows"])
TOTALS = "SELECT count(*), sum(delay), sum(distance), count(DISTINCT origin) FROM flights"


def write_flights() -> Path:
    """Repeats the sample with new ids and later dates. Another process does it, because a child
    inherits the peak memory of its parent."""
    if attempt(sys.executable, "-c", "import duckdb").returncode:
        print("duckdb", file=sys.stderr)
        sys.exit(ABSENT)
    path = SCRATCH / "flights.csv"
    script = """
import sys, duckdb
sample, rows, path = sys.argv[1:]
duckdb.execute("CREATE TABLE s AS FROM read_parquet(?)", [sample])
size = duckdb.sql("SELECT count(*) FROM s").fetchall()[0][0]
duckdb.sql(f'''SELECT n * {size} + s.rowid + 1 AS id, date + INTERVAL (n * 200) DAY AS date,
    delay, distance, origin, destination FROM range({int(rows) // size + 1}) AS r(n), s
    WHERE id <= {rows} ORDER BY id''').write_csv(path)
"""
    run(sys.executable, "-c", script, GIVEN["sample"], str(ROWS), path)
    return path
