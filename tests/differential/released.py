"""Compares Alluvium with a released version, for each statement that the release accepts.

The names and types of the result's columns, and the types of parameters, must be the same. A view
that the release has stored must keep its columns and rows. PostgreSQL checks all other values.
"""

import argparse
import re
import signal
import sys
from pathlib import Path

import psycopg
from cases import generate_case
from functions import outcome
from layouts import load_steps
from results import Result
from run import STOP_SIGNALS, exit_on_signal
from servers import Alluvium

STATEMENTS = Path(__file__).with_name("released.sql")


def description(server, statement):
    connection = server.connection.pgconn
    result = connection.prepare(b"", statement.encode())
    if result.status == psycopg.pq.ExecStatus.COMMAND_OK:
        result = connection.describe_prepared(b"")
    if result.status != psycopg.pq.ExecStatus.COMMAND_OK:
        return result.error_message.decode()
    parameters = [result.param_type(nth) for nth in range(result.nparams)]
    return parameters, [(result.fname(nth), result.ftype(nth)) for nth in range(result.nfields)]


def observed(server, statement):
    """Returns what must stay the same, or the text of an error."""
    if "$1" in statement:
        return description(server, statement)
    result = outcome(server, statement)
    if not isinstance(result, Result):
        return str(result)
    return result.names, result.types, sorted(result.rows, key=str)


def listed(options):
    """Runs the definitions on the release, and the rest before and after an upgrade."""
    lines = [it for it in STATEMENTS.read_text().splitlines() if it and not it.startswith("--")]
    setup = [it for it in lines if it.startswith(("CREATE", "INSERT")) and "$1" not in it]
    with Alluvium(options.released) as server:
        for statement in setup:
            if any(f"VIEW {name} " in statement for name in options.without):
                assert not isinstance(outcome(server, statement), Result), statement
            else:
                server.execute(statement)
        reads = (it for it in lines if it not in setup and it.split()[-1] not in options.without)
        before = {it: observed(server, it) for it in reads}
        server.binary = options.binary.resolve()
        server.restart()
        for statement, expected in before.items():
            yield statement, expected, observed(server, statement)


def generated(options):
    with Alluvium(options.released) as old, Alluvium(options.binary) as new:
        for seed in range(options.seed, options.seed + options.cases):
            # The release has no generated columns.
            case = generate_case(seed, has_generated=False)
            for table in case.tables:
                for server in (old, new):
                    server.execute(f"DROP TABLE IF EXISTS {table.name}")
                    server.execute(load_steps(table, "unsealed")[0])
            for text in (str(it.tree) for it in case.statements if it.target is None):
                for alias in re.findall(r" AS (v\d+)\b", text):
                    if len(re.findall(rf"\b{alias}\b", text)) == 1:
                        text = re.sub(rf" AS {alias}\b", "", text)
                if isinstance(outcome(old, text), Result):
                    yield text, description(old, text), description(new, text)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("--released", type=Path, required=True, help="the binary of a release")
    parser.add_argument("--seed", type=int, default=1, help="seed of the first case (1)")
    parser.add_argument("--cases", type=int, default=10, help="cases of 50 statements (10)")
    parser.add_argument(
        "--without", nargs="+", default=[], help="the views that this release cannot store"
    )
    options = parser.parse_args()
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    compared = [*listed(options), *generated(options)]
    failures = [it for it in compared if it[1] != it[2] or isinstance(it[1], str)]
    for statement, expected, actual in failures:
        print(f"{statement}\n  released: {expected}\n  now:      {actual}")
    print(f"{len(compared) - len(failures)} of {len(compared)} statements agree with the release")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
