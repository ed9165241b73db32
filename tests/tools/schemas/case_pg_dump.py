"""pg_dump and psql: PostgreSQL's dump restores in the server, and the server's dump in both."""

import uuid
from pathlib import Path

from common import Postgres18, drop_schemas, expect, expect_error, rows, run
from psycopg import errors

TABLES = ["customers", "products", "orders", '"Order Lines"', "refunds"]
SCANS = [f"SELECT * FROM tools_store.{it}" for it in [*TABLES, "order_totals", "large_orders"]]
# PostgreSQL 18 also lists NOT NULL here, which is compared with the columns.
CONSTRAINTS = """FROM pg_constraint c JOIN pg_class t ON t.oid = c.conrelid
    JOIN pg_namespace n ON n.oid = t.relnamespace
    WHERE n.nspname = 'tools_store' AND c.contype <> 'n'"""
DEFINITIONS = [
    f"SELECT t.relname, c.conname, c.contype {CONSTRAINTS}",
    f"SELECT c.conname, pg_get_constraintdef(c.oid) {CONSTRAINTS} AND c.contype <> 'c'",
    """SELECT table_name, column_name, ordinal_position, data_type, is_nullable, is_identity,
        identity_generation, column_default IS NULL FROM information_schema.columns
        WHERE table_schema = 'tools_store'
        AND table_name NOT IN ('order_totals', 'large_orders')""",
    """SELECT sequencename, start_value, increment_by, max_value FROM pg_sequences
        WHERE schemaname = 'tools_store'""",
    "SELECT tablename, indexname FROM pg_indexes WHERE schemaname = 'tools_store'",
    """SELECT obj_description('tools_store."Order Lines"'::regclass, 'pg_class'),
        obj_description('tools_store.order_totals'::regclass, 'pg_class'),
        col_description('tools_store.customers'::regclass, 2),
        pg_get_serial_sequence('tools_store.customers', 'id')""",
]
# The text of a CHECK can change in a restore, also in PostgreSQL, so these test what it rejects.
VIOLATIONS = {
    "customers SET id = 1 WHERE id = 2": errors.UniqueViolation,
    "customers SET email = 'ada@example.com' WHERE id = 2": errors.UniqueViolation,
    "products SET code = 'A-1' WHERE id = 101": errors.UniqueViolation,
    '"Order Lines" SET "Line Number" = 1': errors.UniqueViolation,
    "customers SET name = ''": errors.CheckViolation,
    "products SET price = 0": errors.CheckViolation,
    "orders SET status = 'lost'": errors.CheckViolation,
    "orders SET shipped = '2000-01-01 00:00+00'": errors.CheckViolation,
    '"Order Lines" SET quantity = 100': errors.CheckViolation,
    "customers SET name = NULL": errors.NotNullViolation,
    "orders SET id = 77 WHERE id = 2": errors.GeneratedAlways,
}


def contents(url):
    return {query: rows(url, query) for query in SCANS + DEFINITIONS}


def check_restored(url, expected):
    for query, result in expected.items():
        expect(url, query, result)
    for update, error in VIOLATIONS.items():
        expect_error(url, f"UPDATE tools_store.{update}", error)


def insert_with_fresh_ids(url, used):
    """Draws from each sequence. Returns the values, which must be greater than those in `used`."""
    email = f"{uuid.uuid4().hex}@example.com"
    inserts = [
        f"customers (email, name) VALUES ('{email}', 'New') RETURNING id",
        "products (maker, price) VALUES ('New', 1) RETURNING id",
        "orders (customer_id) VALUES (1) RETURNING id, invoice",
    ]
    fresh = [it for insert in inserts for it in rows(url, f"INSERT INTO tools_store.{insert}")[0]]
    assert all(new > old for new, old in zip(fresh, used, strict=True)), (fresh, used)
    return fresh


def check(urls, directory):
    with Postgres18() as postgres:

        def dump(url, name, *words):
            ended = run(postgres.programs / "pg_dump", url, "-f", directory / name, *words)
            assert ended.stderr == "", ended.stderr
            return directory / name

        def restore(url, script):
            drop_schemas(url, "tools_store")
            run(postgres.programs / "psql", "-X", "-v", "ON_ERROR_STOP=1", "-f", script, url)

        restore(postgres.url, Path(__file__).with_name("store.sql"))
        restore(next(urls), dump(postgres.url, "postgresql.sql"))
        check_restored(next(urls), contents(postgres.url))

        # The last values in store.sql. Each node then takes its own block of each sequence.
        restored = [3, 102, 2, 1010]
        drawn = [insert_with_fresh_ids(next(urls), restored) for _ in range(3)]
        used = [max(values) for values in zip(*drawn, strict=True)]

        expected = contents(next(urls))
        ours = dump(next(urls), "ours.sql", "--schema", "tools_store")
        restore(postgres.url, ours)
        restore(next(urls), ours)
        for url in (postgres.url, next(urls)):
            check_restored(url, expected)
            insert_with_fresh_ids(url, used)
            refund = "INSERT INTO tools_store.refunds (order_id, line) VALUES (1, 1) RETURNING id"
            expect(url, refund, [(1,)])
            expect_error(url, refund, errors.UniqueViolation)
