"""Query results, and their comparison by value whatever their types and spelling."""

import re
from collections import Counter
from dataclasses import dataclass
from datetime import date
from decimal import Decimal, InvalidOperation

from differences import TOLERANCES

# Type OIDs of PostgreSQL.
REAL, DOUBLE, TIME, INTERVAL = 700, 701, 1083, 1186
NUMBERS = {20, 21, 23, REAL, DOUBLE, 1700}
INSTANTS = {1082, 1114, 1184}

INSTANT = re.compile(r"(\d{4,})-(\d\d)-(\d\d)(?: (\d\d:\d\d:[\d.]+))?(?:\+00)?( BC)?")
BC_DATE = re.compile(r"(\d{4,})(-\d\d-\d\d) BC")
DURATION = re.compile(
    r"(?:([-+]?\d+) years? ?)?(?:([-+]?\d+) mons? ?)?(?:([-+]?\d+) days? ?)?"
    r"(?:([-+]?)(\d+:\d\d:[\d.]+))?"
)
DAY_SECONDS, DAYS_IN_400_YEARS = 86_400, 146_097

Value = Decimal | str | None
Tolerance = tuple[Decimal, Decimal] | None


@dataclass(frozen=True)
class Result:
    """The rows of a query in text format, and the row count of the statement."""

    names: list[str]
    types: list[int]
    rows: list[tuple[str | None, ...]]
    count: int


def are_same(expected: Result, actual: Result, is_ordered: bool) -> bool:
    """Compares a result of Alluvium with that of PostgreSQL, whose types decide how."""
    shapes = [(len(r.types), len(r.rows), r.count) for r in (expected, actual)]
    if shapes[0] != shapes[1]:
        return False
    tolerances = list(map(_tolerance, expected.names, expected.types))
    wanted, found = (
        [tuple(map(_parse, row, expected.types)) for row in result.rows]
        for result in (expected, actual)
    )

    def matches(one: tuple[Value, ...], other: tuple[Value, ...]) -> bool:
        return all(map(_is_close, one, other, tolerances))

    if is_ordered:
        return all(map(matches, wanted, found))
    # Pair equal rows first, so that an approximate match cannot take the partner of one of them.
    extra = list((Counter(found) - Counter(wanted)).elements())
    for row in (Counter(wanted) - Counter(found)).elements():
        partner = next((other for other in extra if matches(row, other)), None)
        if partner is None:
            return False
        extra.remove(partner)
    return True


def _tolerance(name: str, oid: int) -> Tolerance:
    by_type = {REAL: "real", DOUBLE: "double"}.get(oid)
    return TOLERANCES.get(name.partition("_")[0]) or TOLERANCES.get(by_type)


def _is_close(one: Value, other: Value, tolerance: Tolerance) -> bool:
    if one == other:
        return True
    if tolerance is None or not all(isinstance(v, Decimal) and v.is_finite() for v in (one, other)):
        return False
    relative, absolute = tolerance
    return abs(one - other) <= relative * abs(one) + absolute


def _parse(text: str | None, oid: int) -> Value:
    """Returns a number, or a time in seconds. Anything else stays text."""
    if text is None or text == "NaN":
        return text
    if oid in NUMBERS:
        try:
            return Decimal(text)
        except InvalidOperation:
            return text
    if oid in INSTANTS and (match := INSTANT.fullmatch(text)):
        year, month, day, clock, is_bc = match.groups()
        cycles, year = divmod(1 - int(year) if is_bc else int(year), 400)
        days = date(400 + year, int(month), int(day)).toordinal() + cycles * DAYS_IN_400_YEARS
        return days * DAY_SECONDS + _seconds(clock)
    if oid in (TIME, INTERVAL) and (match := DURATION.fullmatch(text)):
        years, months, days, sign, clock = match.groups()
        days = (int(years or 0) * 12 + int(months or 0)) * 30 + int(days or 0)
        return days * DAY_SECONDS + (-1 if sign == "-" else 1) * _seconds(clock)
    if match := BC_DATE.fullmatch(text):
        # A date cast to text: Alluvium numbers these years as ISO 8601 does.
        year = int(match[1]) - 1
        return f"{'-' if year else ''}{year:04}{match[2]}"
    return text


def _seconds(clock: str | None) -> Decimal:
    hours, minutes, seconds = map(Decimal, (clock or "0:0:0").split(":"))
    return (hours * 60 + minutes) * 60 + seconds
