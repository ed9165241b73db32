"""Clients on every node race for unique values, generated ids, a row and an advisory lock."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
from common import drop_schemas, execute, expect
from psycopg.errors import SerializationFailure, UniqueViolation

CLIENTS, ROUNDS = 6, 15


def race(url):
    """Returns the ids that it has got, and how many of its row locks have committed."""
    ids, locked = [], 0
    with psycopg.connect(url, autocommit=True, options="-c search_path=tools_race") as db:
        for n in range(ROUNDS):
            ids += db.execute("INSERT INTO mails (mail) VALUES (NULL) RETURNING id").fetchone()
            with suppress(UniqueViolation):
                db.execute("INSERT INTO mails (mail) VALUES (%s)", (f"m{n}",))
            db.execute(
                "INSERT INTO mails (mail) VALUES (%s) ON CONFLICT (mail) DO UPDATE"
                " SET seen = mails.seen + 1",
                (f"upserted{n}",),
            )
            # Only the locks keep two clients from counting the same rows.
            with db.transaction():
                db.execute("SELECT pg_advisory_xact_lock(57)")
                db.execute("INSERT INTO turns SELECT count(*) FROM turns")
            with suppress(SerializationFailure):
                with db.transaction():
                    db.execute("SELECT id FROM guard WHERE id = 1 FOR UPDATE")
                    db.execute("INSERT INTO guarded SELECT count(*) FROM guarded")
                locked += 1
    return ids, locked


def check(urls, _directory):
    url = next(urls)
    drop_schemas(url, "tools_race")
    execute(
        url,
        "CREATE SCHEMA tools_race",
        "SET search_path = tools_race",
        "CREATE TABLE mails (id serial, mail text UNIQUE, seen int DEFAULT 1, PRIMARY KEY (id))",
        "CREATE TABLE turns (n bigint)",
        "CREATE TABLE guarded (n bigint)",
        "CREATE TABLE guard (id int PRIMARY KEY)",
        "INSERT INTO guard VALUES (1)",
    )
    with ThreadPoolExecutor(CLIENTS) as pool:
        results = list(pool.map(race, [next(urls) for _ in range(CLIENTS)]))
    assert len({it for ids, _ in results for it in ids}) == CLIENTS * ROUNDS
    mails = [(f"m{n}", 1) for n in range(ROUNDS)]
    mails += [(f"upserted{n}", CLIENTS) for n in range(ROUNDS)]
    expect(url, "SELECT mail, seen FROM tools_race.mails WHERE mail IS NOT NULL", mails)
    expect(url, "SELECT n FROM tools_race.turns", [(n,) for n in range(CLIENTS * ROUNDS)])
    locked = sum(count for _, count in results)
    assert locked >= ROUNDS
    expect(url, "SELECT n FROM tools_race.guarded", [(n,) for n in range(locked)])

    with psycopg.connect(next(urls), autocommit=True) as holder:
        holder.execute("SELECT pg_advisory_lock(58)")
        expect(next(urls), "SELECT pg_try_advisory_lock(58)", [(False,)])
        # Statements before one Sync share the lock, although none of them begins a transaction.
        with holder.pipeline() as pipeline:
            holder.execute("SELECT pg_advisory_xact_lock(59)")
            assert holder.execute("SELECT 1").fetchone() == (1,)
            expect(next(urls), "SELECT pg_try_advisory_lock(59)", [(False,)])
            pipeline.sync()
            expect(next(urls), "SELECT pg_try_advisory_lock(59)", [(True,)])
    # Well before its lease would end.
    execute(next(urls), "SET lock_timeout = '15s'", "SELECT pg_advisory_lock(58)")
