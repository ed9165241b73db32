"""Follows a database on three nodes while it is written to, and kills either side repeatedly.

Usage: python crash.py BINARY postgresql|mysql [KILLS] [SEED]
"""

import itertools
import json
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from servers import Mariadb, Node, Postgres, wait_for

ALL = "SELECT id, balance, note FROM accounts ORDER BY id"


def transaction(cursor, generator, new_keys):
    """Changes several rows, and keeps the sum of all balances at zero."""
    cursor.execute("BEGIN")
    cursor.execute("SELECT id FROM accounts")
    keys = [key for (key,) in cursor.fetchall()]
    amount, kind = generator.randint(1, 99), generator.random()
    if len(keys) < 2 or kind < 0.2:
        # PostgreSQL omits a large value from updates that keep it.
        note = generator.randbytes(generator.choice([2, 2, 2, 3_000])).hex()
        rows = f"({next(new_keys)}, {amount}, '{note}'), ({next(new_keys)}, {-amount}, NULL)"
        cursor.execute(f"INSERT INTO accounts VALUES {rows}")
    else:
        one, other = generator.sample(keys, 2)
        if kind < 0.45:
            cursor.execute(f"SELECT balance FROM accounts WHERE id = {one}")
            (amount,) = cursor.fetchone()
            cursor.execute(f"DELETE FROM accounts WHERE id = {one}")
        else:
            key = next(new_keys) if kind < 0.6 else one
            change = f"id = {key}, balance = balance - {amount}"
            cursor.execute(f"UPDATE accounts SET {change} WHERE id = {one}")
        cursor.execute(f"UPDATE accounts SET balance = balance + {amount} WHERE id = {other}")
    cursor.execute("ROLLBACK" if generator.random() < 0.1 else "COMMIT")


def write(source, generator, done):
    new_keys, count = itertools.count(1), 0
    while not done.is_set():
        try:
            with source.connect() as connection, connection.cursor() as cursor:
                while not done.wait(0.005):
                    transaction(cursor, generator, new_keys)
                    count += 1
                    # Only early, because it would hide a change that was lost before it.
                    if count == 100:
                        cursor.execute("TRUNCATE TABLE accounts")
        except source.errors:
            done.wait(0.1)
    return count


def read(nodes, done):
    """Checks that no node ever shows a part of a transaction, or a key twice."""
    query = "SELECT coalesce(sum(balance), 0) AS total, count(*) - count(DISTINCT id) AS repeated"
    count = 0
    for node in itertools.cycle(nodes):
        if done.wait(0.1):
            break
        ended = node.attempt("sql", f"{query} FROM accounts")
        if ended.returncode == 0:
            assert json.loads(ended.stdout)["rows"] == [{"total": 0, "repeated": 0}], ended.stdout
            count += 1
    return count


def await_progress(node):
    query = "SELECT position FROM system.connectors"

    def position():
        ended = node.attempt("sql", query)
        return json.loads(ended.stdout)["rows"] if ended.returncode == 0 else None

    seen = []
    wait_for(lambda: seen.append(position()) or len({str(it) for it in seen if it}) > 2)


def kill_in_turn(source, nodes, generator, kills):
    for turn in range(kills):
        await_progress(nodes[0])
        time.sleep(generator.random())
        leader = nodes[nodes[0].cli("status")["leader"] - 1]
        victims = [[leader], [source], [leader, source], [generator.choice(nodes)]][turn % 4]
        for victim in victims:
            victim.kill()
        time.sleep(2 * generator.random())
        for victim in victims:
            victim.start()


def main(binary, scheme, kills="12", seed="1"):
    generator, done = random.Random(int(seed)), threading.Event()
    with ExitStack() as stack:
        source = stack.enter_context({"postgresql": Postgres, "mysql": Mariadb}[scheme]())
        nodes = [stack.enter_context(Node(binary, peer=True))]
        nodes += [stack.enter_context(Node(binary, peer=True, first=nodes[0])) for _ in range(2)]
        wait_for(lambda: "3 of 3 voters" in nodes[0].attempt("status").stdout)
        source.execute("CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint, note text)")
        pool = stack.enter_context(ThreadPoolExecutor())
        stack.callback(done.set)
        written = pool.submit(write, source, random.Random(generator.random()), done)
        nodes[1].cli("import", "accounts", *source.flags(), "--table", "accounts", "--follow")
        checked = pool.submit(read, nodes, done)
        kill_in_turn(source, nodes, generator, int(kills))
        done.set()
        transactions, reads, expected = written.result(), checked.result(), source.execute(ALL)
        assert transactions > 100 and reads and expected, (transactions, reads, expected)
        for node in nodes:
            wait_for(lambda node=node: node.rows(ALL), expected)
        # Another copy would have hidden a lost change.
        copies = nodes[0].rows("SELECT count(*) FROM system.lineage WHERE kind = 'import'")
        assert copies == [(1,)], [node.log.read_text()[-3000:] for node in nodes]
        print(f"{transactions} transactions, {reads} reads, {len(expected)} equal rows")


if __name__ == "__main__":
    main(*sys.argv[1:])
