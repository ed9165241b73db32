"""An execution: the steps of one seed, generated or given, on a new lake."""

import tempfile
import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import branch_steps  # noqa: F401 - each of these modules registers its steps
import constraint_steps  # noqa: F401
import consumer_steps  # noqa: F401
import definition_steps  # noqa: F401
import stream_steps  # noqa: F401
import table_steps  # noqa: F401
import user_steps  # noqa: F401
from comparisons import compare_all, compare_catalog, compare_limits, compare_rows, compare_users
from feed import close_streams
from generator import Generator
from lake import Lake, Mismatch, Refused
from materialized_steps import compare_materialized, refresh
from model import MAIN, Table
from operation_steps import verify
from steps import KINDS, Inapplicable, Step
from trial import Trial

COMPARISONS_PER_STEP = 2
# How often a kind gets new fields before another kind is chosen.
TRIES_PER_KIND = 6


def is_changed(table: Table) -> bool:
    return not table.history or table.history[-1][1] != table.now


def has_new_limits(table: Table) -> bool:
    """For a table whose last change is not yet recorded. Only a clone starts with constraints."""
    if table.history:
        before = table.history[-1][1]
        return before.limits != table.now.limits or before.is_dropped
    return table.is_clone and not table.origin


@dataclass
class Execution:
    binary: Path
    nodes: int
    is_verbose: bool = False
    # The steps that applied, and the one that failed.
    steps: list[Step] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    counts: Counter = field(default_factory=Counter)
    failure: str | None = None
    failure_kind: str | None = None
    # The branch and name of each table that the last change affected.
    recent: list[tuple[str, str]] = field(default_factory=list)

    def generate(self, seed: int, count: int, skipped: list[str]) -> "Execution":
        generator = Generator(seed, skipped)

        def attempt(trial: Trial, kind: str) -> bool:
            steps = (generator.step(kind, trial.model, self.recent) for _ in range(TRIES_PER_KIND))
            return any(self.apply(trial, step) for step in steps)

        def run_steps(trial: Trial):
            for _ in range(count):
                while not any(attempt(trial, it) for it in generator.next_kinds(trial.model)):
                    pass
                for _ in range(COMPARISONS_PER_STEP):
                    attempt(trial, generator.next_comparison())

        return self.run(run_steps)

    def replay(self, steps: list[Step]) -> "Execution":
        return self.run(lambda trial: [self.apply(trial, step) for step in steps])

    def run(self, run_steps: Callable[[Trial], object]) -> "Execution":
        with Lake(self.binary, self.log) as lake:
            directory = lake.enter_context(tempfile.TemporaryDirectory(prefix="alluvium-history-"))
            trial = Trial(lake, Path(directory), self.counts)
            try:
                lake.bootstrap(self.nodes)
                trial.execute(MAIN, "CREATE SCHEMA s")
                trial.execute(MAIN, "ALTER SYSTEM PAUSE JOB ttl")
                trial.record(0)
                run_steps(trial)
                compare_all(trial)
                verify(trial)
                lake.check_logs()
            except Mismatch as mismatch:
                self.failure_kind, self.failure = mismatch.kind, str(mismatch)
            except Refused as refusal:
                self.failure_kind, self.failure = "wrongly refused", f"wrongly refused: {refusal}"
            except Exception as error:  # noqa: BLE001 - a crash, a hang, or a bug of the test
                self.failure_kind = type(error).__name__
                self.failure = traceback.format_exc(limit=-4) + lake.describe_nodes()
            finally:
                close_streams(trial)
        return self

    def apply(self, trial: Trial, step: Step) -> bool:
        """Returns whether the step was applicable."""
        kind, lake = KINDS[step.kind], trial.lake
        lake.node, trial.affects_all = lake.nodes[step.number % len(lake.nodes)], False
        self.steps.append(step)
        try:
            kind.function(trial, step)
        except Inapplicable:
            self.steps.pop()
            return False
        self.counts["comparisons" if kind.is_comparison else "steps", step.kind] += 1
        if not kind.is_comparison:
            # Another node must see the change at once.
            lake.node = lake.nodes[step.pick % len(lake.nodes)]
            self.compare_changes(trial, step)
        return True

    def compare_changes(self, trial: Trial, step: Step) -> None:
        changed = list(filter(is_changed, trial.model.tables))
        limited = [it for it in changed if it.is_live and has_new_limits(it)]
        self.recent = [(it.branch, it.name) for it in changed] or self.recent
        changed += filter(is_changed, trial.model.event_tables)
        close_streams(trial, only_dropped=True)
        refresh(trial)
        compare_catalog(trial, MAIN, trial.record(step.number))
        compare_materialized(trial, MAIN)
        for table in limited:
            compare_limits(trial, table)
        if trial.affects_all:
            compare_all(trial)
            return
        if trial.model.users:
            compare_users(trial)
        for branch in trial.model.branches:
            if branch != MAIN and any(it.branch == branch for it in changed):
                compare_catalog(trial, branch)
        for table in changed:
            if table.is_live:
                compare_rows(trial, table)

    def log(self, text: str) -> None:
        self.requests.append(text)
        if self.is_verbose:
            print(text, flush=True)
