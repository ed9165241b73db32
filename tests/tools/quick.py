"""Runs one dbt build against a single node, and restores its pg_dump in PostgreSQL.

Usage: quick.py ALLUVIUM_BINARY DBT. run.py uses the same steps on three nodes.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import psycopg
from servers import PASSWORD, Node, Postgres

# What dbt does not create: keys, defaults, an index, a grant, and values that need escapes.
OTHER_OBJECTS = r"""
    CREATE TABLE "MixedCase" (id INT PRIMARY KEY ENFORCED, "order" TEXT DEFAULT 'x' NOT NULL,
        data BYTEA, tags TEXT[], at TIMESTAMPTZ, ratio DOUBLE PRECISION);
    INSERT INTO "MixedCase" VALUES
        (1, E'tab\t, line\n, \\ and é', '\x00ff', ARRAY['a,b', NULL], '2024-01-05 10:00+02', 0.1),
        (2, DEFAULT, NULL, NULL, NULL, 'NaN');
    CREATE VIEW a_count AS SELECT count(*) AS n FROM analytics.paid_orders"""
TOTALS = "SELECT customer_id, sum(amount) FROM analytics.orders GROUP BY 1"
# PostgreSQL's `information_schema` omits materialized views.
LISTED = "table_schema IN ('public', 'analytics') AND table_name <> 'order_totals'"
RELATIONS = f"""SELECT quote_ident(table_schema) || '.' || quote_ident(table_name)
    FROM information_schema.tables WHERE {LISTED}"""
DEFINITIONS = [
    RELATIONS,
    f"""SELECT table_name, column_name, data_type, is_nullable FROM information_schema.columns
        WHERE {LISTED}""",
    "SELECT indexname FROM pg_indexes WHERE schemaname = 'public'",
    "SELECT schemaname, matviewname, hasindexes, ispopulated FROM pg_matviews",
    "SELECT * FROM analytics.order_totals",
    "SELECT obj_description('analytics.revenue'::regclass, 'pg_class')",
    """INSERT INTO "MixedCase" (id) VALUES (3) RETURNING "order" """,
]


def run(words, **options):
    ended = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    assert ended.returncode == 0, ended.stdout[-4000:] + ended.stderr[-4000:]
    return ended


def rows(url, query, **options):
    with psycopg.connect(url, options="-c TimeZone=UTC -c DateStyle=ISO", **options) as connection:
        connection.execute("SET extra_float_digits = 1")
        return sorted(connection.execute(query).fetchall(), key=repr)


def copy_project(directory):
    return shutil.copytree(Path(__file__).with_name("dbt"), directory / "dbt")


def run_dbt(dbt, project, url, *words):
    port = str(psycopg.conninfo.conninfo_to_dict(url)["port"])
    environment = os.environ | {"PGPORT": port, "HOME": str(project.parent), "DO_NOT_TRACK": "1"}
    run([dbt, *words], cwd=project, env=environment)


def grant_revenue(node):
    node.cli("sql", f"CREATE USER viewer PASSWORD '{PASSWORD}'")
    node.cli("sql", "GRANT SELECT ON analytics.revenue TO viewer")


def check_dbt_build(dbt, url, directory):
    # Nothing reads dbt's JSON artifacts here.
    run_dbt(dbt, copy_project(directory), url, "build", "--no-write-json")
    assert rows(url, "SELECT * FROM analytics.revenue") == [(1, "Ada", 19.75, 2)]
    assert rows(url, "SELECT * FROM analytics.order_totals") == rows(url, TOTALS)
    for table in ("orders_by_append", "orders_by_delete_insert", "orders_by_merge"):
        assert rows(url, f"SELECT id FROM analytics.{table}") == [(10,), (11,), (12,)]
    for table in ("customer_history", "order_history"):
        assert rows(url, f"SELECT count(*), count(dbt_valid_to) FROM analytics.{table}") == [(3, 0)]


def check_pg_dump(url, directory):
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute(OTHER_OBJECTS)
    with Postgres() as postgres:
        environment = os.environ | {"PGPASSWORD": PASSWORD}
        script, archive = directory / "dump.sql", directory / "dump.bin"
        for words in (["-f", script], ["-Fc", "-f", archive]):
            assert run([postgres.programs / "pg_dump", url, *words]).stderr == ""
        restore = [postgres.programs / "psql", "-v", "ON_ERROR_STOP=1", "-f", script, postgres.url]
        run(restore, env=environment)
        restore = [postgres.programs / "pg_restore", "--clean", "-d", postgres.url, archive]
        run(restore, env=environment)
        scans = [f"SELECT * FROM {name}" for (name,) in rows(url, RELATIONS)]
        assert len(scans) > 10
        for query in scans + DEFINITIONS:
            restored = rows(postgres.url, query, password=PASSWORD)
            assert repr(restored) == repr(rows(url, query)), (query, restored, rows(url, query))
        for unwanted in ("OWNER TO", "GRANT ", "SCHEMA system", "SCHEMA public", "SET STORAGE"):
            assert unwanted not in script.read_text(), unwanted
        words = ["--table", "analytics.revenue", "--inserts"]
        one = run([postgres.programs / "pg_dump", url, *words]).stdout
        assert one.count("CREATE TABLE") == 1 and "19.75" in one


def main():
    binary, dbt = sys.argv[1:]
    with tempfile.TemporaryDirectory() as directory, Node(binary) as node:
        check_dbt_build(dbt, node.postgres_url, Path(directory))
        grant_revenue(node)
        check_pg_dump(node.postgres_url, Path(directory))


if __name__ == "__main__":
    main()
