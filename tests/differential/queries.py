"""Random deterministic SELECT statements and subqueries."""

from dataclasses import dataclass, replace
from itertools import count
from random import Random

import differences
from aggregates import Aggregates
from expressions import DATE_FIELDS, NARROWER, Expressions, Scope
from predicates import COMPARISONS, Predicates, predicate
from tables import Table
from tree import Node, commas, optional, sql

JOINS = ["JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN", "CROSS JOIN"]
SET_OPERATORS = ["UNION", "UNION ALL", "EXCEPT", "EXCEPT ALL", "INTERSECT", "INTERSECT ALL"]
CORRELATIONS = ["="] * 5 + ["<", "<>", "IS NOT DISTINCT FROM"]
MAX_NESTING = 2


@dataclass(frozen=True)
class Source:
    """A FROM clause."""

    node: Node
    columns: tuple[Node, ...]
    # Sort keys that tell all rows apart, if there are any.
    unique: list[Node] | None


@dataclass(frozen=True)
class Output:
    """A column of a query. Its tag removes it from every place that lists it."""

    name: str
    kind: str
    tag: object


def columns_of(table: Table, qualifier: str) -> tuple[Node, ...]:
    return tuple(Node((f"{qualifier}.{c.name}",), c.type.kind) for c in table.columns)


