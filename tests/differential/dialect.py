"""Compares the PostgreSQL dialect with PostgreSQL: names, types and values.

Each line of the other .sql files runs on both, and must succeed or fail on both.
Each of prepared.sql, except an ALTER, is only described, with its parameters and column sizes.
"""

import argparse
import sys
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import psycopg
from psycopg.types.json import Json, Jsonb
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
    ("SELECT %s || %s, jsonb_build_object('a', %s)", [Jsonb({"a": 1}), Jsonb([2]), Json([3])]),
    ("INSERT INTO kinds (id, doc, note) VALUES (9, %s, %s)", [Jsonb({"b": 1, "a": 2})] * 2),
    ("SELECT doc, note FROM kinds WHERE doc = %s", [Jsonb({"a": 2, "b": 1})]),
    ("SELECT id FROM kinds WHERE day + interval '12 hours' < %s", ["2025-03-08 13:00"]),
    ("SELECT (sum(big) * %s)::int FROM kinds", ["0.19"]),
    ("SELECT left(note, %s), array_append(ids, %s) FROM kinds WHERE %s = ANY(ids)", list("232")),
    ("SELECT at + %s, at > to_timestamp(%s) FROM kinds", ["1 day", "1700000000"]),
]
SOURCES = [
    "CREATE TABLE alone (id int PRIMARY KEY, a text)",
    "BEGIN; CREATE TABLE one (b int, c int); CREATE TABLE two (d int); COMMIT",
    "SELECT a, id, id + 1 FROM alone WHERE id = 1",
    "SELECT x.c, two.*, max(b) FROM (SELECT * FROM one) x LEFT JOIN two ON d = b GROUP BY 1, 2",
    "SELECT b FROM one UNION SELECT d FROM two",
    "DROP TABLE two",
    "ALTER TABLE one RENAME TO other",
    "SELECT c AS renamed FROM other ORDER BY b",
]
ROUNDING = [
    "INSERT INTO thirds (a) VALUES (0.12345678901), (1 / 3.0)",
    "INSERT INTO thirds (c) VALUES ('{0.12345678901}')",
    "COPY thirds (a) FROM STDIN",
    "UPDATE thirds SET b = (1 / 3.0)::float8::numeric",
    "ALTER TABLE thirds ADD COLUMN e numeric DEFAULT 1 / 3.0",
    "ALTER TABLE thirds ADD COLUMN d numeric GENERATED ALWAYS AS (b / 7) STORED",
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


def description(connection, sql):
    result = connection.pgconn.prepare(b"", sql.encode())
    if result.status != psycopg.pq.ExecStatus.COMMAND_OK:
        return result.error_message.decode()
    result = connection.pgconn.describe_prepared(b"")
    parameters = [result.param_type(nth) for nth in range(result.nparams)]
    return parameters, [(result.ftype(nth), result.fmod(nth)) for nth in range(result.nfields)]


def sources(connection, sql):
    """Returns the table and the number of each column of a query."""
    result = connection.execute(sql).pgresult
    name = "SELECT relname FROM pg_class WHERE oid = %s"
    return [
        (connection.execute(name, [result.ftable(nth)]).fetchall(), result.ftablecol(nth))
        for nth in range(result.nfields)
    ]


def check_sources(servers):
    """Tables that one transaction creates get their OIDs in another way."""
    failures = 0
    for sql in SOURCES:
        if not sql.startswith("SELECT"):
            for server in servers:
                server.execute(sql)
            continue
        theirs, ours = (sources(it.connection, sql) for it in servers)
        if theirs != ours:
            failures += 1
            print(f"{sql}\n  expected {theirs}\n  got      {ours}")
    return failures


def check_warnings(connection):
    """Each write that rounds a `numeric` without a size warns once."""
    warnings, failures = [], 0
    connection.execute("CREATE TABLE thirds (a numeric, b numeric, c numeric[])")
    connection.add_notice_handler(lambda it: warnings.append(it.message_primary))
    for sql in ROUNDING:
        warnings.clear()
        if sql.startswith("COPY"):
            with connection.cursor().copy(sql) as copy:
                copy.write("0.12345678901\n" * 2)
        else:
            connection.execute(sql)
        if len(warnings) != 1 or "rounded" not in warnings[0]:
            failures += 1
            print(f"{sql}\n  expected one warning\n  got      {warnings}")
    return failures


def statements(name):
    lines = Path(__file__).with_name(name).read_text().splitlines()
    return [line for line in lines if not line.startswith("--")]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("zones", nargs="+", help="each as the operand of SET TIME ZONE")
    options = parser.parse_args()
    files = ("dialect.sql", "writes.sql", "types.sql", "library.sql")
    script = [(line, None) for name in files for line in statements(name)]
    failures = 0
    with Postgres() as postgres, Alluvium(options.binary) as alluvium:
        alluvium.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        for zone in options.zones:
            start = [(f"SET TIME ZONE {zone}", None)]
            for sql, values in start + script + start + WITH_PARAMETERS:
                theirs, ours = (outcome(it.connection, sql, values) for it in (postgres, alluvium))
                if theirs[0] != ours[0]:
                    failures += 1
                    print(f"{zone}: {sql[:200]}\n  expected {theirs}\n  got      {ours}")
            for sql in statements("prepared.sql"):
                if sql.startswith("ALTER"):
                    postgres.execute(sql)
                    alluvium.execute(sql)
                    continue
                theirs, ours = (description(it.connection, sql) for it in (postgres, alluvium))
                if theirs != ours:
                    failures += 1
                    print(f"{sql}\n  expected {theirs}\n  got      {ours}")
            for server in (postgres, alluvium):
                server.execute("DROP TABLE docs, codes, prices, times, stock, moved, kinds CASCADE")
        failures += check_sources((postgres, alluvium)) + check_warnings(alluvium.connection)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
