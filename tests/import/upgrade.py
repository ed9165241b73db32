"""Upgrades a node whose connectors have a slot each. Usage: python upgrade.py BINARY RELEASED"""

import sys
from pathlib import Path

from servers import Mariadb, Node, Postgres, wait_for

STATES = "SELECT dataset, state FROM system.connectors ORDER BY dataset"
SLOTS = "SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication"


def upgrade(source, node, binary):
    for table in "abc":
        source.execute(f"CREATE TABLE {table} (id int PRIMARY KEY, note varchar(9))")
        node.cli("import", table, *source.flags(), "--table", table, "--follow")
    node.kill()
    source.execute("INSERT INTO a VALUES (1, 'meanwhile')", "ALTER TABLE c DROP note")
    node.binary = Path(binary).resolve()
    node.start()
    wait_for(lambda: node.rows(STATES), [("a", "following"), ("b", "following"), ("c", "paused")])
    source.execute("INSERT INTO b VALUES (2, 'later')")
    both = "SELECT * FROM a UNION ALL SELECT * FROM b ORDER BY id"
    wait_for(lambda: node.rows(both), [(1, "meanwhile"), (2, "later")])
    if source.scheme == "postgresql":
        wait_for(lambda: len(source.execute(SLOTS)), 1)


def main(binary, released):
    # The released connectors leave no slot free.
    for database in (Postgres(["max_replication_slots=3"]), Mariadb()):
        with database as source, Node(released) as node:
            upgrade(source, node, binary)


if __name__ == "__main__":
    main(*sys.argv[1:])
