"""Refreshes materialized views after 1,000 changes, or appends events beside such views."""

import statistics
import sys
import time

from exchange import absent, answer, peak_bytes
from servers import GIVEN, PASSWORD, Servers, sql
from workloads import SCRIPT, await_idle, pgbench

ROWS = int(GIVEN["rows"])
STREAMS, CUSTOMERS, WARM_UPS, ROUNDS = ROWS // 20, 10_000, 2, 3
SETUP = [
    "CREATE TABLE customers (customer INT PRIMARY KEY, region TEXT)",
    f"INSERT INTO customers SELECT i, 'r' || i % 50 FROM generate_series(0, {CUSTOMERS - 1}) i",
    """CREATE TABLE events (stream INT, version BIGINT, customer INT, amount INT,
        PRIMARY KEY (stream, version))""",
    f"""INSERT INTO events SELECT i % {STREAMS}, i / {STREAMS}, i % {CUSTOMERS}, i % 997
        FROM generate_series(0, {ROWS - 1}) i""",
]
VIEWS = {
    "aggregate": "SELECT stream, count(*) AS n, sum(amount) AS total FROM {} GROUP BY stream",
    "join": "SELECT stream, version, amount, region FROM {} JOIN customers USING (customer)",
    "latest": "SELECT DISTINCT ON (stream) stream, amount FROM {} ORDER BY stream, version DESC",
    "regions": "SELECT region, sum(amount) FROM {} JOIN customers USING (customer) GROUP BY region",
    "filter": "SELECT stream, version FROM {} WHERE amount > 990",
}
REFRESHED = ["aggregate", "join", "latest"]
APPEND = f"""\\set stream random(0, {STREAMS - 1})
\\set version random(100, {2**62})
\\set n random(0, {CUSTOMERS - 1})
INSERT INTO events VALUES (:stream, :version, :n, :n % 997)
"""


def changes(nth: int) -> list[str]:
    """Each round changes other versions of streams that are spread over the table."""

    def streams(count: int) -> str:
        return (
            f"SELECT i * {max(STREAMS // count, 1)} + {nth} FROM generate_series(0, {count - 1}) i"
        )

    return [
        f"INSERT INTO events SELECT s, {20 + nth}, s % {CUSTOMERS}, 1 FROM ({streams(800)}) g (s)",
        f"UPDATE events SET amount = 1000 WHERE version = {nth} AND stream IN ({streams(100)})",
        f"DELETE FROM events WHERE version = {10 + nth} AND stream IN ({streams(100)})",
    ]


def start(servers: Servers, views: dict[str, str], settings: str = "") -> str:
    created = [
        f"CREATE MATERIALIZED VIEW v_{name} {settings} AS {it}" for name, it in views.items()
    ]
    if sys.argv[1] == "postgres":
        url = servers.postgres("1", "--work_mem=256MB")
        for statement in [*SETUP, "VACUUM ANALYZE", *created, "CHECKPOINT"]:
            sql(url, statement)
        return url
    url, command = servers.alluvium(1)
    dialect = "ALTER SYSTEM SET dialect = 'postgresql'"
    for statement in [dialect, *SETUP, *created]:
        sql(
            url,
            f"SET statement_timeout = '30min'; {statement}" if "VIEW" in statement else statement,
        )
    for table in ["events", "customers", *(f"v_{name}" for name in views)]:
        command("seal", table)
    return url


def refresh(servers: Servers) -> None:
    try:
        import psycopg
    except ModuleNotFoundError as error:
        absent(error)

    url = start(servers, {name: VIEWS[name].format("events") for name in REFRESHED})
    times: dict[str, list[float]] = {name: [] for name in REFRESHED}
    # Each refresh of PostgreSQL does the same work.
    rounds = range(WARM_UPS + ROUNDS)
    with psycopg.connect(url, password=PASSWORD, autocommit=True) as client:
        for nth in rounds:
            for statement in changes(nth):
                client.execute(statement)
            for name in REFRESHED if sys.argv[1] == "alluvium" or nth == rounds[-1] else []:
                await_idle(servers.pids[0])
                begun = time.monotonic()
                client.execute(f"REFRESH MATERIALIZED VIEW v_{name}")
                times[name].append(1_000 * (time.monotonic() - begun))
    medians = {name: statistics.median(it[-ROUNDS:]) for name, it in times.items()}
    sums = "(SELECT sum(total + n) FROM v_aggregate) + (SELECT sum(amount) FROM v_join)"
    check = sql(url, f"SELECT ({sums} + (SELECT sum(amount) FROM v_latest))::bigint")
    mean = statistics.geometric_mean(medians.values())
    extras = medians | {"first": statistics.geometric_mean(it[0] for it in times.values())}
    answer(mean, None if "alone" in GIVEN else check, peak_bytes(servers.pids[0]), **extras)


def append(servers: Servers) -> None:
    halves = {f"{it}": f"(SELECT * FROM events WHERE amount % 2 = {it}) e" for it in (0, 1)}
    views = {
        name + nth: it.format(rows) for name, it in VIEWS.items() for nth, rows in halves.items()
    }
    url = start(servers, dict(list(views.items())[: int(GIVEN["views"])]), "WITH (refresh = '1 s')")
    SCRIPT.write_text(APPEND)
    pgbench(url, "-T", GIVEN["seconds"])
    rate = pgbench(url, "-T", GIVEN["seconds"])[2]
    lag = sql(url, "SELECT coalesce(max(lag_seconds), 0) FROM system.materialized_views")
    answer(rate, None, peak_bytes(servers.pids[0]), lag=float(lag))


with Servers() as started:
    (append if "views" in GIVEN else refresh)(started)
