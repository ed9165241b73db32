"""Differential test: runs generated SQL on Alluvium and on PostgreSQL, and compares the results.

Case i of a run has the seed SEED + i and 50 statements, so `--seed S --statements 50` replays
the case of seed S. The exit code is 1 after a wrong result or an internal error, or if too few
statements could be compared.
"""

import argparse
import signal
import sys
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from cases import STATEMENTS_PER_CASE, Case, generate_case, scan
from cluster import Cluster
from layouts import LAYOUTS
from report import Summary, reproduction
from servers import SERVER_ENV, Alluvium, Postgres
from shrink import Failure, Shrinker
from trial import Trial, Verdict

CASES_PER_RESTART = 20
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--binary", type=Path, required=True, help="the alluvium binary")
    add("--seed", type=int, default=1, help="seed of the first case (1)")
    add("--statements", type=int, default=1000, help="how many; each runs in every layout (1000)")
    add("--layouts", nargs="+", choices=LAYOUTS, default=LAYOUTS, help="(all)")
    add("--dialect", default="alluvium", help="the dialect of Alluvium (alluvium)")
    add("--time-zone", default="UTC", help="the time zone of both sessions (UTC)")
    add("--keep-going", action="store_true", help="report every failure, not only the first")
    add("--shrink-tries", type=int, default=600, help="budget for each failure; 0 is off (600)")
    add("--show-skipped", action="store_true", help="also list what PostgreSQL refused")
    add("--scale-out", action="store_true", help="three nodes, with distribution forced")
    parser.add_argument("--tiny-writes", action="store_true", help="treat every write as large")
    options = parser.parse_args()
    if options.tiny_writes:
        SERVER_ENV["ALLUVIUM_TINY_WRITES"] = "1"
    return options


def batches(seed: int, statements: int) -> Iterator[list[Case]]:
    cases = (
        generate_case(seed + index, min(STATEMENTS_PER_CASE, statements - done))
        for index, done in enumerate(range(0, statements, STATEMENTS_PER_CASE))
    )
    while batch := list(islice(cases, CASES_PER_RESTART)):
        yield batch


def run_case(case: Case, trial: Trial, summary: Summary) -> Iterator[Failure]:
    """Yields the failures. Stops once the tables of the two databases may differ."""
    scans = [scan(table) for table in case.tables]
    for number, statement in enumerate((*scans, *case.statements)):
        if number % 4 == 3:
            trial.alluvium.corrupt_runs()
        history = tuple(trial.history)
        outcome = trial.run(statement)
        if statement not in scans or outcome.verdict is not Verdict.SAME:
            summary.record(statement, outcome)
        if outcome.is_failure():
            yield Failure(case.seed, trial.layout, case.tables, history, statement, outcome)
            if statement.target is not None or statement in scans:
                return


def run_batch(
    servers: tuple[Postgres, Alluvium], cases: list[Case], layouts: list[str], summary: Summary
) -> Iterator[Failure]:
    """Yields each statement that fails once, in the first layout where it does."""
    seen = set()
    for layout in layouts:
        trials = (Trial(servers, case.tables, layout) for case in cases)
        if layout == "restarted":
            trials = list(trials)
            servers[1].restart()
        for case, trial in zip(cases, trials, strict=True):
            for failure in run_case(case, trial, summary):
                key = (case.seed, str(failure.statement.tree))
                if key not in seen:
                    seen.add(key)
                    yield failure
            trial.drop()


def run(servers: tuple[Postgres, Alluvium], options: argparse.Namespace, summary: Summary) -> None:
    for cases in batches(options.seed, options.statements):
        for failure in run_batch(servers, cases, options.layouts, summary):
            summary.failures += 1
            smallest = Shrinker(servers, failure, options.shrink_tries).shrink()
            print(reproduction(smallest), flush=True)
            if not options.keep_going:
                return
        print(f"up to seed {cases[-1].seed}: {summary}", file=sys.stderr, flush=True)


def exit_on_signal(number: int, _frame: object) -> None:
    """Exits by an exception, which stops both servers. A second signal cannot interrupt that."""
    for other in STOP_SIGNALS:
        signal.signal(other, signal.SIG_IGN)
    sys.exit(128 + number)


def main() -> int:
    options, summary = parse_options(), Summary()
    for number in STOP_SIGNALS:
        signal.signal(number, exit_on_signal)
    kind = Cluster if options.scale_out else Alluvium
    with Postgres() as postgres, kind(options.binary) as alluvium:
        alluvium.execute(f"ALTER SYSTEM SET dialect = '{options.dialect}'")
        for server in (postgres, alluvium):
            server.set_time_zone(options.time_zone)
        try:
            run((postgres, alluvium), options, summary)
            if options.scale_out:
                print(events := alluvium.events())
                assert events["coordinated"] > 4 * events["retried"], "too few were distributed"
        finally:
            if options.show_skipped:
                print(summary.refusals_of(Verdict.SKIPPED))
            print(summary.refusals_of(Verdict.REFUSED), summary, sep="\n", flush=True)
    return 0 if summary.has_passed() else 1


if __name__ == "__main__":
    sys.exit(main())
