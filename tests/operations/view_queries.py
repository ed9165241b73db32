"""Generated queries for materialized views.

Every relation has the same five columns, so any operator can read any other. A query is a template:
`{a}` is a table or a view, with its `AS OF`, and `{a_n}` is the present name of one of its columns.
"""

from dataclasses import dataclass
from random import Random

COLUMNS = ["k", "g", "h", "n", "f"]
ALL = ", ".join(COLUMNS)
CONDITIONS = [
    "n > 2",
    "g IS NULL OR g < 3",
    "h <> 'b'",
    "f <= 1",
    "k % 3 <> 0",
    "h IN ('a', 'c') OR n IS NULL",
]
KEYS = ["g", "g", "h", "k", "g, h", "f", "n"]
JOINS = [
    "l.g = r.k",
    "l.g = r.k",
    "l.k = r.k",
    "l.h = r.h AND l.g = r.g",
    "l.k = r.g AND l.n < r.n",
]
ORDERS = ["k DESC", "n", "n DESC NULLS LAST, k", "h DESC", "f DESC"]
AGGREGATES = {
    "k": ["count(*)", "count(n)", "count(DISTINCT h)", "max(k)", "count(*) FILTER (WHERE n > 3)"],
    "g": ["min(g)", "max(g)", "count(h)", "sum(g)"],
    "h": ["min(h)", "max(h)", "'x'"],
    "n": ["sum(n)", "sum(n)", "max(n)", "min(n)", "sum(DISTINCT n)"],
    "f": ["sum(f)", "max(f)", "0.5::float8", "0.5::float8"],
}
TYPES = {"k": "int", "g": "int", "h": "text", "n": "numeric(14, 2)", "f": "float8"}


@dataclass
class Generator:
    random: Random
    sources: list[str]

    def source(self) -> str:
        name = self.random.choice(self.sources)
        return f"SELECT {', '.join(f'{{{name}_{it}}} AS {it}' for it in COLUMNS)} FROM {{{name}}}"

    def input(self, depth: int, alias: str = "s") -> str:
        is_source = depth == 0 or self.random.random() < 0.45
        return f"({self.source() if is_source else self.query(depth - 1)}) {alias}"

    def query(self, depth: int) -> str:
        operators = [self.filter, self.union, self.distinct, self.window, self.other]
        operators += [self.join, self.aggregate, self.latest] * 3
        return self.random.choice(operators)(depth)

    def filter(self, depth: int) -> str:
        items = self.random.choice([ALL, "k % 4 AS k, g, upper(h) AS h, n, -f AS f"])
        return f"SELECT {items} FROM {self.input(depth)} WHERE {self.random.choice(CONDITIONS)}"

    def union(self, depth: int) -> str:
        sides = (f"SELECT {ALL} FROM {self.input(depth)}" for _ in range(2))
        return self.random.choice([" UNION ALL ", " UNION ALL ", " UNION "]).join(sides)

    def distinct(self, depth: int) -> str:
        return f"SELECT DISTINCT k % 2 AS k, g, h, n, 1::float8 AS f FROM {self.input(depth)}"

    def join(self, depth: int) -> str:
        choice = self.random.choice
        items = ", ".join(f"{choice('lr')}.{it}" for it in COLUMNS)
        left, right = self.input(depth, "l"), self.input(depth, "r")
        if self.random.random() < 0.15:
            return f"SELECT {items} FROM {left}, {right} WHERE {choice(JOINS)}"
        kind = choice(["", "", "", "LEFT", "LEFT", "RIGHT"])
        return f"SELECT {items} FROM {left} {kind} JOIN {right} ON {choice(JOINS)}"

    def aggregate(self, depth: int) -> str:
        choice = self.random.choice
        keys = choice([*KEYS, ""])
        values = {it: it if it in keys else choice(AGGREGATES[it]) for it in COLUMNS}
        items = ", ".join(f"({it})::{TYPES[name]} AS {name}" for name, it in values.items())
        grouping = " GROUP BY " + ", ".join(f"s.{it}" for it in keys.split(", ")) if keys else ""
        having = choice(["", "", "", " HAVING count(*) > 1", " HAVING sum(s.n) > 4"])
        return f"SELECT {items} FROM {self.input(depth)}{grouping}{having}"

    def latest(self, depth: int) -> str:
        """The order is total, so the query has one result."""
        choice = self.random.choice
        keys, order, rows = choice(KEYS), f"{choice(ORDERS)}, {ALL}", self.input(depth)
        if self.random.random() < 0.5:
            return f"SELECT DISTINCT ON ({keys}) {ALL} FROM {rows} ORDER BY {keys}, {order}"
        number = f"row_number() OVER (PARTITION BY {keys} ORDER BY {order}) AS nth"
        kept = choice(["= 1", "= 1", "<= 2", "= 1 AND n > 1"])
        return f"SELECT {ALL} FROM (SELECT *, {number} FROM {rows}) r WHERE nth {kept}"

    def window(self, depth: int) -> str:
        choice = self.random.choice
        call = choice(["rank()", "dense_rank()", "count(*)", "sum(g)", "max(k)"])
        window = f"PARTITION BY {choice(KEYS)} ORDER BY {choice(ORDERS)}"
        return f"SELECT ({call} OVER ({window}))::int AS k, g, h, n, f FROM {self.input(depth)}"

    def other(self, depth: int) -> str:
        """These have no incremental refresh."""
        rows, more = self.input(depth), self.input(0, "r")
        return self.random.choice(
            [
                f"SELECT {ALL} FROM {rows} ORDER BY {ALL} LIMIT 3",
                f"SELECT {ALL} FROM {rows} WHERE g IN (SELECT k FROM {more})",
                f"SELECT s.k, r.g, s.h, r.n, s.f FROM {rows} FULL JOIN {more} ON s.g = r.k",
            ]
        )
