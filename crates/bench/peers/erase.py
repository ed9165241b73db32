"""Erases one key on three idle nodes, or deletes it with a compaction and an expiry."""

import sys
import time

from exchange import answer, peak_bytes
from servers import GIVEN, Servers


def main() -> None:
    work, rows = sys.argv[1], int(GIVEN["rows"])
    with Servers() as servers:
        _, alluvium = servers.alluvium(3)
        alluvium("sql", "CREATE TABLE people (id BIGINT PRIMARY KEY, name TEXT)")
        people = f"SELECT value, md5(CAST(value AS TEXT)) FROM generate_series(1, {rows})"
        alluvium("sql", f"INSERT INTO people {people}")
        alluvium("sql", "UPDATE people SET name = 'changed' WHERE id = 7")
        alluvium("compact", "people")
        start = time.monotonic()
        if work == "erase":
            alluvium("erase", "people", "--key", "7")
        else:
            alluvium("tombstone", "people", "--key", "7")
            alluvium("compact", "people")
            alluvium("expire", "people")
        milliseconds = 1_000 * (time.monotonic() - start)
        left = alluvium("sql", "SELECT count(*) FROM people", "-o", "csv").split()[-1]
        answer(milliseconds, check=left, peak=peak_bytes(servers.pids[0]))


main()
