"""Generated materialized views equal their queries as of their positions, under random writes,
definition changes, erasures and kills. `ALLUVIUM_VIEW_SEEDS=7,8` runs other seeds."""

import os
from collections import Counter
from random import Random

import pytest
from support import wait_for
from view_queries import COLUMNS, TYPES, Generator

SEEDS = [int(it) for it in os.environ.get("ALLUVIUM_VIEW_SEEDS", "2,3,4,5").split(",")]
# `c` has no key, and the key of `d` is not enforced.
TABLES = {"a": "PRIMARY KEY", "b": "PRIMARY KEY", "c": "", "d": "PRIMARY KEY NOT ENFORCED"}
VALUES = {
    "k": [str(it) for it in range(1, 13)],
    "g": ["NULL", "1", "2", "3", "4", "5"],
    "h": ["NULL", "'a'", "'b'", "'c'", "''"],
    "n": ["NULL", "0", "1.25", "3", "3.5", "-7", "9"],
    # Their sums are exact in any order.
    "f": ["NULL", "0", "0.5", "1", "-2.25", "4"],
}


class Trial:
    def __init__(self, nodes, seed):
        self.nodes, self.random, self.counts = nodes, Random(seed), Counter()
        self.connect()
        # Each query, and whether the server refreshes it.
        self.views: dict[str, tuple[str, bool]] = {}
        self.tables = {name: name for name in TABLES}
        # The names of the tables' columns since each index.
        self.columns = [(0, {f"{table}_{it}": it for table in TABLES for it in COLUMNS})]
        for name, key in TABLES.items():
            others = ", ".join(f"{it} {TYPES[it]}" for it in COLUMNS[1:])
            self.sql(f"CREATE TABLE {name} (k int {key}, {others})")
            for _ in range(3):
                self.sql(self.insert(name))

    def connect(self):
        self.sessions = [it.connect(prepare_threshold=None) for it in self.nodes]
        self.db = self.sessions[0]

    def sql(self, text):
        print(f"{text};")
        cursor = self.db.execute(text)
        return cursor.description and cursor.fetchall()

    def filled(self, template, index=None):
        names = [names for since, names in self.columns if index is None or since <= index][-1]
        past = f" AS OF {index}" if index else ""
        names = names | {f"{view}_{it}": it for view in self.views for it in COLUMNS}
        names |= {it: self.tables.get(it, it) + past for it in [*self.tables, *self.views]}
        return template.format(**names)

    def create_view(self):
        name, sources = f"v{len(self.views)}", [*TABLES, *TABLES, *list(self.views)[-2:]]
        query = Generator(self.random, sources).query(self.random.choice([0, 0, 1, 1, 2]))
        is_automatic = self.random.random() < 0.25
        settings = " WITH (refresh = '1 second')" * is_automatic
        self.sql(f"CREATE MATERIALIZED VIEW {name}{settings} AS {self.filled(query)}")
        self.views[name] = query, is_automatic

    def insert(self, table):
        choice, keys = self.random.choice, self.random.sample(VALUES["k"], 3)
        rows = (f"({key}, {', '.join(choice(VALUES[it]) for it in COLUMNS[1:])})" for key in keys)
        columns = ", ".join(f"{{{table}_{it}}}" for it in COLUMNS)
        text = f"INSERT INTO {{{table}}} ({columns}) VALUES {', '.join(rows)}"
        return self.filled(text + " ON CONFLICT DO NOTHING" * (TABLES[table] == "PRIMARY KEY"))

    def change(self):
        choice, table = self.random.choice, self.random.choice(list(TABLES))
        tested, column = choice(["k", "k", "g"]), choice(COLUMNS[1:])
        where = f"WHERE {{{table}_{tested}}} = {choice(VALUES[tested])}"
        update = f"UPDATE {{{table}}} SET {{{table}_{column}}} = {choice(VALUES[column])} {where}"
        others = [update, update, f"DELETE FROM {{{table}}} {where}"]
        return choice([self.insert(table), self.insert(table), *map(self.filled, others)])

    def write(self):
        with self.db.transaction():
            for _ in range(self.random.randint(1, 5)):
                self.sql(self.change())

    def store(self):
        name = self.random.choice([*self.tables.values(), *self.views])
        for command in self.random.choice([["seal"], ["seal", "compact"]]):
            print("--", command, name)
            self.nodes[0].cli(command, name)

    def alter(self):
        table, number = self.random.choice(list(TABLES)), self.counts["alter"]
        name, column = self.tables[table], f"{table}_{self.random.choice(COLUMNS)}"
        match self.random.choice(["table", "column", "add", "truncate"]):
            case "table":
                self.tables[table] = f"{table}{number}"
                self.sql(f"ALTER TABLE {name} RENAME TO {self.tables[table]}")
            case "column":
                names, before = self.columns[-1][1], self.sql("SELECT log_index()")[0][0]
                self.sql(f"ALTER TABLE {name} RENAME {names[column]} TO x{number}")
                changed = f"SELECT max(_index) FROM changes('{name}', {before})"
                self.columns.append((self.sql(changed)[0][0], names | {column: f"x{number}"}))
            case "add":
                self.sql(f"ALTER TABLE {name} ADD y{number} int DEFAULT 1")
            case "truncate":
                self.sql(f"TRUNCATE {name}")

    def erase(self):
        table, key = self.tables[self.random.choice("abd")], self.random.choice(VALUES["k"])
        print("-- erase", table, key)
        self.nodes[0].cli("erase", table, "--key", key)
        for name in self.views:
            self.compare(name)

    def kill(self):
        """Some refresh is likely to be on its way."""
        self.write()
        leader = self.nodes[self.nodes[0].cli("status")["leader"] - 1]
        print("-- kill", leader.url)
        leader.kill()
        leader.start()
        for node in self.nodes:
            wait_for(lambda node=node: node.http("/readyz")[0] == 200)
        self.connect()

    def status(self, name):
        columns = "position, last_method, reason, last_error"
        query = f"SELECT {columns} FROM system.materialized_views WHERE name = '{name}'"
        return self.db.execute(query).fetchone()

    def compare(self, name):
        position, method, reason, error = self.status(name)
        rows = Counter(self.db.execute(f"SELECT * FROM {name}").fetchall())
        if self.status(name)[0] != position:
            return self.compare(name)
        query = self.filled(self.views[name][0], position)
        assert rows == Counter(self.db.execute(query).fetchall()), f"{name}, {method}: {query}"
        assert error is None and reason != "applying the changes has failed", query
        self.counts[reason or method] += 1
        return position

    def refresh(self, name, is_awaited=False):
        """A wait ends only once the views at every level below have the writes too."""
        index = self.sql("SELECT log_index()")[0][0]
        query, is_automatic = self.views[name]
        for source in self.views if is_automatic or is_awaited else []:
            if f"{{{source}}}" in query:
                self.refresh(source, is_awaited=True)
        if is_automatic:
            self.sql(f"SELECT wait_for_view('{name}', {index})")
            present = self.sql(self.filled(self.views[name][0]))
            assert Counter(self.sql(f"SELECT * FROM {name}")) == Counter(present)
        else:
            self.sql(f"REFRESH MATERIALIZED VIEW {name}")
            assert index <= self.status(name)[0]

    def run(self, views, steps, faults):
        for _ in range(views):
            self.create_view()
        usual = [self.write] * 10 + [self.store] * 4 + [self.alter, self.create_view]
        plan = self.random.choices(usual, k=steps) + [getattr(self, it) for it in faults]
        for step in self.random.sample(plan, len(plan)):
            self.counts[step.__name__] += 1
            step()
            self.db = self.random.choice(self.sessions)
            for name in self.random.sample(list(self.views), 4):
                self.refresh(name)
                self.compare(name)
            self.compare(self.random.choice(list(self.views)))
        print(self.counts)
        assert self.counts["incremental"] > steps


def test_quick_views_follow_random_changes(serve):
    Trial([serve("--dialect=postgresql")], 1).run(views=8, steps=12, faults=[])


@pytest.mark.parametrize("seed", SEEDS)
def test_views_follow_random_changes_on_one_node(serve, seed):
    node = serve(f"--dialect={['postgresql', 'alluvium'][seed % 2]}")
    Trial([node], seed).run(views=14, steps=50, faults=["erase", "kill"])


def test_views_follow_random_changes_and_leader_kills(cluster):
    nodes = cluster("--dialect=postgresql")
    Trial(nodes, 100 + SEEDS[0]).run(views=10, steps=30, faults=["erase", "kill", "kill", "kill"])
