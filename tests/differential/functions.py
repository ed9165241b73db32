"""Compares functions, operators and text input with PostgreSQL's, on generated arguments.

Each call runs over columns and with constants, which take different paths. A wrong value, a
refusal of what PostgreSQL accepts, and an internal error all fail the run.
"""

import argparse
import random
import re
import signal
import sys
from pathlib import Path

import psycopg
from function_arguments import ARGUMENTS
from function_calls import AGGREGATE_CALLS, SCALAR_CALLS
from results import INTERVAL, Result, are_same
from run import STOP_SIGNALS, exit_on_signal
from servers import Alluvium, Postgres

ARGUMENT = re.compile(r"<([a-z_]+)>")
JSON_TYPES, DOUBLE_ARRAY = {114, 3802}, 1022


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--binary", type=Path, required=True, help="the alluvium binary")
    add("--seed", type=int, default=1, help="(1)")
    add("--rows", type=int, default=60, help="argument lists for each call (60)")
    add("--only", default="", help="a regular expression that selects calls")
    return parser.parse_args()


def argument(name, rng):
    """Returns the text of an argument, which a cast gives its type."""
    if rng.random() < 0.06:
        return "NULL"
    return "'" + ARGUMENTS[name][1](rng).replace("'", "''") + "'"


def filled(call, values):
    """Casts each value to the type of its argument."""
    values = iter(values)
    return ARGUMENT.sub(lambda it: f"CAST({next(values)} AS {ARGUMENTS[it[1]][0]})", call)


def over_rows(call, rows, tail="ORDER BY n"):
    columns = [f"c{nth}" for nth in range(len(rows[0]))]
    values = ", ".join(f"({nth}, {', '.join(row)})" for nth, row in enumerate(rows))
    table = f"(VALUES {values}) t (n, {', '.join(columns)})"
    return f"SELECT {filled(call, columns)} AS v FROM {table} {tail}"


def with_constants(call, row):
    return f"SELECT {filled(call, row)} AS v"


def outcome(server, query):
    try:
        return server.execute(query)
    except psycopg.Error as error:
        return error


def agree(expected, actual, is_lenient):
    if not isinstance(actual, Result):
        return not isinstance(expected, Result) and actual.sqlstate not in (None, "XX000")
    if not isinstance(expected, Result):
        return is_lenient
    if {*expected.types, *actual.types} & {INTERVAL, *JSON_TYPES}:
        return (expected.types, expected.rows) == (actual.types, actual.rows)
    if expected.types == [DOUBLE_ARRAY]:
        # A whole double is sent as `1.0`.
        rows = [(text and re.sub(r"\.0\b", "", text),) for (text,) in actual.rows]
        return expected.rows == rows
    return are_same(expected, actual, is_ordered=True)


def difference(servers, query, is_lenient=False):
    outcomes = [outcome(server, query) for server in servers]
    if agree(*outcomes, is_lenient):
        return None
    expected, actual = (
        f"{it.rows} of type {it.types}" if isinstance(it, Result) else f"{it.sqlstate} {it}"
        for it in outcomes
    )
    return f"{query}\n  PostgreSQL: {expected[:300]}\n  Alluvium:   {actual[:300]}"


def scalar_differences(servers, call, rows):
    is_lenient, call = call.startswith("~"), call.removeprefix("~")
    valid, invalid = [], []
    for row in rows:
        is_valid = isinstance(outcome(servers[0], with_constants(call, row)), Result)
        (valid if is_valid else invalid).append(row)
    if not valid:
        yield f"{call}\n  PostgreSQL accepts none of its arguments"
    elif whole := difference(servers, over_rows(call, valid)):
        singly = (difference(servers, over_rows(call, [row])) for row in valid)
        yield next(filter(None, singly), whole)
    samples = 1 + len(rows) // 30
    for row in valid[:samples] + invalid[:samples]:
        yield difference(servers, with_constants(call, row), is_lenient)


def aggregate_differences(servers, call, rows):
    for tail in ("", "WHERE n < 0", "GROUP BY n % 5 ORDER BY n % 5"):
        query = over_rows(call, rows, tail)
        # An error on both sides would pass as agreement.
        servers[0].execute(query)
        yield difference(servers, query)


def main():
    options, failures = parse_options(), 0
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    calls = [call for call in SCALAR_CALLS + AGGREGATE_CALLS if re.search(options.only, call)]
    with Postgres() as postgres, Alluvium(options.binary) as alluvium:
        for call in calls:
            rng, names = random.Random(f"{options.seed} {call}"), ARGUMENT.findall(call)
            rows = [[argument(name, rng) for name in names] for _ in range(options.rows)]
            compare = aggregate_differences if call in AGGREGATE_CALLS else scalar_differences
            if found := next(filter(None, compare((postgres, alluvium), call, rows)), None):
                failures += 1
                print(found, flush=True)
    print(f"{len(calls) - failures} of {len(calls)} calls agree with PostgreSQL")
    return 1 if failures or not calls else 0


if __name__ == "__main__":
    sys.exit(main())
