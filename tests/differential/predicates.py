"""Random predicates.

A predicate has no parentheses of its own, which tests the precedence of operators.
"""

from collections.abc import Callable
from dataclasses import replace

from expressions import DATE_FIELDS, WORDS, Expressions, Scope
from tree import Node, commas, optional, some_of, sql

COMPARISONS = ["=", "=", "<>", "<", "<=", ">", ">="]
NUMBERS = ["int", "decimal", "real", "double"]
INSTANTS = ["date", "timestamp", "timestamptz"]
PATTERNS = ["a%", "%b", "%b%", "_", "a_", "a_c", "%", "", "ab", "A%", "a\\%", "a\\_c", "%\\\\%"]
ZONES = ["UTC", "Europe/Berlin", "Asia/Tokyo"]


def predicate(template: str, *arguments: Node | str) -> Node:
    return sql("predicate", template, *arguments)


class Predicates:
    def __init__(self, expressions: Expressions, subquery_test: Callable[[Scope], Node]):
        self.expressions = expressions
        self.subquery_test = subquery_test
        self.random = expressions.random
        self.chance = expressions.chance

    def generate(self, scope: Scope, depth: int) -> Node:
        if depth > 0 and self.chance(0.45):
            return self.connective(scope, depth - 1)
        if scope.allows_subqueries and self.chance(0.25):
            return self.subquery_test(scope)
        forms = {
            self.comparison: 12,
            self.distinctness: 3,
            self.in_list: 4,
            self.between: 2,
            self.null_test: 2,
            self.truth_test: 1,
            self.like: 1,
            self.row_comparison: 1.5,
            self.calendar: 1.5,
        }
        (form,) = self.random.choices(list(forms), list(forms.values()))
        return replace(form(scope, min(depth, 2)), fallbacks=(predicate("true"),))

    def connective(self, scope: Scope, depth: int) -> Node:
        left = self.generate(scope, depth)
        if self.chance(0.2):
            return predicate(self.random.choice(["NOT {}", "NOT ({})"]), left)
        template = self.random.choice(["{} {} {}", "({} {} {})"])
        operator = self.random.choice(["AND", "OR"])
        return predicate(template, left, operator, self.generate(scope, depth))

    def comparable(self, kind: str) -> str:
        """Picks a kind that can be compared with `kind`."""
        for family in (NUMBERS, INSTANTS):
            if kind in family and self.chance(0.35):
                return self.random.choice(family)
        return kind

    def counterpart(self, scope: Scope, kind: str, depth: int) -> Node:
        """Returns the other operand of a comparison with a value of `kind`."""
        if kind == "int" and self.chance(0.12):
            return Node((self.random.choice([*WORDS["fraction"], "1.0", "9007199254740992.0"]),))
        if kind == "real" and self.chance(0.2):
            return self.expressions.constant_beside("double")
        if kind == "interval" and self.chance(0.15):
            return Node((self.random.choice(WORDS["months"]),))
        if self.chance(0.45):
            return self.expressions.constant_beside(kind)
        return self.expressions.value(scope, self.comparable(kind), depth)

    def operands(self, scope: Scope, depth: int) -> list[Node]:
        kind = self.expressions.kind(scope)
        pair = [self.expressions.value(scope, kind, depth), self.counterpart(scope, kind, depth)]
        return pair[::-1] if self.chance(0.2) else pair

    def negation(self) -> Node | str:
        return optional("NOT ") if self.chance(0.45) else ""

    def comparison(self, scope: Scope, depth: int) -> Node:
        left, right = self.operands(scope, depth)
        return predicate("{} {} {}", left, self.random.choice(COMPARISONS), right)

    def distinctness(self, scope: Scope, depth: int) -> Node:
        left, right = self.operands(scope, depth)
        return predicate("{} IS {}DISTINCT FROM {}", left, self.negation(), right)

    def in_list(self, scope: Scope, depth: int) -> Node:
        kind = self.expressions.kind(scope)
        subject = self.expressions.value(scope, kind, depth)

        def member() -> Node:
            if self.chance(0.08):
                return Node(("NULL",))
            if self.chance(0.85):
                return self.expressions.constant_beside(kind)
            return self.expressions.branch(scope, kind, 0)

        def test() -> Node:
            members = [member() for _ in range(self.random.choice([1, 2, 3, 4, 6]))]
            return predicate("{} {}IN ({})", subject, self.negation(), some_of(members))

        if self.chance(0.3):
            # Optimizers merge two lists that test the same value.
            return predicate("({} {} {})", test(), self.random.choice(["AND", "OR"]), test())
        return test()

    def between(self, scope: Scope, depth: int) -> Node:
        kind = self.expressions.kind(scope)
        subject = self.expressions.value(scope, kind, depth)
        low, high = (self.counterpart(scope, kind, 0) for _ in range(2))
        return predicate("{} {}BETWEEN {} AND {}", subject, self.negation(), low, high)

    def null_test(self, scope: Scope, depth: int) -> Node:
        subject = self.expressions.value(scope, self.expressions.kind(scope), depth)
        return predicate("{} IS {}NULL", subject, self.negation())

    def truth_test(self, scope: Scope, depth: int) -> Node:
        subject = self.expressions.value(scope, "boolean", depth)
        if self.chance(0.3):
            return predicate("{}", subject)
        truth = self.random.choice(["TRUE", "FALSE", "UNKNOWN"])
        return predicate("{} IS {}{}", subject, self.negation(), truth)

    def like(self, scope: Scope, depth: int) -> Node:
        subject = self.expressions.value(scope, "text", depth)
        operator = self.random.choice(["LIKE", "LIKE", "ILIKE"])
        pattern = self.random.choice(PATTERNS)
        return predicate("{} {}{} '{}'", subject, self.negation(), operator, pattern)

    def row_comparison(self, scope: Scope, _depth: int) -> Node:
        kinds = [self.expressions.kind(scope) for _ in range(self.random.choice([2, 2, 3]))]
        tags = [object() for _ in kinds]

        def row(field: Callable[[Scope, str, int], Node]) -> Node:
            fields = zip(kinds, tags, strict=True)
            return sql(
                None, "({})", commas([optional("{}", field(scope, k, 0), tag=t) for k, t in fields])
            )

        left = row(self.expressions.value)
        if self.chance(0.25):
            rows = some_of([row(self.expressions.value) for _ in range(2)])
            return predicate("{} {}IN ({})", left, self.negation(), rows)
        return predicate("{} {} {}", left, self.random.choice(COMPARISONS), row(self.counterpart))

    def calendar(self, scope: Scope, depth: int) -> Node:
        """Returns a comparison of a date or time value whose type differs in the two databases."""
        operator = self.random.choice(COMPARISONS)
        instant = self.expressions.value(scope, self.random.choice(INSTANTS), depth)
        form = self.random.choice(["extract", "days", "zone"])
        if form == "extract":
            field = self.random.choice(["year", "year", *DATE_FIELDS])
            bounds = ["1969", "2024", "2025", "9999"] if field == "year" else ["1", "2", "3"]
            bound = self.random.choice(bounds)
            return predicate("extract({} FROM {}) {} {}", field, instant, operator, bound)
        if form == "days":
            date = self.expressions.leaf(scope, "date")
            span = self.random.choice([*WORDS["months"], "INTERVAL '1 day'", "INTERVAL '24 hours'"])
            return predicate("{} + {} {} {}", date, span, operator, instant)
        local, zone = self.expressions.leaf(scope, "timestamp"), self.random.choice(ZONES)
        return predicate("({} AT TIME ZONE '{}') {} {}", local, zone, operator, instant)
