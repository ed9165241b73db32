"""Imports and follows a table of PostgreSQL or MariaDB, with Alluvium or the source's own tools."""

import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from exchange import absent, answer, median, peak_bytes
from flights_csv import ROWS, TOTALS, write_flights
from servers import (
    GIVEN,
    PASSWORD,
    PASSWORD_FILE,
    SCRATCH,
    Servers,
    mariadb_flags,
    port_of,
    run,
    sql,
    wait_until,
)

try:
    import psycopg
    import pymysql
except ModuleNotFoundError as error:
    absent(error)

IS_POSTGRES = GIVEN["source"] == "postgres"
TABLE = f"""CREATE TABLE flights (id bigint PRIMARY KEY,
    date {"timestamp" if IS_POSTGRES else "datetime"}, delay integer, distance integer,
    origin varchar(3), destination varchar(3))"""
TRANSACTIONS_PER_SECOND, UPDATES, INSERTS, DELETES = 100, 29, 10, 10
# Each transaction also writes its number to the row with the id 0.
CHANGES = UPDATES + INSERTS + DELETES + 1
NUMBER = "SELECT delay FROM flights WHERE id = 0"
POLL_SECONDS = 0.01


class Client:
    def __init__(self, url: str) -> None:
        self.connection: Any
        if url.startswith("mysql:"):
            place = {"host": "127.0.0.1", "port": port_of(url), "database": "bench"}
            login = {"user": "bench", "password": PASSWORD, "ssl_disabled": True}
            self.connection = pymysql.connect(autocommit=True, **place, **login)
        else:
            self.connection = psycopg.connect(url, password=PASSWORD, autocommit=True)

    def __call__(self, statement: str) -> list[int]:
        """Returns the first row, if there is one."""
        with self.connection.cursor() as cursor:
            cursor.execute(statement)
            return [int(it or 0) for it in (cursor.description and cursor.fetchone()) or []]


def start_source(servers: Servers) -> str:
    path = write_flights()
    url = servers.postgres("source", "--wal_level=logical") if IS_POSTGRES else servers.mariadb(1)
    source = Client(url)
    source(TABLE)
    if IS_POSTGRES:
        source(f"COPY flights FROM '{path}' CSV HEADER")
        source("VACUUM ANALYZE flights")
        source("CHECKPOINT")
    else:
        dialect = "FIELDS TERMINATED BY ',' IGNORE 1 LINES"
        source(f"LOAD DATA INFILE '{path}' INTO TABLE flights {dialect}")
    source("INSERT INTO flights (id, delay) VALUES (0, 0)")
    os.sync()
    return url


def import_words(url: str) -> list[str]:
    secret = ["--password-file", str(PASSWORD_FILE)]
    return ["import", "flights", "--from", url, "--table", "flights", *secret]


def snapshot(servers: Servers, url: str) -> None:
    target, command = servers.alluvium(1)
    start = time.monotonic()
    command(*import_words(url))
    seconds, peak = time.monotonic() - start, peak_bytes(servers.pids[-1])
    if Client(target)(TOTALS) != Client(url)(TOTALS):
        raise SystemExit("the imported rows differ from the source")
    answer(seconds * 1000, peak=peak)


def dump(_servers: Servers, url: str) -> None:
    start = time.monotonic()
    if IS_POSTGRES:
        sql(url, f"\\copy flights TO '{SCRATCH / 'dump'}'")
    else:
        run("mariadb-dump", *mariadb_flags(url), "--single-transaction", "-r", SCRATCH / "dump")
    answer((time.monotonic() - start) * 1000)


def follow(servers: Servers, url: str) -> None:
    target, command = servers.alluvium(1)
    command(*import_words(url), "--follow")
    measure_lag(servers, url, target)


def replicate(servers: Servers, url: str) -> None:
    target = servers.postgres("replica") if IS_POSTGRES else servers.mariadb(2)
    replica = Client(target)
    if IS_POSTGRES:
        Client(url)("CREATE PUBLICATION p FOR TABLE flights")
        replica(TABLE)
        replica(f"CREATE SUBSCRIPTION s CONNECTION '{url}?password={PASSWORD}' PUBLICATION p")
        ready = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate = 'r'"
    else:
        login = f"master_user = 'bench', master_password = '{PASSWORD}'"
        place = f"master_host = '127.0.0.1', master_port = {port_of(url)}"
        replica(f"CHANGE MASTER TO {place}, {login}")
        replica("START SLAVE")
        ready = "SELECT count(*) FROM information_schema.tables WHERE table_name = 'flights'"
    wait_until("the replica", lambda: replica(ready) == [1] and replica(NUMBER) == [0])
    measure_lag(servers, url, target)


def write(source: Client, count: int) -> tuple[list[float], float]:
    """Returns when each transaction committed, and the changed rows per second."""
    generator, start, committed = random.Random(1), time.monotonic(), []
    for number in range(1, count + 1):
        time.sleep(max(0, start + number / TRANSACTIONS_PER_SECOND - time.monotonic()))
        deleted = range((number - 1) * DELETES + 1, number * DELETES + 1)
        updated = generator.sample(range(deleted.stop, ROWS), UPDATES)
        new = range(ROWS + (number - 1) * INSERTS + 1, ROWS + number * INSERTS + 1)
        rows = ", ".join(f"({key}, '2030-01-01 10:00:00', 1, 500, 'SFO', 'JFK')" for key in new)
        source("BEGIN")
        source(f"UPDATE flights SET delay = delay + 1 WHERE id IN {tuple(updated)}")
        source(f"INSERT INTO flights VALUES {rows}")
        source(f"DELETE FROM flights WHERE id IN {tuple(deleted)}")
        source(f"UPDATE flights SET delay = {number} WHERE id = 0")
        source("COMMIT")
        committed.append(time.monotonic())
    return committed, count * CHANGES / (committed[-1] - start)


def measure_lag(servers: Servers, url: str, target_url: str) -> None:
    source, target = Client(url), Client(target_url)
    count = int(GIVEN["seconds"]) * TRANSACTIONS_PER_SECOND
    deadline, seen = time.monotonic() + 10 * int(GIVEN["seconds"]) + 60, list[float]()
    os.sync()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, source, count)
        while len(seen) < count and time.monotonic() < deadline:
            (number,) = target(NUMBER)
            seen += [time.monotonic()] * (number - len(seen))
            time.sleep(POLL_SECONDS)
        committed, rate = writer.result()
    peak = peak_bytes(servers.pids[-1])
    if target(TOTALS) != source(TOTALS):
        raise SystemExit("the followed rows differ from the source")
    lags = [max(0, after - before) * 1000 for before, after in zip(committed, seen, strict=True)]
    answer(max(lags), peak=peak, median=median(lags), rate=rate)


def main() -> None:
    work = {"import": snapshot, "dump": dump, "follow": follow, "replicate": replicate}[sys.argv[1]]
    with Servers() as servers:
        work(servers, start_source(servers))


main()
