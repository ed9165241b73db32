"""A node with `--memory 1GiB` under costly queries and ordinary load.

It is killed as soon as it has had more than 1 GiB resident. ALLUVIUM_SOAK_SECONDS sets the length.
"""

import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count, cycle

import psycopg
from test_queries import COSTLY

WIDE = "(SELECT value, lpad(value::text, 300) AS s FROM range(50000000))"
HUNGRY = [
    f"SELECT * FROM {WIDE} a ORDER BY s DESC",
    f"SELECT count(DISTINCT s) FROM {WIDE} a",
    f"SELECT count(*) FROM {WIDE} a JOIN {WIDE} b USING (s)",
    f"SELECT array_agg(s) FROM {WIDE} a",
    "SELECT length(repeat('x', 250000000))",
    "SELECT * FROM sorted",
]


def test_ordinary_requests_succeed_within_the_budget(serve):
    node = serve("--memory", "1GiB")
    node.sql("CREATE TABLE t (id bigint PRIMARY KEY, n bigint, s text)")
    node.sql(f"CREATE VIEW sorted AS SELECT DISTINCT s, count(*) FROM {WIDE} a GROUP BY s")
    end = time.monotonic() + int(os.environ.get("ALLUVIUM_SOAK_SECONDS", "40"))

    def costly(queries):
        with node.connect(options="-c statement_timeout=3s") as client:
            for query in cycle(queries):
                if end < time.monotonic() or client.closed:
                    return
                with suppress(psycopg.Error):
                    client.execute(query)

    def ordinary(sign):
        with node.connect() as client:
            for done in count(1):
                key = [sign * done]
                client.execute("INSERT INTO t VALUES (%s, 0, repeat('x', 1000))", key)
                client.execute("UPDATE t SET n = n + 1 WHERE id = %s", key)
                assert client.execute("SELECT n FROM t WHERE id = %s", key).fetchall() == [(1,)]
                if done % 20 == 0:
                    grouped = f"SELECT n, count(*) FROM t WHERE 0 < id * {sign} GROUP BY n"
                    assert client.execute(grouped).fetchall() == [(1, done)]
                if end < time.monotonic():
                    return 3 * done + done // 20

    with ThreadPoolExecutor(6) as pool:
        clients = [pool.submit(costly, it) for it in (COSTLY.values(), HUNGRY, HUNGRY[::-1])]
        clients += [pool.submit(ordinary, sign) for sign in (1, -1)]
        while not all(it.done() for it in clients):
            peak = int(re.search(r"VmHWM:\s*(\d+)", node.proc("status"))[1]) // 1024
            if peak >= 1024:
                node.kill()
            assert peak < 1024
            time.sleep(0.1)
        print(f"{sum(it.result() or 0 for it in clients)} ordinary requests, peak {peak} MiB")
    assert node.alarms() == set()