class Queries:
    """Generates the queries of one statement."""

    def __init__(self, random: Random, tables: tuple[Table, ...]):
        self.random = random
        self.tables = tables
        self.expressions = Expressions(random, self.condition, self.scalar_subquery)
        self.predicates = Predicates(self.expressions, self.subquery_test)
        self.aggregates = Aggregates(self.expressions)
        self.chance = self.expressions.chance
        self.numbers = count(1)
        self.nesting = 0
        self.lateral_columns: tuple[Node, ...] = ()

    def condition(self, scope: Scope, depth: int) -> Node:
        return self.predicates.generate(scope, depth)

    def statement(self) -> Node:
        if self.chance(0.1):
            return self.inexact_query()
        query, outputs = self.query(is_outermost=True)
        return Node((query, self.ordering(outputs, "ordered") if self.chance(0.3) else ""))

    def query(self, is_outermost: bool = False) -> tuple[Node, list[Output]]:
        source = self.source()
        scope = Scope(source.columns)
        outputs = [
            Output(f"v{next(self.numbers)}", self.expressions.kind(scope), object())
            for _ in range(self.random.choice([1, 2, 2, 3]))
        ]
        query = self.select(source, outputs)
        while self.chance(0.13 if is_outermost else 0.08):
            other = self.select(self.source(), [self.narrowed(output) for output in outputs])
            query = sql("query", "{} {} {}", query, self.random.choice(SET_OPERATORS), other)
        return query, outputs

    def narrowed(self, output: Output) -> Output:
        if output.kind in NARROWER and self.chance(0.2):
            return replace(output, kind=self.random.choice(NARROWER[output.kind]))
        return output

    def ordering(self, outputs: list[Output], kind: str | None = None) -> Node:
        """Returns an ORDER BY of all columns, which makes a LIMIT deterministic."""
        keys = [
            optional("{}{}", output.name, self.aggregates.direction(), tag=output.tag)
            for output in self.random.sample(outputs, len(outputs))
        ]
        limit = optional(f" LIMIT {self.random.choice([0, 1, 1, 2, 3, 5, 10])}")
        offset = optional(f" OFFSET {self.random.randint(1, 3)}") if self.chance(0.2) else ""
        node = optional(" ORDER BY {}{}{}", commas(keys), limit if self.chance(0.7) else "", offset)
        return replace(node, kind=kind)

    def select(self, source: Source, outputs: list[Output]) -> Node:
        scope = Scope(source.columns, self.nesting < MAX_NESTING)
        if self.lateral_columns and self.chance(0.8):
            operator = self.random.choice(CORRELATIONS)
            where = optional(" WHERE {}", self.link(source.columns, self.lateral_columns, operator))
            if self.chance(0.3):
                scope = replace(scope, values=scope.values + self.lateral_columns)
        else:
            where = self.where(scope, 0.65)
        form = self.random.choice(["plain"] * 5 + ["grouped"] * 3 + ["window"] * 2)
        if form == "grouped":
            values, tail = self.grouped(Scope(source.columns), outputs)
        elif form == "window" and source.unique is not None:
            values, tail = self.windowed(source, outputs), ""
        else:
            scope = replace(scope, allows_subqueries=scope.allows_subqueries and self.chance(0.25))
            depth = self.random.choice([0, 1, 2, 2])
            values, tail = [self.expressions.value(scope, o.kind, depth) for o in outputs], ""
        items = commas(
            [
                optional("{} AS {}", value, output.name, tag=output.tag)
                for value, output in zip(values, outputs, strict=True)
            ]
        )
        distinct = optional("DISTINCT ") if self.chance(0.15) else ""
        return sql("query", "SELECT {}{} FROM {}{}{}", distinct, items, source.node, where, tail)

    def where(self, scope: Scope, share: float) -> Node | str:
        if not self.chance(share):
            return ""
        return optional(" WHERE {}", self.condition(scope, self.random.choice([0, 1, 1, 2])))

    def group_keys(self, scope: Scope) -> tuple[list[Node], Node | str]:
        """Returns zero or more keys, and their GROUP BY clause."""
        keys = self.random.sample(scope.values, min(self.random.randint(0, 2), len(scope.values)))
        if keys and self.chance(0.2):
            computed = self.expressions.value(scope, keys[0].kind, 1)
            if any(node in scope.values for node in computed.walk()):
                # An integer constant in its place would be a column position.
                keys[0] = replace(computed, fallbacks=())
        clause = optional(" GROUP BY {}", commas([optional("{}", key) for key in keys]))
        return keys, clause if keys else ""

    def grouped(self, scope: Scope, outputs: list[Output]) -> tuple[list[Node], Node]:
        keys, clause = self.group_keys(scope)
        calls = [self.aggregates.group_value(scope, output.kind) for output in outputs]
        group = Scope((*keys, *calls))
        values = [
            call if self.chance(0.6) else self.expressions.value(group, call.kind, 1)
            for call in calls
        ]
        having = optional(" HAVING {}", self.condition(group, 1)) if self.chance(0.25) else ""
        return values, Node((clause, having))

    def windowed(self, source: Source, outputs: list[Output]) -> list[Node]:
        scope = Scope(source.columns)

        def value(kind: str) -> Node:
            calls = (self.aggregates.window(scope, source.unique) for _ in range(12))
            matching = (call for call in calls if call.kind == kind)
            return next(matching, None) or self.expressions.leaf(scope, kind)

        return [
            value(output.kind)
            if index == 0 or self.chance(0.5)
            else self.expressions.leaf(scope, output.kind)
            for index, output in enumerate(outputs)
        ]

    def inexact_query(self) -> Node:
        """Returns a query with a column that no other part of a statement could use."""
        source = self.source()
        scope = Scope(source.columns)
        keys, tail = [self.random.choice(scope.values)], ""
        form = self.random.choice(["aggregate", "aggregate", "array", "window", "scalar", "scalar"])
        if form == "scalar":
            columns = [self.inexact_scalar(scope)]
        elif form == "window" and source.unique is not None:
            name, call = self.aggregates.inexact(scope)
            columns = [(name, Node((call, self.aggregates.framed(scope, source.unique))))]
        else:
            keys, tail = self.group_keys(scope)
            columns = [
                ("v", self.aggregates.array(scope))
                if form == "array"
                else self.aggregates.inexact(scope)
                for _ in range(2)
            ]
        named = [*(("v", key) for key in keys), *columns]
        items = [optional("{} AS {}", node, f"{name}_{next(self.numbers)}") for name, node in named]
        where = self.where(scope, 0.4)
        return sql(None, "SELECT {} FROM {}{}{}", commas(items), source.node, where, tail)

    def inexact_scalar(self, scope: Scope) -> tuple[str, Node]:
        def value(*kinds: str) -> Node:
            return self.expressions.value(scope, self.random.choice(kinds), 1)

        form = self.random.choice(["quotient", "quotient", "fraction", "extract", "duration"])
        if form == "quotient":
            return "quotient", sql(None, "{} / {}", value("decimal"), value("decimal", "int"))
        if form == "fraction":
            fraction = self.random.choice(differences.FRACTIONS_BESIDE_INTEGERS)
            return "double", sql(None, "{} {} {}", value("int"), self.random.choice("*/"), fraction)
        if form == "duration":
            return "double", sql(None, "extract(epoch FROM {})", value("interval"))
        field = self.random.choice(["second", "second", "epoch", "epoch", *DATE_FIELDS[:3]])
        template = self.random.choice(["extract({} FROM {})"] * 3 + ["extract({} FROM {}) / 4"])
        if field == "year":
            template = template.replace("FROM {}", f"FROM {differences.COMMON_ERA}")
        return "double", sql(None, template, field, value("timestamp", "timestamptz"))

    def source(self) -> Source:
        source = self.relation(tag=None)
        join_counts = [0, 0, 0, 0, 1, 1, 2] if self.nesting == 0 else [0] * 6 + [1]
        for _ in range(self.random.choice(join_counts)):
            tag = object()
            join = self.random.choice(JOINS)
            may_be_lateral = self.nesting < MAX_NESTING and join not in ("RIGHT JOIN", "FULL JOIN")
            is_lateral = may_be_lateral and self.chance(0.2)
            right = self.lateral(source) if is_lateral else self.relation(tag)
            on = "" if join == "CROSS JOIN" else self.join_condition(join, source, right)
            clause = optional(" {} {}{}", join, right.node, on, tag=tag)
            is_unique = source.unique is not None and right.unique is not None
            unique = source.unique + right.unique if is_unique else None
            source = Source(Node((source.node, clause)), source.columns + right.columns, unique)
        return source

    def relation(self, tag: object) -> Source:
        """Returns a table or a derived table. `tag` is that of the join that adds it."""
        alias = f"a{next(self.numbers)}"
        if self.nesting < MAX_NESTING and self.chance(0.15):
            return self.derived(alias, 0.2)
        table = self.random.choice(self.tables)
        key = Node((f"{alias}.id", self.aggregates.direction()), tag=tag)
        return Source(Node((f"{table.name} {alias}",)), columns_of(table, alias), [key])

    def lateral(self, left: Source) -> Source:
        """Returns a query of any form, over tables that are filtered by the columns of `left`."""
        enclosing, self.lateral_columns = self.lateral_columns, left.columns + self.lateral_columns
        derived = self.derived(f"a{next(self.numbers)}", 0.4)
        self.lateral_columns = enclosing
        return replace(derived, node=sql(None, "LATERAL {}", derived.node))

    def derived(self, alias: str, ordered_share: float) -> Source:
        self.nesting += 1
        query, outputs = self.query()
        self.nesting -= 1
        ordering = self.ordering(outputs) if self.chance(ordered_share) else ""
        columns = tuple(Node((f"{alias}.{output.name}",), output.kind) for output in outputs)
        return Source(sql(None, "({}{}) {}", query, ordering, alias), columns, None)

    def link(self, left: tuple[Node, ...], right: tuple[Node, ...], operator: str) -> Node:
        """Returns a comparison of a column of each side."""
        for one in self.random.sample(left, len(left)):
            kind = self.predicates.comparable(one.kind)
            if others := [other for other in right if other.kind == kind]:
                return predicate("{} {} {}", one, operator, self.random.choice(others))
        return predicate("true")

    def join_condition(self, join: str, left: Source, right: Source) -> Node:
        # PostgreSQL needs an equality in a FULL JOIN.
        others = [] if join == "FULL JOIN" else ["IS NOT DISTINCT FROM", "<", "<>"]
        node = self.link(left.columns, right.columns, self.random.choice(["="] * 6 + others))
        if self.chance(0.3):
            more = self.condition(Scope(left.columns + right.columns), 0)
            connective = "OR" if others and self.chance(0.25) else "AND"
            node = predicate("{} {} {}", node, connective, more)
        return sql(None, " ON {}", node)

    def subquery_rows(self, outer: Scope, correlated_share: float) -> tuple[Scope, Node]:
        """Returns the columns of a subquery, and its FROM and WHERE clauses."""
        self.nesting += 1
        source = self.source()
        tests = []
        if self.chance(correlated_share):
            operator = self.random.choice(CORRELATIONS)
            tests.append(self.link(source.columns, outer.values, operator))
        if self.chance(0.4):
            visible = source.columns + (outer.values if tests and self.chance(0.15) else ())
            scope = Scope(visible, self.nesting < MAX_NESTING and self.chance(0.3))
            tests.append(predicate("({})", self.condition(scope, 1)))
        self.nesting -= 1
        test = predicate(" AND ".join("{}" for _ in tests), *tests)
        where = optional(" WHERE {}", test) if tests else ""
        return Scope(source.columns), sql(None, " FROM {}{}", source.node, where)

    def inner_aggregate(self, inner: Scope, kind: str) -> Node:
        call = self.aggregates.group_value(inner, kind)
        return replace(call, fallbacks=(Node(("count(*)",), kind),) if kind == "int" else ())

    def scalar_subquery(self, outer: Scope, kind: str) -> Node:
        if self.chance(0.2):
            inner, rows = self.subquery_rows(outer, 0.6)
            value, direction = self.expressions.leaf(inner, kind), self.aggregates.direction()
            return sql(kind, "(SELECT {}{} ORDER BY 1{} LIMIT 1)", value, rows, direction)
        inner, rows = self.subquery_rows(outer, 0.6)
        call = self.inner_aggregate(inner, kind)
        value = self.expressions.value(Scope((call,)), kind, 1) if self.chance(0.2) else call
        return sql(kind, "(SELECT {}{}{})", value, rows, self.having(inner, 0.1))

    def having(self, inner: Scope, share: float) -> Node | str:
        if not self.chance(share):
            return ""
        call, operator = self.inner_aggregate(inner, "int"), self.random.choice(COMPARISONS)
        return optional(" HAVING {} {} {}", call, operator, self.random.choice("012"))

    def subquery_test(self, outer: Scope) -> Node:
        form = self.random.choice(["exists"] * 3 + ["in"] * 4 + ["quantified"] * 2 + ["scalar"] * 2)
        subject = self.expressions.value(outer, self.expressions.kind(outer), self.chance(0.2))
        kind, operator = self.predicates.comparable(subject.kind), self.random.choice(COMPARISONS)
        if form == "scalar":
            return predicate("{} {} {}", subject, operator, self.scalar_subquery(outer, kind))
        inner, rows = self.subquery_rows(outer, 0.85 if form == "exists" else 0.35)
        if self.chance(0.2):
            keys = optional(" GROUP BY {}", self.random.choice(inner.values))
            tail = Node((keys if self.chance(0.4) else "", self.having(inner, 0.3)))
            query = sql(None, "SELECT {}{}{}", self.inner_aggregate(inner, kind), rows, tail)
        else:
            value = self.expressions.value(inner, kind, self.chance(0.2))
            query = sql(None, "SELECT {}{}", value, rows)
        if form == "exists":
            return predicate("{}EXISTS ({})", self.predicates.negation(), query)
        if form == "in":
            return predicate("{} {}IN ({})", subject, self.predicates.negation(), query)
        quantifier = self.random.choice(["ANY", "ALL"])
        return predicate("{} {} {} ({})", subject, operator, quantifier, query)
