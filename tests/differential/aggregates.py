"""Random aggregate and window function calls whose results do not depend on the order of rows."""

from expressions import Expressions, Scope
from tree import Node, commas, optional, sql

DIRECTIONS = ["", "", " DESC", " NULLS FIRST", " DESC NULLS LAST"]
RANGE_OFFSETS = {
    "int": ["0", "1", "3"],
    "decimal": ["0.5", "1"],
    "double": ["0.5", "1"],
    "date": ["INTERVAL '1 day'"],
    "timestamp": ["INTERVAL '1 hour'", "INTERVAL '1 day'"],
}


class Aggregates:
    def __init__(self, expressions: Expressions):
        self.expressions = expressions
        self.random = expressions.random
        self.chance = expressions.chance

    def direction(self) -> Node:
        return optional(self.random.choice(DIRECTIONS))

    def argument(self, scope: Scope, kind: str) -> Node:
        return self.expressions.value(scope, kind, self.random.choice([0, 0, 1]))

    def filter(self, scope: Scope, share: float) -> Node | str:
        if not self.chance(share):
            return ""
        return optional(" FILTER (WHERE {})", self.expressions.predicate(scope, 0))

    def exact(self, scope: Scope, kind: str, is_window: bool = False) -> Node:
        """Returns an aggregate with a result of `kind`."""
        names = {
            "int": ["count", "count(*)", "sum", "min", "max"],
            "decimal": ["sum", "min", "max"],
            "boolean": ["bool_and", "bool_or"],
            "text": ["min", "max"] if is_window else ["min", "max", "string_agg", "string_agg"],
            # PostgreSQL has no min or max of BYTEA before version 18.
            "bytea": ["first"],
        }
        name = self.random.choice(names.get(kind, ["min", "max"]))
        distinct = optional("DISTINCT ") if not is_window and self.chance(0.2) else ""
        argument = self.argument(scope, self.expressions.kind(scope) if name == "count" else kind)
        filter_ = self.filter(scope, 0.05 if is_window else 0.2)
        if name == "count(*)":
            return sql(kind, "count(*){}", filter_)
        if name == "first":
            order = self.order(scope, argument)
            return sql(kind, "(array_agg({}{}){})[1]", argument, order, filter_)
        if name == "string_agg":
            order = self.order(Scope(()) if distinct else scope, argument)
            return sql(kind, "string_agg({}{}, ','{}){}", distinct, argument, order, filter_)
        return sql(kind, "{}({}{}){}", name, distinct, argument, filter_)

    def group_value(self, scope: Scope, kind: str) -> Node:
        call = self.exact(scope, kind)
        return self.as_integer(call) if kind == "int" else call

    @staticmethod
    def as_integer(call: Node) -> Node:
        """Casts a sum: that of BIGINT is NUMERIC in PostgreSQL, and would divide differently."""
        return sql("int", "CAST({} AS BIGINT)", call) if str(call).startswith("sum") else call

    def order(self, scope: Scope, argument: Node) -> Node:
        """Returns the ORDER BY of an aggregate. Rows that tie have the same argument."""
        keys = self.sort_keys(scope, self.random.choice([0, 1]))
        return sql(None, " ORDER BY {}", commas([*keys, Node((argument, self.direction()))]))

    def sort_keys(self, scope: Scope, count: int) -> list[Node]:
        values = self.random.sample(scope.values, min(count, len(scope.values)))
        return [optional("{}{}", value, self.direction()) for value in values]

    def array(self, scope: Scope) -> Node:
        argument = self.argument(scope, "int")
        order = self.order(scope, argument)
        return sql(None, "array_agg({}{}){}", argument, order, self.filter(scope, 0.2))

    def inexact(self, scope: Scope) -> tuple[str, Node]:
        """Returns a tolerance of `differences.TOLERANCES`, and an aggregate that needs it."""
        kind = self.random.choice(["int", "decimal", "double", "real"])
        argument = self.argument(scope, kind)
        if kind == "decimal":
            return "quotient", sql(None, "avg({})", argument)
        # Without negative terms nothing cancels, so the relative error stays small.
        name = "avg" if kind == "int" else self.random.choice(["sum", "avg"])
        return "real" if kind == "real" else "double", sql(None, "{}(abs({}))", name, argument)

    def window(self, scope: Scope, unique: list[Node]) -> Node:
        """Returns a window function call. The sort keys `unique` tell all rows apart."""
        kind = self.expressions.kind(scope)
        form = self.random.choice(["aggregate"] * 5 + ["rank", "number", "offset", "position"])
        if form == "rank" or kind == "bytea":
            name = self.random.choice(["rank", "dense_rank"])
            return sql("int", "{}(){}", name, self.over(scope, self.peers(scope), ""))
        if form == "aggregate":
            call = self.exact(scope, kind, is_window=True)
            # Without its OVER, the call is no replacement for the window function.
            node = sql(kind, "{}{}", Node(call.parts), self.framed(scope, unique))
            return self.as_integer(node) if kind == "int" else node
        order = [*self.sort_keys(scope, 1), *unique]
        if form == "number":
            call = self.random.choice(["row_number()", "ntile(3)"])
            return sql("int", "{}{}", call, self.over(scope, order, ""))
        argument = self.argument(scope, kind)
        if form == "offset":
            name = self.random.choice(["lag", "lead"])
            more = self.random.choice(["", ", 2", optional(", 1, {}", self.argument(scope, kind))])
            return sql(kind, "{}({}{}){}", name, argument, more, self.over(scope, order, ""))
        template = self.random.choice(
            ["first_value({}){}", "last_value({}){}", "nth_value({}, 2){}"]
        )
        return sql(
            kind, template, argument, self.over(scope, order, self.frame("ROWS", ["1", "2"]))
        )

    def peers(self, scope: Scope) -> list[Node]:
        return self.sort_keys(scope, self.random.choice([1, 1, 2]))

    def framed(self, scope: Scope, unique: list[Node]) -> Node:
        """Returns the OVER clause of an aggregate."""
        unit = self.random.choice(["ROWS", "ROWS", "RANGE", "GROUPS", "default", "partition"])
        if unit == "partition":
            return self.over(scope, [], "")
        if unit == "default":
            return self.over(scope, self.peers(scope), "")
        if unit == "RANGE":
            key = self.random.choice([v for v in scope.values if v.kind in RANGE_OFFSETS])
            frame = self.frame(unit, RANGE_OFFSETS[key.kind])
            return self.over(scope, [Node((key, self.direction()))], frame)
        order = [*self.sort_keys(scope, 1), *unique] if unit == "ROWS" else self.peers(scope)
        return self.over(scope, order, self.frame(unit, ["0", "1", "1", "2"]))

    def frame(self, unit: str, offsets: list[str]) -> Node:
        bounds = ["UNBOUNDED PRECEDING", "{} PRECEDING", "CURRENT ROW", "{} FOLLOWING"]
        bounds.append("UNBOUNDED FOLLOWING")
        first = self.random.choice([0, 1, 1, 2, 3])
        last = self.random.randint(max(first, 1), 4)
        # Alluvium refuses a frame that ends before it starts. The offsets are in ascending order.
        sizes = sorted(self.random.choices(offsets, k=2), key=offsets.index, reverse=last == 1)
        start, end = bounds[first].format(sizes[0]), bounds[last].format(sizes[1])
        return optional(f" {unit} BETWEEN {start} AND {end}")

    def over(self, scope: Scope, order: list[Node], frame: Node | str) -> Node:
        key = self.random.choice(scope.values)
        partition = optional("PARTITION BY {} ", key) if self.chance(0.5) else ""
        ordering = sql(None, "ORDER BY {}", commas(order)) if order else ""
        return sql(None, " OVER ({}{}{})", partition, ordering, frame)
