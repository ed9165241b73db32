"""Typed random scalar expressions."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from random import Random

import differences
from tree import Node, commas, optional, some_of, sql
from values import FRACTIONS, LONG_FRACTIONS, MONTHS, is_numeral, quoted, types_of

KINDS = ["int"] * 4 + ["decimal", "double", "text", "timestamp"] * 2
KINDS += ["real", "boolean", "bytea", "date", "time", "timestamptz", "interval"]
DATE_FIELDS = ["year", "quarter", "month", "week", "day", "dow", "doy"]
DATE_PART = f"CAST(extract({{}} FROM {differences.COMMON_ERA}) AS INT)"
EXPONENTS = ["1e2", "1.5e1", "25e-1", "1e-2", "8.8e0"]

# Arguments of these kinds convert implicitly to the kind of the key.
NARROWER = {
    "decimal": ["int"],
    "double": ["int", "decimal", "real"],
    "timestamp": ["date"],
    "timestamptz": ["timestamp", "date"],
}

# Operators and functions by result kind: a template, then the kinds of its arguments. A kind that
# `Expressions.operand` does not know as a literal or as a choice is generated as a value.
OPERATIONS = {
    "int": [
        *((f"({{}} {operator} {{}})", "int", "int") for operator in "++--*"),
        *((f"({{}} {operator} {{}})", "int", "divisor") for operator in "/%"),
        ("(- {})", "int"),
        ("abs({})", "int"),
        ("length({})", "text"),
        ("strpos({}, {})", "text", "text"),
        ("({} - {})", "date", "date"),
        (DATE_PART, "date field", "date|timestamp|timestamptz"),
        ("CAST(extract({} FROM {}) AS INT)", "time field", "time|timestamp|timestamptz"),
        ("CAST({} AS INT)", "boolean"),
        *[("CAST({} AS {})", "int|decimal|decimal|double|real|fraction", "type")] * 3,
    ],
    "decimal": [
        *((f"({{}} {operator} {{}})", "decimal", "decimal|int|fraction") for operator in "+-*"),
        *((f"({{}} {operator} {{}})", "int|fraction", "decimal") for operator in "+-*"),
        ("({} % {})", "decimal", "divisor"),
        ("(- {})", "decimal"),
        ("{}({})", "decimal function", "decimal"),
        ("round({}, {})", "decimal", "count"),
        ("trunc({}, {})", "decimal", "count"),
        *[("CAST({} AS {})", "int|decimal|decimal|fraction|double", "type")] * 3,
    ],
    "double": [
        *(
            (f"({{}} {operator} {{}})", "double", "double|real|int|decimal|fraction")
            for operator in "+-*/"
        ),
        ("(- {})", "double"),
        ("abs({})", "double"),
        ("{}({})", "float rounding", "double"),
        *[("CAST({} AS {})", "int|decimal|real|fraction", "type")] * 2,
    ],
    "real": [
        *(
            (f"({{}} {operator} {{}})", "real", "|".join(differences.OPERANDS_OF_REAL))
            for operator in "+-*"
        ),
        ("(- {})", "real"),
        ("CAST({} AS {})", "int|decimal|double", "type"),
    ],
    "text": [
        ("({} || {})", "text", "text"),
        ("concat({}, {})", "text", "text|int"),
        ("{}({})", "text function", "text"),
        ("substr({}, {}, {})", "text", "count", "count"),
        ("left({}, {})", "text", "divisor"),
        ("right({}, {})", "text", "divisor"),
        ("replace({}, {}, {})", "text", "text", "text"),
        ("CAST({} AS TEXT)", "|".join(differences.CAST_TO_TEXT)),
    ],
    "date": [
        ("({} + {})", "date", "count"),
        ("({} - {})", "date", "count"),
        ("CAST({} AS DATE)", "timestamp|timestamptz"),
    ],
    "time": [("CAST({} AS TIME)", "timestamp")],
    "timestamp": [
        *((f"({{}} {operator} {{}})", "timestamp", "interval|months") for operator in "+-"),
        *((f"({{}} {operator} {{}})", "date", "hours") for operator in "+-"),
        ("date_trunc('{}', {})", "unit", "timestamp"),
        *[("CAST({} AS {})", "timestamp|timestamptz|date", "type")] * 2,
    ],
    "timestamptz": [
        *((f"({{}} {operator} {{}})", "timestamptz", "interval|months") for operator in "+-"),
        ("date_trunc('{}', {})", "unit", "timestamptz"),
        ("CAST({} AS {})", "timestamp|date", "type"),
    ],
    "interval": [
        *[("({} - {})", "timestamp", "timestamp")] * 3,
        ("({} - {})", "timestamptz", "timestamptz"),
        ("({} + {})", "interval", "interval"),
        ("({} - {})", "interval", "interval"),
    ],
}

# Arguments that are picked from a list.
WORDS = {
    "divisor": ["1", "2", "3", "7", "-2"],
    "count": ["0", "1", "2", "3"],
    "date field": DATE_FIELDS,
    "time field": ["hour", "minute"],
    "unit": ["year", "month", "week", "day", "hour", "second"],
    "decimal function": ["abs", "floor", "ceil", "round"],
    "float rounding": differences.FLOAT_ROUNDING,
    "text function": ["upper", "lower", "trim", "reverse"],
    "months": [f"INTERVAL '{text}'" for text in MONTHS],
    "hours": [f"INTERVAL '{text}'" for text in differences.INTERVALS_WITH_TIME],
    "fraction": FRACTIONS * 2 + LONG_FRACTIONS + EXPONENTS,
}


@dataclass(frozen=True)
class Scope:
    """What an expression may refer to: columns, or the keys and aggregates of a group."""

    values: tuple[Node, ...]
    allows_subqueries: bool = False


class Expressions:
    """Generates values. Predicates and subqueries come from the callbacks."""

    def __init__(
        self,
        random: Random,
        predicate: Callable[[Scope, int], Node],
        scalar_subquery: Callable[[Scope, str], Node],
    ):
        self.random = random
        self.predicate = predicate
        self.scalar_subquery = scalar_subquery

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def kind(self, scope: Scope) -> str:
        """Picks a kind, usually one that a value in scope has."""
        if scope.values and self.chance(0.85):
            return self.random.choice(scope.values).kind
        return self.random.choice(KINDS)

    def value(self, scope: Scope, kind: str, depth: int) -> Node:
        if depth <= 0 or self.chance(0.3):
            return self.leaf(scope, kind)
        if scope.allows_subqueries and self.chance(0.06):
            node = self.scalar_subquery(scope, kind)
        elif kind == "boolean":
            node = sql(kind, "({})", self.predicate(scope, depth - 1))
        elif kind not in OPERATIONS or self.chance(0.3):
            node = self.conditional(scope, kind, depth - 1)
        else:
            template, *kinds = self.random.choice(OPERATIONS[kind])
            operands = (self.operand(scope, choices, kind, depth - 1) for choices in kinds)
            node = sql(kind, template, *operands)
        return replace(node, fallbacks=(self.leaf(scope, kind), self.literal(kind)))

    def operand(self, scope: Scope, choices: str, result_kind: str, depth: int) -> Node | str:
        kind = self.random.choice(choices.split("|"))
        if kind == "type":
            return self.random.choice(types_of(result_kind)).name
        if kind in WORDS:
            return self.random.choice(WORDS[kind])
        return self.value(scope, kind, depth)

    def leaf(self, scope: Scope, kind: str) -> Node:
        candidates = [value for value in scope.values if value.kind == kind]
        if candidates and self.chance(0.85):
            return self.random.choice(candidates)
        if kind == "interval" and self.chance(0.6):
            return sql(kind, "({} - {})", *(self.leaf(scope, "timestamp") for _ in range(2)))
        return self.literal(kind)

    def literal(self, kind: str) -> Node:
        """Returns a constant that has its kind in both databases, whatever is beside it."""
        type_ = self.random.choice(types_of(kind))
        value = type_.value(self.random, 0.15)
        if self.chance(0.04):
            text = f"CAST(NULL AS {type_.name})"
        elif kind in ("int", "boolean"):
            text = value
        elif kind == "text":
            text = quoted(value)
        elif kind in ("date", "time", "interval"):
            text = f"{type_.name} {quoted(value)}"
        else:
            text = f"{quoted(value)}::{type_.name}"
        return Node((text,), kind)

    def constant_beside(self, kind: str) -> Node:
        """Returns a constant that takes its type from an operand of `kind`."""
        value = self.random.choice(types_of(kind)).value(self.random, 0.25)
        if self.chance(0.05):
            return Node(("NULL",))
        if kind == "decimal":
            return Node((self.random.choice([value, *self.random.sample(WORDS["fraction"], 1)]),))
        if kind == "double" and is_numeral(value):
            return Node((value,))
        if kind in ("double", "real", "date", "time", "timestamp", "timestamptz"):
            return Node((quoted(value),))
        return self.literal(kind)

    def branch(self, scope: Scope, kind: str, depth: int) -> Node:
        """Returns a value whose common type with one of `kind` is of that kind."""
        if self.chance(0.25):
            return self.constant_beside(kind)
        if kind in NARROWER and self.chance(0.25):
            kind = self.random.choice(NARROWER[kind])
        return self.value(scope, kind, depth)

    def conditional(self, scope: Scope, kind: str, depth: int) -> Node:
        # The shrinker cannot remove the first value, which gives the expression its kind.
        first = self.value(scope, kind, depth)
        others = [self.branch(scope, kind, depth) for _ in range(self.random.choice([1, 1, 2]))]
        form = self.random.choice(["case", "case", "switch", "nullif", "call", "call", "call"])
        if form == "call":
            name = self.random.choice(["coalesce", "coalesce", "greatest", "least"])
            arguments = self.random.sample([first, some_of(others)], 2)
            return sql(kind, "{}({})", name, commas(arguments))
        if form == "nullif":
            return sql(kind, "nullif({}, {})", first, others[0])
        otherwise = optional(" ELSE {}", others[0]) if self.chance(0.8) else ""
        if form == "switch":
            tested = self.kind(scope)
            subject, match = self.leaf(scope, tested), self.branch(scope, tested, 0)
            return sql(kind, "CASE {} WHEN {} THEN {}{} END", subject, match, first, otherwise)
        more = [optional(" WHEN {} THEN {}", self.predicate(scope, 0), v) for v in others[1:]]
        template = "CASE WHEN {} THEN {}{}{} END"
        return sql(kind, template, self.predicate(scope, depth), first, Node((*more,)), otherwise)
