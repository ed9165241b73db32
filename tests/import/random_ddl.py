"""Follows a schema of 50 tables on three nodes, under random DDL and kills of both sides.

Every table must end equal to its source, or paused with an alarm after DDL that pauses. The tables
of a ledger get no DDL: they must never show a part of a transaction, and never be repaired.

Usage: python random_ddl.py BINARY postgresql|mariadb|mysql [KILLS] [SEED]
"""

import itertools
import json
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import psycopg
import pymysql
from crash import kill_in_turn
from servers import Mariadb, Mysql, Node, Postgres, wait_for

LEDGER = [f"ledger{it}" for it in range(5)]
CREATE = "CREATE TABLE {t} (id int PRIMARY KEY, n int, note varchar(8))"
# `t` is a table, and `k` a number that no other statement has.
FOLLOWED = [
    "ALTER TABLE {t} ADD c{k} int DEFAULT {k}",
    "ALTER TABLE {t} ALTER n SET DEFAULT {k}",
    "CREATE INDEX i{k} ON {t} (n)",
    "TRUNCATE TABLE {t}",
]
OF_POSTGRES = [
    "ALTER TABLE {t} ALTER n TYPE bigint",
    "ALTER TABLE {t} ALTER n TYPE bigint USING n + {k}",
    "ALTER TABLE {t} ALTER note TYPE varchar({k})",
    "ALTER TABLE {t} REPLICA IDENTITY FULL",
    "VACUUM FULL {t}",
]
OF_MYSQL = [
    "ALTER TABLE {t} MODIFY n bigint",
    "ALTER TABLE {t} DROP n, ADD n bigint DEFAULT {k} AFTER id",
    "ALTER TABLE {t} MODIFY note varchar({k})",
    "OPTIMIZE TABLE {t}",
]
PAUSING = [
    "ALTER TABLE {t} DROP note",
    "ALTER TABLE {t} RENAME TO t{k}",
    "DROP TABLE {t}",
    "DROP TABLE {t}; " + CREATE,
]
CHANGES = [
    "INSERT INTO {t} (id, n) VALUES ({k}, {k})",
    "INSERT INTO {t} (id, note) VALUES ({k}, 'n{k}')",
    "UPDATE {t} SET n = n + 1 WHERE id % 3 = {k} % 3",
    "UPDATE {t} SET id = -id WHERE id % 5 = {k} % 5",
    "DELETE FROM {t} WHERE id % 11 = {k} % 11",
]


class Workload:
    def __init__(self, source, generator):
        self.source, self.generator = source, generator
        self.tables = [f"t{it}" for it in range(45)]
        self.followed = FOLLOWED + (OF_POSTGRES if source.scheme == "postgresql" else OF_MYSQL)
        self.may_pause, self.numbers, self.ddl = set(), itertools.count(100), 0
        source.execute(*(CREATE.format(t=it) for it in LEDGER + self.tables))
        source.execute(*(f"INSERT INTO {it} VALUES (0, 0, 'first')" for it in LEDGER + self.tables))

    def step(self, cursor):
        choose, kind, number = self.generator.choice, self.generator.random(), next(self.numbers)
        table = choose(self.tables)
        if kind < 0.004:
            table, text = f"t{number}", CREATE
            self.tables.append(table)
        elif kind < 0.012:
            text = choose(PAUSING)
            self.may_pause.add(table)
        elif kind < 0.08:
            text = choose(self.followed)
        else:
            one, other = self.generator.sample(LEDGER, 2)
            text = f"BEGIN; UPDATE {one} SET n = n - {number} WHERE id = 0; {choose(CHANGES)}; "
            text += f"INSERT INTO {other} VALUES ({number}, {number}, NULL); COMMIT"
        for statement in text.format(t=table, k=number).split("; "):
            cursor.execute(statement)
        self.ddl += kind < 0.08

    def run(self, done):
        while not done.wait(0.05):
            try:
                with self.source.connect() as connection, connection.cursor() as cursor:
                    while not done.wait(0.05):
                        self.step(cursor)
            # The server was killed, or earlier DDL has removed a table or column.
            except (psycopg.Error, pymysql.Error):
                continue


def read_ledger(nodes, done):
    rows = " UNION ALL ".join(f"SELECT n FROM lake.{it}" for it in LEDGER)
    count = 0
    for node in itertools.cycle(nodes):
        if done.wait(0.3):
            break
        ended = node.attempt("sql", f"SELECT sum(n) AS total FROM ({rows})")
        if ended.returncode == 0:
            assert json.loads(ended.stdout)["rows"] == [{"total": 0}], ended.stdout
            count += 1
    return count


def check_table(source, node, table, exists):
    """Returns whether the table has paused. Otherwise it is equal to its source."""
    own = f"SELECT state FROM system.connectors WHERE dataset = 'lake.{table}'"
    expected = source.execute(f"SELECT * FROM {table} ORDER BY id") if exists else "dropped"

    def difference():
        state = node.rows(own)
        if state == [("paused",)]:
            return None if f'resume lake.{table}"' in node.attempt("status").stdout else "no alarm"
        rows = node.rows(f"SELECT * FROM lake.{table} ORDER BY id") if state else None
        return None if (state, rows) == ([("following",)], expected) else (table, state, rows)

    wait_for(difference, None)
    return node.rows(own) == [("paused",)]


def main(binary, kind, kills="8", seed="1"):
    generator, done = random.Random(int(seed)), threading.Event()
    database = {"postgresql": Postgres, "mariadb": Mariadb, "mysql": Mysql}[kind]
    with ExitStack() as stack:
        source = stack.enter_context(database())
        nodes = [stack.enter_context(Node(binary, peer=True))]
        nodes += [stack.enter_context(Node(binary, peer=True, first=nodes[0])) for _ in range(2)]
        wait_for(lambda: "3 of 3 voters" in nodes[0].attempt("status").stdout)
        workload = Workload(source, random.Random(generator.random()))
        nodes[1].cli("import", "lake", *source.flags(), "--schema", source.schema, "--follow")
        pool = stack.enter_context(ThreadPoolExecutor())
        stack.callback(done.set)
        written, read = pool.submit(workload.run, done), pool.submit(read_ledger, nodes, done)
        kill_in_turn(source, nodes, generator, int(kills))
        done.set()
        written.result()
        assert read.result() and workload.ddl, "nothing was tested"

        listed = "SELECT table_name FROM information_schema.tables WHERE table_schema = "
        there = {it for (it,) in source.execute(f"{listed}'{source.schema}'")}
        members = "SELECT substr(dataset, 6) FROM system.connectors WHERE schema_connector = 'lake'"
        tables = there | {it for (it,) in nodes[0].rows(members)}
        paused = {it for it in sorted(tables) if check_table(source, nodes[0], it, it in there)}
        reasons = nodes[0].rows("SELECT dataset, pause_reason FROM system.connectors")
        assert paused <= workload.may_pause, (paused - workload.may_pause, reasons)
        # A second copy, or a repair, would have hidden a lost change.
        copies = "SELECT dataset FROM system.lineage WHERE kind = 'import' AND dataset ~ 'ledger'"
        assert len(nodes[0].rows(copies)) == len(LEDGER), nodes[0].rows(copies)
        assert not [line for node in nodes for line in node.differences("ledger")]
        print(f"{workload.ddl} DDL statements, {len(tables - paused)} equal, {len(paused)} paused")


if __name__ == "__main__":
    main(*sys.argv[1:])
