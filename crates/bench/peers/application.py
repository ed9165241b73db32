"""Sends the statements of an event-sourced application to a new Alluvium or PostgreSQL."""

import os
import signal
import statistics
import sys
import time
from functools import partial

from exchange import answer, peak_bytes
from servers import GIVEN, SCRATCH, Servers, postgres_programs, sql
from workloads import SCRIPT, await_index, pgbench, read_workload, statements

ROWS = int(GIVEN["rows"])
# A warm-up is one second longer for each so many rows.
WARM_UP_ROWS = 5_000_000
VARIABLES = f"""\\set k random(1, {ROWS})
\\set s random(0, {ROWS // 20 - 1})
\\set new random({ROWS + 1}, {2**62})
"""


def start_alluvium(servers: Servers, setup: list[str]) -> str:
    url, command = servers.alluvium(1)
    for statement in ["ALTER SYSTEM SET dialect = 'postgresql'", *setup]:
        sql(url, statement)
    for table in "events", "accounts", "inbox":
        command("seal", table)
    command("optimize", "accounts")
    return url


def start_postgres(servers: Servers, setup: list[str]) -> str:
    url = servers.postgres("1")
    for statement in [*setup, "VACUUM ANALYZE", "CHECKPOINT"]:
        sql(url, statement)
    return url


def warm_up(url: str, seconds: int, pid: int) -> None:
    send = partial(pgbench, url, "-T", str(seconds + ROWS // WARM_UP_ROWS))
    if "writes" in GIVEN:
        send()
    else:
        await_index(SCRATCH, pid, send)


def start_writes(servers: Servers, url: str, script: str) -> None:
    path = SCRATCH / "writes.sql"
    path.write_text(VARIABLES + script)
    line = ["-n", "-M", "prepared", "-c", "2", "-R", GIVEN["writes"], "-T", "3600", "-f", str(path)]
    servers.start(postgres_programs() / "pgbench", *line, url, stop=signal.SIGKILL)


def main() -> None:
    setup, scripts = read_workload("application.sql")
    start = {"alluvium": start_alluvium, "postgres": start_postgres}[sys.argv[1]]
    with Servers() as servers:
        url, rates, failures = start(servers, statements(setup)), {}, 0
        warming = 0.0
        os.sync()
        if "writes" in GIVEN:
            start_writes(servers, url, scripts["a transaction of three statements"])
        for name, script in scripts.items():
            SCRIPT.write_text(VARIABLES + script)
            begun = time.monotonic()
            connecting = pgbench(url, "-t", "1")[3]
            seconds = int(GIVEN["seconds"]) + round(connecting)
            warm_up(url, seconds, servers.pids[0])
            warming += time.monotonic() - begun
            _, failed, rates[name], _ = pgbench(url, "-T", str(seconds))
            failures += failed
        if "writes" in GIVEN and os.waitpid(servers.pids[-1], os.WNOHANG)[0]:
            raise SystemExit("the writes have ended early")
        mean = statistics.geometric_mean(rates.values())
        answer(mean, None, peak_bytes(servers.pids[0]), failed=failures, warming=warming, **rates)


main()
