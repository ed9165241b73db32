"""Times statements on a few rows of a large table, or of a small one."""

import json
import sys
import time
from collections.abc import Callable
from functools import partial
from hashlib import md5
from pathlib import Path
from uuid import UUID, uuid4

from exchange import absent, answer, median, peak_bytes
from servers import GIVEN, SCRATCH, Servers
from workloads import await_index

try:
    import psycopg
except ModuleNotFoundError as error:
    absent(error)

ROWS, STATEMENTS = int(GIVEN["rows"]), int(GIVEN["statements"])
IS_SMALL = GIVEN["table"] == "small"
KEYS = ROWS // 100 if IS_SMALL else ROWS
# A prime, which scatters consecutive numbers.
SCATTER = 2654435761
DAY_SECONDS = 86400
YEAR_SECONDS = 365 * DAY_SECONDS
IN_DAY = "ts >= '1970-07-20' AND ts < '1970-07-21'"

# Runs the statement with a number, and returns whether its result is right.
Statement = Callable[[int], bool]


def key_of(number: int) -> UUID:
    return UUID(bytes=md5(str(number).encode(), usedforsecurity=False).digest())


def fill_keys(db: psycopg.Connection) -> None:
    db.execute("CREATE TABLE t (id UUID PRIMARY KEY ENFORCED, n BIGINT)")
    db.execute(f"INSERT INTO t SELECT md5(i::text), i FROM generate_series(1, {KEYS}) AS g (i)")


def lookup(db: psycopg.Connection) -> Statement:
    def statement(nth: int) -> bool:
        number = 1 + nth * SCATTER % KEYS
        found = db.execute("SELECT n FROM t WHERE id = %s", [key_of(number)])
        return found.fetchall() == [(number,)]

    return statement


def insert(db: psycopg.Connection) -> Statement:
    return lambda _: db.execute("INSERT INTO t VALUES (%s, 0)", [uuid4()]).rowcount == 1


def check_enforcement(db: psycopg.Connection) -> None:
    try:
        db.execute("INSERT INTO t VALUES (%s, 0)", [key_of(KEYS // 2)])
    except psycopg.errors.UniqueViolation:
        return
    raise SystemExit("a duplicate key was accepted")


def fill_year(db: psycopg.Connection) -> None:
    db.execute("CREATE TABLE t (ts TIMESTAMPTZ, device INT, n BIGINT) CLUSTER BY (ts)")
    rows = f"SELECT to_timestamp(i * {SCATTER} % {YEAR_SECONDS}) AS ts, i % 1000 AS device, i"
    rows += f" FROM generate_series(1, {ROWS}) AS g (i)"
    db.execute(f"INSERT INTO t SELECT * FROM ({rows}) AS r WHERE {IN_DAY if IS_SMALL else True}")


def day(db: psycopg.Connection) -> Statement:
    own = [i for i in range(1, ROWS + 1) if i * SCATTER % YEAR_SECONDS // DAY_SECONDS == 200]
    expected = [(len(own), max(i % 1000 for i in own), sum(own))]
    query = f"SELECT count(*), max(device), sum(n) FROM t WHERE {IN_DAY}"
    return lambda _: db.execute(query).fetchall() == expected


def load(fill: Callable[[psycopg.Connection], None]) -> tuple[Path, dict[str, float]]:
    """Loads a table once for all rounds. Returns its directory, and the seconds of each step."""
    directory = SCRATCH.with_name(f"{fill.__name__}-{GIVEN['table']}")
    seconds = directory / "seconds.json"
    if not seconds.exists():
        directory.mkdir()
        with Servers() as servers:
            url, command = servers.alluvium(1, directory)
            with psycopg.connect(url, autocommit=True) as db:
                fill(db)
                steps = {"compact": timed(lambda: command("compact", "t"))}
                if fill is fill_keys:
                    send = partial(lookup(db), 2 * STATEMENTS)
                    steps["index"] = timed(lambda: await_index(directory, servers.pids[0], send))
            seconds.write_text(json.dumps(steps))
    return directory, json.loads(seconds.read_text())


def timed(step: Callable[[], object]) -> float:
    start = time.monotonic()
    step()
    return time.monotonic() - start


def main() -> None:
    works = {"lookup": (fill_keys, lookup), "insert": (fill_keys, insert), "day": (fill_year, day)}
    fill, prepare = works[sys.argv[1]]
    directory, steps = load(fill)
    with Servers() as servers:
        url, _ = servers.alluvium(1, directory)
        with psycopg.connect(url, autocommit=True, prepare_threshold=0) as db:
            statement, times = prepare(db), []
            for nth in range(2 * STATEMENTS):
                start = time.monotonic()
                if not statement(nth):
                    raise SystemExit(f"statement {nth} has a wrong result")
                times.append((time.monotonic() - start) * 1000)
            if prepare is insert:
                check_enforcement(db)
        peak = peak_bytes(servers.pids[0])
    answer(median(times[STATEMENTS:]), None, peak, first=times[0], **steps)


main()
