"""Sends the statements of an event-sourced application to a new Alluvium or PostgreSQL."""

import os
import statistics
import sys

from exchange import answer, peak_bytes
from servers import GIVEN, Servers, sql
from workloads import SCRIPT, pgbench, read_workload, statements

ROWS = int(GIVEN["rows"])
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


def main() -> None:
    setup, scripts = read_workload("application.sql")
    start = {"alluvium": start_alluvium, "postgres": start_postgres}[sys.argv[1]]
    with Servers() as servers:
        url, rates, failures = start(servers, statements(setup)), {}, 0
        os.sync()
        for name, script in scripts.items():
            SCRIPT.write_text(VARIABLES + script)
            connecting = pgbench(url, "-t", "1")[3]
            length = "-T", str(int(GIVEN["seconds"]) + round(connecting))
            pgbench(url, *length)
            _, failed, rates[name], _ = pgbench(url, *length)
            failures += failed
        mean = statistics.geometric_mean(rates.values())
        answer(mean, None, peak_bytes(servers.pids[0]), failed=failures, **rates)


main()
