"""Intended differences from PostgreSQL, and how the generator avoids each of them.

Any other difference is a bug. Add one here only together with its row in the SQL guide.
"""

from decimal import Decimal

# Text sorts by bytes. Case mapping covers Unicode.
COLLATION, CHARACTER_CLASSES = "C", "C.UTF-8"

# A fractional literal with no decimal operand is a double, except in a comparison or a cast.
# Arithmetic on an integer uses only these, which a double holds exactly.
FRACTIONS_BESIDE_INTEGERS = ["0.5", "-0.5", "1.0", "1.5", "2.5", "-2.5", "7.25", "1e2", "2.0e0"]

# The avg of integers is a double. The avg or quotient of decimals may have only four more places
# than its input. Such a value, and a sum of floats, which depends on the order of the rows, is
# generated only as an output column. The name of the column starts with one of these keys, which
# selects its relative and absolute tolerance.
TOLERANCES = {
    "double": (Decimal("1e-12"), Decimal(0)),
    "real": (Decimal("1e-5"), Decimal(0)),
    "quotient": (Decimal("1e-12"), Decimal("1e-4")),
}

# Floats, timestamps and intervals cast to text are spelled differently.
CAST_TO_TEXT = ["int", "boolean", "date"]

# In extract, the year 1 BC is year 0. This keeps its operand out of those years.
COMMON_ERA = "greatest({}, DATE '0001-01-01')"

# round(double) rounds half away from zero.
FLOAT_ROUNDING = ["floor", "ceil", "trunc"]

# Integer literals are BIGINT, and REAL with an integer stays REAL. Arithmetic on a REAL therefore
# has a REAL or a DOUBLE PRECISION on its other side.
OPERANDS_OF_REAL = ["real"]

# Plain NUMERIC is NUMERIC(38,10). Its values fit that, and it is never the target of a cast or of
# an UPDATE.
PLAIN_NUMERIC, PLAIN_NUMERIC_DIGITS = "NUMERIC", (38, 10)

# Plain TIMESTAMP has nanoseconds, and so a narrower range. No value has more than six places.
NANOSECOND_YEARS = range(1678, 2262)

# A date plus an interval of whole days stays a date. Such a sum is only compared; the sums that
# are used as timestamps have one of these intervals.
INTERVALS_WITH_TIME = ["12 hours", "36 hours", "90 minutes", "-1 second", "1 day 1 hour"]

# Never generated: VARCHAR(n), which does not truncate, and TIMESTAMPTZ AT TIME ZONE, which keeps
# the instant.
#
# These need no rule, because one side reports an error and the statement is not compared: float
# division by zero and float overflow give Infinity or NaN, and a sum of BIGINT that overflows is
# an error.
