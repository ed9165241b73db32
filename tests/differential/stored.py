"""Checks that stored SQL keeps its meaning across an upgrade, in one dialect.

A release stores each query of combinations.py that it accepts as a view. Its types and its values
must then be the same in this version, except for the corrections below.
"""

import argparse
import re
import signal
import sys
from pathlib import Path

from combinations import SETUP, statements
from functions import outcome
from results import Result
from run import STOP_SIGNALS, exit_on_signal
from servers import Alluvium

NUMBER = r"(\bi[248]\b|sized|f[48]\b|(?<![\w'.:-])(4|2\.5)\b|::(smallint|bigint|numeric|real|double))"
TIME = r"(day\b|clock|wall|instant|span|interval|::(date|time))"
# The wrong results that the changelog lists for both dialects, by the queries that show them.
CORRECTIONS = {
    "a time that is compared with a number": rf"^(?!.*\)::)(?=.*{NUMBER})(?=.*{TIME})"
    r".*( [=<] | IN |BETWEEN|DISTINCT|nullif|greatest|EXCEPT)",
    "a number of one or two digits as a time": r"\((word|'-?\d+'.*)\)::time ",
    "NULL in the arithmetic of times": r"NULL [-+] (day|clock)|(day|clock) [-+] NULL",
}
ROWS = re.compile(r"(_agg|_or|_pop|min|max|sum|avg|count|series|unnest)\(")
SELECT = re.compile(r"SELECT (?!.*(?:FROM kinds|OVER).* FROM kinds)(.*) FROM kinds")
# The columns of one view, for the expressions that return one row each.
WIDTH = 40


def observed(server, query):
    """Returns the type and the values of each column, or the text of an error."""
    result = outcome(server, query)
    if not isinstance(result, Result):
        return str(result)
    return [
        (own, sorted(str(row[nth]) for row in result.rows)) for nth, own in enumerate(result.types)
    ]


def groups(server, queries):
    """Yields the queries that a server accepts, each with those that one view can compute too."""
    plain = []
    for query in queries:
        if isinstance(observed(server, query), str):
            continue
        if SELECT.fullmatch(query) and not ROWS.search(query):
            plain.append(query)
        else:
            yield [query]
    for start in range(0, len(plain), WIDTH):
        yield plain[start : start + WIDTH]


def store(server, group, views):
    """Creates views for some queries. One that no view can have is left out."""
    name, query = f"v{len(views)}", group[0]
    if len(group) > 1:
        items = (f"{SELECT.fullmatch(it)[1]} AS c{nth}" for nth, it in enumerate(group))
        query = f"SELECT {', '.join(items)} FROM kinds"
    columns = ", ".join(f"c{nth}" for nth in range(len(group)))
    created = outcome(server, f"CREATE OR REPLACE VIEW {name} ({columns}) AS {query}")
    before = observed(server, f"SELECT * FROM {name}") if isinstance(created, Result) else ""
    if not isinstance(before, str):
        views[name] = (group, before)
        return
    server.execute(f"DROP VIEW IF EXISTS {name}")
    if len(group) > 1:
        store(server, group[::2], views)
        store(server, group[1::2], views)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("--released", type=Path, required=True, help="the binary of 9db9ac46")
    parser.add_argument("--dialect", default="postgresql", help="the dialect (postgresql)")
    parser.add_argument("--part", type=int, default=0, help="which part to run, from 0 (0)")
    parser.add_argument("--parts", type=int, default=1, help="the number of parts (1)")
    options = parser.parse_args()
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    queries = (it for it, value in statements() if value is None and not it.startswith("INSERT"))
    queries = list(dict.fromkeys(queries))[options.part :: options.parts]
    queries = [it for it in queries if not any(re.search(c, it) for c in CORRECTIONS.values())]
    views, compared, failures = {}, 0, 0
    with Alluvium(options.released) as server:
        server.execute(f"ALTER SYSTEM SET dialect = '{options.dialect}'")
        for statement in SETUP:
            server.execute(statement)
        for group in groups(server, queries):
            store(server, group, views)
        server.binary = options.binary.resolve()
        server.restart()
        for name, (group, before) in views.items():
            after = observed(server, f"SELECT * FROM {name}")
            for nth, query in enumerate(group):
                compared += 1
                now = after if isinstance(after, str) else after[nth]
                if now == before[nth]:
                    continue
                failures += 1
                print(f"{query}\n  released: {before[nth]}\n  now:      {now}")
    print(f"{compared} stored queries: {failures} failures")
    return 1 if failures or not compared else 0


if __name__ == "__main__":
    sys.exit(main())
