"""Runs dbt, pg_dump and other PostgreSQL tools, unmodified, against three nodes.

Usage: run.py ALLUVIUM_BINARY. Each tool connects to another node than the one before.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from itertools import cycle
from pathlib import Path

sys.path.append(str(Path(__file__).parent.with_name("import")))

import catalogs
import libraries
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
RELATIONS = """SELECT quote_ident(table_schema) || '.' || quote_ident(table_name)
    FROM information_schema.tables WHERE table_schema IN ('public', 'analytics')"""
DEFINITIONS = [
    RELATIONS,
    """SELECT table_name, column_name, data_type, is_nullable FROM information_schema.columns
        WHERE table_schema IN ('public', 'analytics')""",
    "SELECT indexname FROM pg_indexes WHERE schemaname = 'public'",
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


def check_dbt(urls, directory):
    project = shutil.copytree(Path(__file__).with_name("dbt"), directory / "dbt")

    def dbt(*commands):
        for command in commands:
            port = str(psycopg.conninfo.conninfo_to_dict(next(urls))["port"])
            environment = os.environ | {"PGPORT": port, "HOME": str(directory), "DO_NOT_TRACK": "1"}
            words = [Path(sys.executable).with_name("dbt"), *command.split()]
            run(words, cwd=project, env=environment)

    dbt("seed", "run", "snapshot")
    customers, orders = (project / "seeds" / f"{name}.csv" for name in ("customers", "orders"))
    customers.write_text(customers.read_text().replace("Lyon", "Nice"))
    later = "12,3,40.00,paid,2024-05-01 08:00:00\n13,2,1.00,paid,2024-05-02 08:00:00\n"
    orders.write_text("".join(orders.read_text().splitlines(keepends=True)[:-1]) + later)
    dbt("seed", "run", "snapshot", "test", "docs generate")

    def analytics(columns, table):
        return rows(next(urls), f"SELECT {columns} FROM analytics.{table}")

    assert analytics("customer_id, total", "revenue") == [(1, 19.75), (2, 1.0), (3, 40.0)]
    paid = [(order, "paid") for order in range(10, 14)]
    assert analytics("id, status", "orders_by_merge") == paid
    assert analytics("id, status", "orders_by_delete_insert") == paid
    assert analytics("id, status", "orders_by_append") == sorted([*paid, (12, "open")])
    history = analytics("city, dbt_valid_to IS NULL", "customer_history WHERE id = 1")
    assert history == [("Lyon", False), ("Nice", True)]
    assert analytics("count(*), count(dbt_valid_to)", "order_history") == [(5, 1)]
    catalog = json.loads((project / "target" / "catalog.json").read_text())
    revenue = catalog["nodes"]["model.shop.revenue"]
    assert list(revenue["columns"]) == catalogs.REVENUE
    assert revenue["metadata"]["comment"] == "Paid amounts by customer."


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
        one = run([postgres.programs / "pg_dump", url, "--table", "analytics.revenue"]).stdout
        assert one.count("CREATE TABLE") == 1 and "19.75" in one


def main():
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        first = stack.enter_context(Node(sys.argv[1], peer=True))
        others = [stack.enter_context(Node(sys.argv[1], peer=True, first=first)) for _ in range(2)]
        urls = cycle(node.postgres_url for node in (first, *others))
        check_dbt(urls, directory)
        first.cli("sql", f"CREATE USER viewer PASSWORD '{PASSWORD}'")
        first.cli("sql", "GRANT SELECT ON analytics.revenue TO viewer")
        for check in (*libraries.CHECKS, *catalogs.CHECKS):
            check(next(urls))
        check_pg_dump(next(urls), directory)


if __name__ == "__main__":
    main()
