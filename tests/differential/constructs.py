"""Compares each construct that takes any type with PostgreSQL, for each type of column.

The dialect is `postgresql`. A statement that PostgreSQL refuses is ignored.
"""

import argparse
import sys
from pathlib import Path

from dialect import outcome
from servers import Alluvium, Postgres

UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a1"
# Two stored values, and a literal that equals the first but is spelled differently.
TYPES = {
    "numeric(10, 2)": ("9", "10.5", "9.000"),
    "interval": ("1 hour", "2 days", "60 min"),
    "jsonb": ('{"a": 1}', "[2]", '{"a":1}'),
    "text[]": ("{a}", "{b,NULL}", '{"a"}'),
    "int[]": ("{9}", "{10,1}", "{ 9 }"),
    "uuid": (f"{UUID}1", f"{UUID}2", f"{UUID.upper()}1"),
    "smallint": ("9", "10", "09"),
    "float8": ("9", "10.5", "9e0"),
    "boolean": ("true", "false", "yes"),
    "bytea": ("a", "\\xff", "\\x61"),
    "date": ("2024-01-02", "2024-10-01", "2024-1-2"),
    "time": ("09:00:00", "10:00:00.5", "9:00"),
    "timestamp": ("2024-01-02 00:00:00", "2024-10-01 01:02:03.5", "2024-01-02"),
    "timestamptz": ("2024-01-02 00:00+00", "2024-10-01 01:02+02", "2024-01-02 01:00+01"),
}
# `?` is the literal.
STATEMENTS = """
SELECT coalesce(v, ?), count(*) FROM t GROUP BY 1
SELECT CASE WHEN id = 2 THEN v ELSE ? END, CASE WHEN id = 1 THEN ? ELSE v END FROM t
SELECT max(CASE WHEN id = 2 THEN v ELSE ? END) FROM t
SELECT sum(CASE WHEN id = 1 THEN ? ELSE v END), coalesce(sum(v), ?) FROM t
SELECT id, CASE v WHEN ? THEN 1 END FROM t
SELECT id, nullif(v, ?) FROM t
SELECT greatest(v, ?), least(?, v) FROM t
DELETE FROM t WHERE v NOT BETWEEN ? AND ? AND id = 1
SELECT id, v IS DISTINCT FROM ?, v = ?, ? < v FROM t
SELECT id, v IN (?, ?), v BETWEEN ? AND ? FROM t
SELECT id FROM t WHERE coalesce(v, ?) = ?
SELECT ? IN (SELECT v FROM t), (SELECT v FROM t WHERE id = 1) = ?
SELECT id FROM t WHERE (id, v) = (1, ?)
SELECT id, lag(v, 1, ?) OVER (ORDER BY id) FROM t
SELECT lead(v) OVER w, first_value(v) OVER w, count(*) OVER (PARTITION BY v) FROM t WINDOW w AS (ORDER BY id)
SELECT id, rank() OVER (ORDER BY v), max(v) OVER (ORDER BY id) FROM t
SELECT v FROM t UNION SELECT ?
SELECT ? AS v UNION ALL SELECT v FROM t
SELECT v FROM t EXCEPT SELECT ?
SELECT * FROM (VALUES (CAST(? AS {type})), (?)) AS s
SELECT * FROM t, t u
SELECT coalesce(t.v, u.w), t.v = u.w FROM t LEFT JOIN t u ON t.id < u.id
SELECT v FROM t FULL JOIN (SELECT w AS v FROM t) u USING (v)
SELECT coalesce(v, w), CASE WHEN id = 1 THEN v ELSE w END FROM t
SELECT (SELECT v FROM t WHERE id = 1), (SELECT w FROM t u WHERE u.v >= t.v ORDER BY id LIMIT 1) FROM t
SELECT v, count(DISTINCT w) FROM t GROUP BY ROLLUP (v)
SELECT DISTINCT ON (v) v, w FROM t ORDER BY v
SELECT mode() WITHIN GROUP (ORDER BY v) FROM t WHERE id = 1
SELECT -v FROM t
WITH RECURSIVE r AS (SELECT id, v FROM t UNION SELECT t.id, t.w FROM r JOIN t ON t.id = r.id + 1) SELECT * FROM r
WITH u AS (UPDATE t SET w = coalesce(w, ?) RETURNING coalesce(v, ?) x) SELECT jsonb_typeof(to_jsonb(x)), x FROM u
UPDATE t SET w = u.v FROM t u WHERE u.id = 2 RETURNING t.*
""".strip().splitlines()  # noqa: E501
# What Alluvium refuses for a type.
REFUSED = {"time": "SELECT -v", "text[]": "SELECT mode(", "int[]": "SELECT mode("}


def script(name):
    first, second, literal = (f"'{text}'" for text in TYPES[name])
    rows = f"(1, {first}, NULL), (2, {second}, {first}), (3, NULL, {second})"
    yield f"CREATE TABLE t (id INT PRIMARY KEY, v {name}, w {name})"
    yield f"INSERT INTO t VALUES {rows}"
    yield from (sql.format(type=name).replace("?", literal) for sql in STATEMENTS)
    yield "DROP TABLE t"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    failures = 0
    with Postgres() as postgres, Alluvium(parser.parse_args().binary) as alluvium:
        alluvium.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        for name, sql in ((it, line) for it in TYPES for line in script(it)):
            theirs, ours = (outcome(it.connection, sql, None) for it in (postgres, alluvium))
            expected = "error" if sql.startswith(REFUSED.get(name, ())) else theirs[0]
            if theirs[0] != "error" and ours[0] != expected:
                failures += 1
                print(f"{name}: {sql}\n  expected {theirs}\n  got      {ours}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
