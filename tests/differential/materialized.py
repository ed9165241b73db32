"""Stores generated queries as materialized views, and refreshes them after generated changes.

Each view must then have the rows that PostgreSQL returns for its query.
"""

import argparse
import signal
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path
from random import Random

import psycopg
from cases import Case, Statement, generate_case
from results import are_same
from run import STOP_SIGNALS, exit_on_signal
from servers import Alluvium, Postgres
from trial import Trial, Verdict

LAYOUTS = ["unsealed", "sealed"]


def create_views(trial: Trial, case: Case) -> dict[str, Statement]:
    """Returns the queries that both databases accept, by the names of their views."""
    views = {}
    for number, query in enumerate(it for it in case.statements if it.target is None):
        outcome = trial.compare(query)
        if outcome.verdict is not Verdict.SAME:
            continue
        name, text = f"v{number}{trial.suffix}", trial.renamed(str(query.tree))
        columns = ", ".join(f"c{nth}" for nth in range(len(outcome.expected.names)))
        try:
            trial.alluvium.execute(f"CREATE MATERIALIZED VIEW {name} ({columns}) AS {text}")
            views[name] = query
        except psycopg.Error as error:
            # No table can have some types of results.
            assert "type" in str(error) and not error.sqlstate.startswith("XX"), f"{text}: {error}"
    return views


def difference(trial: Trial, name: str, query: Statement, counts: Counter) -> str | None:
    outcome = trial.compare(query)
    try:
        trial.alluvium.execute(f"REFRESH MATERIALIZED VIEW {name}")
    except psycopg.Error as error:
        is_overflow = error.sqlstate == "22003" and "column" in str(error)
        return str(error) if outcome.verdict is Verdict.SAME and not is_overflow else None
    if outcome.verdict is not Verdict.SAME:
        return None
    expected, stored = outcome.expected, trial.alluvium.execute(f"SELECT * FROM {name}")
    status = f"SELECT last_method, reason FROM system.materialized_views WHERE name = '{name}'"
    ((method, reason),) = trial.alluvium.execute(status).rows
    counts[reason or method] += 1
    if not are_same(expected, replace(stored, names=expected.names), is_ordered=False):
        return f"{method}: expected {expected.rows}, found {stored.rows}"
    return None


def run_case(servers: tuple[Postgres, Alluvium], seed: int, counts: Counter) -> bool:
    case, has_passed = generate_case(seed), True
    trial = Trial(servers, case.tables, Random(seed).choice(LAYOUTS))
    views = create_views(trial, case)
    changes = [it for it in case.statements if it.target and not str(it.tree).startswith("ALTER")]
    for change in [None, *changes]:
        if change and trial.run(change).verdict is not Verdict.SAME:
            continue
        for name, query in list(views.items()):
            is_affected = not change or change.target in str(query.tree)
            if is_affected and (found := difference(trial, name, query, counts)):
                print(f"seed {seed}: {query.tree}\n  after {change and change.tree}\n  {found}")
                trial.alluvium.execute(f"DROP MATERIALIZED VIEW {name}")
                has_passed = not views.pop(name)
    for name in views:
        trial.alluvium.execute(f"DROP MATERIALIZED VIEW {name}")
    trial.drop()
    return has_passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the alluvium binary")
    parser.add_argument("--seed", type=int, default=1, help="seed of the first case (1)")
    parser.add_argument("--cases", type=int, default=4, help="each has about 30 views (4)")
    parser.add_argument("--dialect", default="postgresql", help="that of Alluvium (postgresql)")
    options, counts = parser.parse_args(), Counter()
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    with Postgres() as postgres, Alluvium(options.binary) as alluvium:
        alluvium.execute(f"ALTER SYSTEM SET dialect = '{options.dialect}'")
        seeds = range(options.seed, options.seed + options.cases)
        outcomes = [run_case((postgres, alluvium), seed, counts) for seed in seeds]
    print(*(f"{count:6} {what}" for what, count in counts.most_common()), sep="\n")
    return 0 if all(outcomes) and counts["incremental"] else 1


if __name__ == "__main__":
    sys.exit(main())
