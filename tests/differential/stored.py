"""Checks that stored SQL keeps its meaning across an upgrade, in one dialect.

A release stores as views the queries of combinations.py that it accepts, over an ordinary and an
awkward row, and the calls of function_calls.py. Its types and its values
must then be the same in this version, except for the corrections below.
"""

import argparse
import random
import re
import signal
import sys
from pathlib import Path

from combinations import SETUP, statements
from function_calls import SCALAR_CALLS
from functions import ARGUMENT, argument, outcome, over_rows
from results import Result
from run import STOP_SIGNALS, exit_on_signal
from servers import Alluvium

NUMBER = r"(\bi[248]\b|sized|f[48]\b|[ (\[](4|2\.5)\b|::(smallint|bigint|numeric|real|double))"
TIME = r"(\bday\b|clock|wall|instant|span|interval|::(date|time))"
CHOICE = r"( [=<] | IN |BETWEEN|DISTINCT|ANY|CASE|coalesce|greatest|nullif|ARRAY|UNION|EXC|VALUES)"
# The wrong results that the changelog lists for both dialects, by the queries that show them.
CORRECTIONS = {
    "a number as a time": rf"^(?=.*{NUMBER})(?=.*{TIME}).*{CHOICE}",
    "two digits as a time": r"^(?=.*(\bword\b|'-?\d+')).*(clock|::time\b)",
    "NULL in the arithmetic of times": r"NULL [-+] (day|clock)|(day|clock) [-+] NULL",
    "NaN and a negative zero from trunc": r"trunc\(sized,(i[28]|'10000000001')",
    "the trailing zeros of a cast": r"(VALUES|RECURSIVE).*'3'::numeric",
}
AWKWARD = r"""CREATE TABLE awkward (LIKE kinds); INSERT INTO awkward VALUES (-3, 2, -1, -0.05, 2.5,
    1.1, 0.1, NULL, E'a\nb', 'a.b|a', '\x00ff', '1999-12-31', '23:59:59.999999', '2024-10-27 02:30',
    '2024-10-27 00:30+00', '44 hours', NULL, '[1.0, null]', '{2,NULL,1}', '{"a b",NULL}')"""
# Each kind of stored SQL, with expressions that the PostgreSQL dialect has corrected since.
DEFINITIONS = [
    r"""CREATE TABLE rules (id int, word text CHECK (word ~ '\bab'), price numeric(6, 2),
        whole text GENERATED ALWAYS AS (floor(price)::text) STORED,
        first text DEFAULT regexp_replace('ab', 'a|ab', '-'))""",
    """CREATE TABLE owned (who text DEFAULT current_setting('app.user')
        CHECK (who = current_setting('app.user')))""",
    "CREATE VIEW mine AS SELECT id FROM rules WHERE word = current_setting('app.word', true)",
    "CREATE VIEW counted AS SELECT count(*) FROM rules WHERE word = current_setting('app.word')",
    r"CREATE VIEW filtered AS SELECT id, word FROM rules WHERE word ~ 'ab\b'",
    r"""CREATE VIEW computed AS SELECT ceil(price)::text AS up, E'\n' ~ '.' AS dot,
        regexp_replace(E'a\nb', 'a.b', word, 'g') AS flagged FROM rules""",
]
USES = [
    "INSERT INTO rules (id, word, price) VALUES (1, 'ab', 1.5) RETURNING whole, first",
    "UPDATE rules SET price = 2.5 RETURNING whole",
    "INSERT INTO owned VALUES (DEFAULT), ('other') RETURNING who",
    "SELECT id FROM filtered",
    "SELECT id FROM mine",
    "SELECT * FROM counted",
    "SELECT * FROM computed",
    "DELETE FROM rules RETURNING id",
]
# These store the texts again.
RENAMES = [
    "ALTER TABLE rules RENAME word TO other",
    "ALTER TABLE rules RENAME other TO word",
    "ALTER TABLE rules RENAME price TO other",
    "ALTER TABLE rules RENAME other TO price",
]
ROWS = re.compile(r"(_agg|_or|_pop|min|max|sum|avg|count|series|unnest)\(")
SELECT = re.compile(
    r"SELECT (?!.*(?:FROM (?:kinds|awkward)|OVER).* FROM \w+$)(.*) FROM (kinds|awkward)"
)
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
    for table in ("kinds", "awkward"):
        own = [it for it in plain if it.endswith(table)]
        yield from (own[start : start + WIDTH] for start in range(0, len(own), WIDTH))


def all_queries():
    pairs = (it for it, value in statements() if value is None and not it.startswith("INSERT"))
    for query in dict.fromkeys(pairs):
        if not any(re.search(it, query) for it in CORRECTIONS.values()):
            yield from dict.fromkeys([query, query.replace("kinds", "awkward")])
    for call in SCALAR_CALLS:
        rng, names = random.Random(call), ARGUMENT.findall(call)
        for _ in range(4):
            yield over_rows(call.removeprefix("~"), [[argument(it, rng) for it in names]], "")


def store(server, group, views):
    """Creates views for some queries. One that no view can have is left out."""
    name, query = f"v{len(views)}", group[0]
    if len(group) > 1:
        items = (f"{SELECT.fullmatch(it)[1]} AS c{nth}" for nth, it in enumerate(group))
        query = f"SELECT {', '.join(items)} FROM {SELECT.fullmatch(query)[2]}"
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
    queries = list(all_queries())[options.part :: options.parts]
    views, agree = {}, []

    def compare(query, before, now):
        agree.append(now == before and not isinstance(now, str))
        if not agree[-1]:
            print(f"{query}\n  released: {before}\n  now:      {now}")

    with Alluvium(options.released) as server:
        server.execute(f"ALTER SYSTEM SET dialect = '{options.dialect}'")
        for statement in (*SETUP, AWKWARD, *DEFINITIONS):
            server.execute(statement)
        uses = [observed(server, it) for it in USES]
        for group in groups(server, queries):
            store(server, group, views)
        server.binary = options.binary.resolve()
        server.restart()
        # No release has such settings, so they must not change what its SQL computes.
        server.execute("SET app.word = 'ab'")
        server.execute("SET app.user = 'ab'")
        for changes in ([], RENAMES):
            for statement in changes:
                server.execute(statement)
            for statement, before in zip(USES, uses, strict=True):
                compare(statement, before, observed(server, statement))
        for name, (group, before) in views.items():
            after = observed(server, f"SELECT * FROM {name}")
            for nth, query in enumerate(group):
                compare(query, before[nth], after if isinstance(after, str) else after[nth])
    print(f"{sum(agree)} of {len(agree)} stored queries agree with the release")
    return 0 if views and all(agree) else 1


if __name__ == "__main__":
    sys.exit(main())
