"""postgres_fdw in PostgreSQL 18: IMPORT FOREIGN SCHEMA, filtered scans and inserts."""

import remote
from common import Postgres18, execute, expect, expect_error, rows
from psycopg import errors, sql
from psycopg.conninfo import conninfo_to_dict


def options(url, *names):
    given = conninfo_to_dict(url)
    return ", ".join(f"{it} {sql.quote(given[it])}" for it in names if it in given)


def check(urls, _directory):
    remote.create(next(urls))
    url = next(urls)
    with Postgres18() as postgres:
        execute(
            postgres.url,
            "CREATE EXTENSION postgres_fdw",
            f"""CREATE SERVER lake FOREIGN DATA WRAPPER postgres_fdw
                OPTIONS ({options(url, "host", "port", "dbname")})""",
            f"""CREATE USER MAPPING FOR CURRENT_USER SERVER lake
                OPTIONS ({options(url, "user", "password")})""",
            "IMPORT FOREIGN SCHEMA tools_remote FROM SERVER lake INTO public",
        )
        remote.check_scans(lambda query: rows(postgres.url, query), "items")
        plan = str(rows(postgres.url, "EXPLAIN VERBOSE SELECT name FROM items WHERE id = 2"))
        assert "FROM tools_remote.items WHERE ((id = 2))" in plan, plan
        execute(postgres.url, f"INSERT INTO items {remote.NEW_ROWS}")
        expect_error(postgres.url, "INSERT INTO items VALUES (6, 'rope')", errors.UniqueViolation)
        execute(postgres.url, "BEGIN", "INSERT INTO items VALUES (7, 'undone')", "ROLLBACK")
    expect(next(urls), remote.INSERTED, remote.INSERTED_ROWS)
