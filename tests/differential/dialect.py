"""Compares the PostgreSQL dialect with PostgreSQL: names, types and values.

Each line of dialect.sql and writes.sql runs on both, and must succeed or fail on both.
"""

import argparse
import sys
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import psycopg
from servers import Alluvium, Postgres

NUMERIC = 1700
LONG = "it's " * 120_000
MANY_ROWS = ", ".join(["(%s::double precision, %s::double precision)"] * 1700)
INSTANT = datetime(2024, 2, 3, 4, 5, tzinfo=UTC)
WALL = INSTANT.replace(tzinfo=None)
WITH_PARAMETERS = [
    ("SELECT id FROM stock ORDER BY %s, id DESC LIMIT %s", [1, 1]),
    ("SELECT id, sum(n) OVER (ORDER BY id ROWS %s PRECEDING) FROM stock", [1]),
    ("SELECT id, ntile(%s) OVER (ORDER BY id) FROM stock", [2]),
    ("SELECT %s, %s, %s::int[], %s::numeric", [date(2024, 1, 2), [1.5], [1], Decimal("1e-12")]),
    ("SELECT id + %s, -%s FROM stock WHERE id = ANY(%s)", [1, -2, [3, 4]]),
    ("SELECT id + %s, -%s FROM stock WHERE id = ANY(%s)", [2, -2, [3, 5]]),
    ("INSERT INTO codes VALUES ('x', %s), ('y', %s || %s)", [LONG, LONG, "\x01"]),
    ("DELETE FROM codes WHERE note IN (%s, %s) RETURNING length(note)", [LONG, LONG + "\x01"]),
    (f"INSERT INTO moved VALUES {MANY_ROWS}", [7] * 3400),
    ("WITH gone AS (DELETE FROM moved WHERE id = %s RETURNING n) SELECT sum(n) FROM gone", [7]),
    ("UPDATE stock SET n = %s FROM moved m WHERE m.id + 2 = stock.id RETURNING m.n", ["5"]),
    ("INSERT INTO times VALUES (%s, %s, %s, %s)", [20, WALL, INSTANT, INSTANT]),
    ("INSERT INTO times (id, at) VALUES (%s, %s)", [21, "2024-02-03 04:05:00"]),
    ("SELECT * FROM times WHERE at = %s AND at = %s", ["2024-02-03 04:05:00", WALL]),
]


def outcome(connection, sql, values):
    """Returns what is compared, and the message of an error."""
    try:
        cursor = connection.execute(sql, values)
    except psycopg.Error as error:
        return ("internal" if error.sqlstate in (None, "XX000") else "error"), str(error)
    result = cursor.pgresult
    columns = [(result.fname(nth), result.ftype(nth)) for nth in range(result.nfields)]

    def value(row, nth):
        text = result.get_value(row, nth)
        # A column of decimals has one scale here.
        return round(Decimal(text.decode()), 12) if text and columns[nth][1] == NUMERIC else text

    rows = [repr([value(row, n) for n in range(len(columns))]) for row in range(result.ntuples)]
    return (cursor.statusmessage, columns, sorted(rows)), ""


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("zones", nargs="+", help="each as the operand of SET TIME ZONE")
    options = parser.parse_args()
    files = [Path(__file__).with_name(name) for name in ("dialect.sql", "writes.sql")]
    lines = [line for file in files for line in file.read_text().splitlines()]
    script = [(line, None) for line in lines if not line.startswith("--")]
    failures = 0
    with Postgres() as postgres, Alluvium(options.binary) as alluvium:
        alluvium.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        for zone in options.zones:
            start = [(f"SET TIME ZONE {zone}", None)]
            end = [("DROP TABLE docs, codes, prices, times, stock, moved CASCADE", None)]
            for sql, values in start + script + start + WITH_PARAMETERS + end:
                theirs, ours = (outcome(it.connection, sql, values) for it in (postgres, alluvium))
                if theirs[0] != ours[0]:
                    failures += 1
                    print(f"{zone}: {sql[:200]}\n  expected {theirs}\n  got      {ours}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
