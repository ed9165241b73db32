"""Column types, and the ordinary and edge values of each, as text that both databases parse."""

from dataclasses import dataclass
from decimal import Decimal
from random import Random

import differences


@dataclass(frozen=True)
class Type:
    """A SQL type. Types of one kind are interchangeable in an expression."""

    name: str
    kind: str
    # Few, so that rows have duplicates and predicates match.
    ordinary: tuple[str, ...]
    edges: tuple[str, ...] = ()

    def value(self, random: Random, edge_share: float) -> str:
        is_edge = self.edges and random.random() < edge_share
        return random.choice(self.edges if is_edge else self.ordinary)


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def is_numeral(text: str) -> bool:
    """Whether a number keeps its value without quotes."""
    return text not in ("NaN", "Infinity", "-Infinity", "-0")


def _integer(name: str, bits: int) -> Type:
    limit = 2 ** (bits - 1)
    edges = [97, 100, -128, 32767, 2**24 + 1, 2**31, 2**53, 2**53 + 1, limit - 1, -limit]
    ordinary = ("0", "1", "1", "2", "3", "4", "7", "8", "10", "-1", "-3")
    return Type(name, "int", ordinary, tuple(str(edge) for edge in edges if edge < limit))


WHOLE_NUMBERS = ["0", "1", "2", "3", "8", "-1"]
FRACTIONS = ["0.1", "0.3", "0.5", "1.15", "1.5", "2.5", "-2.5", "7.25", "8.80", "19.99", "-0.05"]
LONG_FRACTIONS = ["1.005", "0.0001", "1234.567", "1234567.89", "123456789012.5", "2147483647.5"]
LONG_FRACTIONS += ["9007199254740993", "16777217", "0.30000000000000004", "0.000000000000000001"]
_NUMBERS = (*WHOLE_NUMBERS, *FRACTIONS)


def _decimal(precision: int, scale: int, name: str = "") -> Type:
    def fits(text: str) -> bool:
        whole, _, fraction = text.lstrip("-0").partition(".")
        return len(whole) <= precision - scale and len(fraction.rstrip("0")) <= scale

    largest = f"{Decimal((0, (9,) * precision, -scale)):f}"
    edges = (*filter(fits, LONG_FRACTIONS), largest, f"-{largest}")
    name = name or f"DECIMAL({precision},{scale})"
    return Type(name, "decimal", tuple(filter(fits, _NUMBERS)), edges)


def _timestamp(name: str, places: int, zones: tuple[str, ...] = ("",)) -> Type:
    """Returns a timestamp type. More than six places means nanoseconds."""

    def fitting(texts: list[str]) -> tuple[str, ...]:
        return tuple(
            text + zone
            for text in texts
            for zone in zones
            if len(text.partition(".")[2]) <= places
            and (places <= 6 or int(text[:4]) in differences.NANOSECOND_YEARS)
            and not (zone not in ("", "+00") and text[:4] in ("0001", "9999"))
        )

    ordinary = ["2024-01-01 00:00:00", "2024-01-01 01:00:00", "2024-01-02 00:00:00"]
    ordinary += ["2024-01-31 12:00:00", "2024-02-29 23:30:00", "2025-03-01 08:00:00"]
    ordinary += [f"2025-03-01 08:00:00.{fraction}" for fraction in ("25", "2501", "2505", "75")]
    edges = [f"1969-12-31 23:59:59{fraction}" for fraction in ("", ".999", ".999999")]
    edges += ["1970-01-01 00:00:00", "1900-01-01 00:00:00", "2261-12-31 00:00:00"]
    edges += ["9999-12-31 00:00:00", "9999-12-31 23:59:59", "0001-01-02 00:00:00"]
    kind = "timestamp" if zones == ("",) else "timestamptz"
    return Type(name, kind, fitting(ordinary), fitting(edges))


_FLOAT_EDGES = ("NaN", "NaN", "-0", "-0", "Infinity", "-Infinity", "16777216", "1e30", "1.2345e-18")
_DOUBLE_EDGES = ("9007199254740992", "0.30000000000000004", "245.62850984430662", "1e308")

INT = _integer("INT", 32)
TYPES = [
    Type("BOOLEAN", "boolean", ("true", "false")),
    _integer("SMALLINT", 16),
    INT,
    _integer("BIGINT", 64),
    Type("REAL", "real", _NUMBERS, _FLOAT_EDGES),
    Type("DOUBLE PRECISION", "double", _NUMBERS, _FLOAT_EDGES + _DOUBLE_EDGES),
    _decimal(4, 1),
    _decimal(12, 2),
    _decimal(18, 4),
    _decimal(20, 0),
    _decimal(38, 18),
    _decimal(*differences.PLAIN_NUMERIC_DIGITS, differences.PLAIN_NUMERIC),
    Type(
        "TEXT",
        "text",
        ("a", "ab", "abc", "b", "B", "Ab", "", "1", "10"),
        (" a", "a ", "a%", "a_c", "a\\b", "it's", "é", "日本", "a\nb", "NULL", "a" * 70 + "z"),
    ),
    Type("BYTEA", "bytea", ("\\x", "\\x00", "\\x61", "\\x6162"), ("\\xff", "\\x80", "\\x6100")),
    Type(
        "DATE",
        "date",
        ("2024-01-01", "2024-01-02", "2024-01-31", "2024-02-29", "2025-03-01"),
        ("1969-12-31", "1970-01-01", "1900-01-01", "9999-12-31", "0001-01-02"),
    ),
    Type(
        "TIME",
        "time",
        ("00:00:00", "08:00:00", "08:00:00.25", "12:00:00", "23:30:00"),
        ("23:59:59.999999", "00:00:00.000001"),
    ),
    _timestamp("TIMESTAMP(0)", 0),
    _timestamp("TIMESTAMP(3)", 3),
    _timestamp("TIMESTAMP(6)", 6),
    _timestamp("TIMESTAMP", 9),
    _timestamp("TIMESTAMPTZ", 9, ("+00", "+01", "-05:00")),
    _timestamp("TIMESTAMPTZ(6)", 6, ("+00", "+05:30")),
]

# No column has this type. Months are apart: '1 month' equals '30 days' but adds differently, so a
# result would depend on which of the two a GROUP BY or a max keeps.
INTERVAL = Type(
    "INTERVAL",
    "interval",
    ("1 day", "24 hours", "1 hour", "36 hours", "30 days", "-1 day", "0 seconds", "1 day 1 hour"),
    ("0.001 seconds", "400 days", "-90 minutes"),
)
MONTHS = ["1 month", "-1 month", "1 year", "1 month 1 day"]


def types_of(kind: str) -> list[Type]:
    """Returns the types of a kind that a cast may name."""
    candidates = [*TYPES, INTERVAL]
    return [t for t in candidates if t.kind == kind and t.name != differences.PLAIN_NUMERIC]
