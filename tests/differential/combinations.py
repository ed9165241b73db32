"""Every operator, cast and choice over every pair of types, and every function over every type.

An operand is a column, a literal of its type, a string, NULL or a parameter without a type.
"""

from itertools import product
from typing import NamedTuple


class Type(NamedTuple):
    name: str
    column: str
    text: str
    other_text: str
    literal: str = ""

    def forms(self):
        return [self.column, self.literal or f"'{self.other_text}'::{self.name}"]

    def assignment(self, query):
        return f"INSERT INTO target ({self.column}) {query} RETURNING {self.column}"


TYPES = [
    Type("smallint", "i2", "7", "3"),
    Type("integer", "i4", "-25", "4", "4"),
    Type("bigint", "i8", "10000000001", "5"),
    Type("numeric(8, 2)", "sized", "19.95", "2.5", "2.5"),
    Type("numeric", "unsized", "-7.125", "3"),
    Type("real", "f4", "1.5", "0.25"),
    Type("double precision", "f8", "2.75", "0.5"),
    Type("boolean", "flag", "true", "false", "false"),
    Type("text", "word", "12", "ab"),
    Type("varchar(10)", "code", "ab", "12"),
    Type("bytea", "raw", "\\x6162", "\\x01"),
    Type("date", "day", "2024-03-31", "2024-01-31"),
    Type("time", "clock", "10:30:00.5", "23:00"),
    Type("timestamp", "wall", "2024-03-30 12:00:00.25", "2024-03-31"),
    Type("timestamptz", "instant", "2024-03-30 12:00+00", "2024-01-31 01:00+01"),
    Type("interval", "span", "1 day 02:00", "90 minutes", "interval '90 minutes'"),
    Type("uuid", "id", *(f"00000000-0000-0000-0000-00000000000{it}" for it in "aB")),
    Type("jsonb", "doc", '{"a": 1}', "[1]"),
    Type("integer[]", "ints", "{1,4}", "{4}", "ARRAY[4]"),
    Type("text[]", "words", "{a,ab}", "{ab}"),
]
DEFINITIONS = ", ".join(f"{it.column} {it.name}" for it in TYPES)
TEXTS = ", ".join(f"'{it.text}'" for it in TYPES)
SETUP = [
    f"CREATE TABLE kinds ({DEFINITIONS})",
    f"CREATE TABLE target ({DEFINITIONS})",
    f"INSERT INTO kinds VALUES ({TEXTS})",
]

OPERATORS = "+ - * / % ^ = < || & | # << @> <@ && ~ LIKE -> ->> #> ?"
PAIRS = [
    *(f"SELECT {{0}} {operator} {{1}} FROM kinds" for operator in OPERATORS.split()),
    "SELECT {0} IS DISTINCT FROM {1} FROM kinds",
    "SELECT {0} IN ({1}, {1}) FROM kinds",
    "SELECT {0} BETWEEN {1} AND {1} FROM kinds",
    "SELECT {0} = ANY({1}) FROM kinds",
    "SELECT CASE WHEN NOT flag THEN {0} ELSE {1} END FROM kinds",
    "SELECT coalesce({0}, {1}) FROM kinds",
    "SELECT greatest({0}, {1}) FROM kinds",
    "SELECT nullif({0}, {1}) FROM kinds",
    "SELECT ARRAY[{0}, {1}] FROM kinds",
    "SELECT {0} FROM kinds UNION ALL SELECT {1} FROM kinds",
    "SELECT {0} FROM kinds EXCEPT SELECT {1} FROM kinds",
    "SELECT x FROM kinds, LATERAL (VALUES ({0}), ({1})) AS v (x)",
    (
        "WITH RECURSIVE r (n, x) AS (SELECT 1, {0} FROM kinds UNION ALL "
        "SELECT n + 1, {1} FROM r, kinds WHERE n < 2) SELECT x FROM r"
    ),
]
# `@` stands for the operand.
CALLS = """
    -@; @::text||''; abs(@); ceil(@); floor(@); round(@); round(@,1); round(@,-1); round(sized,@);
    trunc(@); trunc(@,1); trunc(sized,@); sign(@); sqrt(abs(@)); exp(@/100); ln(abs(@));
    log(abs(@)); power(@,2); power(2,@); mod(@,3); div(@,3); gcd(@,6); atan2(@,2);
    width_bucket(@,0,100,10); length(@); lower(@); left(word,@); repeat(code,@%3); substr(@,2);
    concat(@,1); format('%s',@); quote_literal(@); md5(@); to_char(@,'YYYY'); to_char(@,'999.9');
    to_jsonb(@); jsonb_build_array(@); array_to_string(ARRAY[@],''); array_append(ints,@);
    array_position(ints,@); cardinality(@); date_trunc('month',@); age(@,wall);
    date_part('second',@); extract(year FROM @); extract(epoch FROM @); to_timestamp(@);
    isfinite(@); @ AT TIME ZONE 'Asia/Tokyo'; min(@); max(@); sum(@); avg(@); count(@);
    stddev_pop(@); array_agg(@); json_agg(@); string_agg(@,','); bool_or(@); bit_or(@);
    lag(@,1,@) OVER (); sum(@) OVER (); generate_series(@,@); unnest(@); unnest(ARRAY[@]);
    (SELECT @)
"""


def statements():
    """Yields each statement, and the text of its parameter if it has one."""
    for template, left in product(PAIRS, TYPES):
        for right in TYPES:
            column, literal = right.forms()
            yield template.format(left.column, column), None
            yield template.format(left.column, literal), None
        literal, string = left.forms()[1], f"'{left.other_text}'"
        for other in (literal, string, "NULL"):
            yield template.format(other, left.column), None
        for other in (string, "NULL"):
            yield template.format(left.column, other), None
        yield template.format(literal, literal), None
        yield template.format(left.column, "$1"), left.other_text
    for source in TYPES:
        for value in (*source.forms(), f"'{source.text}'"):
            for to in TYPES:
                yield f"SELECT ({value})::{to.name} FROM kinds", None
                yield to.assignment(f"SELECT {value} FROM kinds"), None
            for call in CALLS.split(";"):
                yield f"SELECT {call.strip().replace('@', value)} FROM kinds", None
        yield source.assignment("VALUES ($1)"), source.text
    for left, right in product(TYPES, TYPES):
        yield f"VALUES ({left.forms()[1]}), ({right.forms()[1]})", None
