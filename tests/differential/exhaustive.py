"""Runs each statement of combinations.py in the PostgreSQL dialect and on PostgreSQL.

Where PostgreSQL has a result, its type, its value and the type of a parameter must be the same,
except for the differences below. Elsewhere a statement may be accepted, as released versions accept
it, but never ends in an internal error.
"""

import argparse
import re
import sys
from pathlib import Path

import psycopg
from combinations import SETUP, statements
from servers import Alluvium, Postgres

NUMBERS = {700, 701, 1700, 1021, 1022, 1231}
TEXT, VARCHAR, TEXT_ARRAY, VARCHAR_ARRAY = 25, 1043, 1009, 1015
NUMERIC = r"(sized|2\.5|'3'::numeric)"
TIME = r"(clock|'23:00'::time)"
# What docs/reference/compatibility.md lists, by the statements that show it.
DIFFERENCES = {
    "a double for a numeric": rf"\^.*{NUMERIC}|{NUMERIC}.*\^|(sqrt|exp|ln|log|power)\(.*{NUMERIC}"
    r"|stddev_pop",
    "the places of a quotient": r"sized / i8",
    "the sum of reals": r"sum\((f4|'0.25'::real)\)",
    "a time as an interval": rf"-{TIME}|(sum|avg|date_trunc)\(.*{TIME}|{TIME} AT TIME"
    rf"|nullif\(({TIME}, (span|interval)|span, {TIME})|NULL \* clock|clock [*/] NULL",
    "the type of a shift": r"i[28] << (i4|4|\$1)",
    "a parameter that stays text": r"LATERAL \(VALUES .*\$1|(ints|words) \|\| \$1",
    "gcd of a numeric": rf"gcd\(.*{NUMERIC}",
    "a string or NULL that decides the function": r"(gcd|bool_or)\('[^']*'[,)]|NULL - (word|code)",
    "an interval of over 292 years in hours": r"'10000000001'.*(interval|RETURNING span)",
}


def observed(server, statement, value):
    """Returns the types of the parameters and of the result, and its values; or a SQLSTATE."""
    connection, parameters = server.connection.pgconn, []
    if value is None:
        result = connection.exec_(statement.encode())
    else:
        result = connection.prepare(b"", statement.encode())
        if result.status == psycopg.pq.ExecStatus.COMMAND_OK:
            described = connection.describe_prepared(b"")
            parameters = [described.param_type(nth) for nth in range(described.nparams)]
            result = connection.exec_prepared(b"", [value.encode()])
    if result.status == psycopg.pq.ExecStatus.FATAL_ERROR:
        return (result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) or b"XX000").decode()
    texts = [str(result.get_value(row, 0)) for row in range(result.ntuples)]
    if result.ftype(0) in NUMBERS:
        # A column of decimals has one scale here.
        number = r"\d+(\.\d+)?(e[-+]\d+)?"
        texts = [re.sub(number, lambda it: f"{float(it[0]):.12g}", text) for text in texts]
    # Either of the two may be the common type of text and varchar.
    plain = {VARCHAR: TEXT, VARCHAR_ARRAY: TEXT_ARRAY}
    return [plain.get(it, it) for it in (*parameters, result.ftype(0))], sorted(texts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("--part", type=int, default=0, help="which part to run, from 0 (0)")
    parser.add_argument("--parts", type=int, default=1, help="the number of parts (1)")
    options = parser.parse_args()
    chosen = list(dict.fromkeys(statements()))[options.part :: options.parts]
    failures = accepted = documented = 0
    with Postgres() as postgres, Alluvium(options.binary) as alluvium:
        alluvium.execute("ALTER SYSTEM SET dialect = 'postgresql'")
        for server in (postgres, alluvium):
            for statement in ("SET TIME ZONE 'Europe/Berlin'", *SETUP):
                server.execute(statement)
        for statement, value in chosen:
            theirs, ours = (observed(it, statement, value) for it in (postgres, alluvium))
            accepted += not isinstance(theirs, str)
            if ours != "XX000" and (isinstance(theirs, str) or theirs == ours):
                continue
            if ours != "XX000" and any(re.search(it, statement) for it in DIFFERENCES.values()):
                documented += 1
                continue
            failures += 1
            print(f"{statement}\n  expected {theirs}\n  got      {ours}")
    print(
        f"{len(chosen)} statements, of which PostgreSQL accepts {accepted}: "
        f"{documented} documented differences, {failures} failures"
    )
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
