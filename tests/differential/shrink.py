"""The shrinker: reduces a failure to a short statement on a few rows."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from cases import Statement
from layouts import LAYOUTS
from servers import Alluvium, Postgres
from tables import Table
from tree import variants
from trial import Outcome, Trial, Verdict

# What a try costs of the budget: a query on tables that are loaded costs 1.
LOAD_COST, RESTART_COST = 4, 40


@dataclass(frozen=True)
class Failure:
    seed: int
    layout: str
    tables: tuple[Table, ...]
    # The changes that ran before the statement.
    history: tuple[Statement, ...]
    statement: Statement
    outcome: Outcome


class Shrinker:
    """Keeps any smaller candidate that fails in the same way, until its budget is spent."""

    def __init__(self, servers: tuple[Postgres, Alluvium], failure: Failure, budget: int):
        self.servers = servers
        self.best = failure
        self.budget = budget
        self.trial: Trial | None = None
        self.loaded: tuple | None = None

    def shrink(self) -> Failure:
        passes = [_cheaper_layouts, _shorter_histories, _shorter_statements]
        passes += [_only_named_columns, _fewer_rows, _fewer_columns]
        previous = None
        while self.best is not previous:
            previous = self.best
            for candidates in passes:
                self.exhaust(candidates)
        if self.trial is not None:
            self.trial.drop()
        return self.best

    def exhaust(self, candidates: Callable[[Failure], Iterator[Failure]]) -> None:
        """Makes one sweep: after a success it resumes at the same position, not at the start."""
        position = 0
        while True:
            for index, candidate in enumerate(candidates(self.best)):
                if self.budget <= 0:
                    return
                if index >= position and self.accept(candidate):
                    position = index
                    break
            else:
                return

    def accept(self, candidate: Failure) -> bool:
        self.budget -= 1
        outcome = self.prepare(candidate).run(candidate.statement)
        if candidate.statement.target is not None and outcome.expected is not None:
            self.loaded = None
        if _symptom(outcome) != _symptom(self.best.outcome):
            return False
        self.best = replace(candidate, outcome=outcome)
        return True

    def prepare(self, candidate: Failure) -> Trial:
        wanted = (candidate.layout, candidate.tables, candidate.history)
        if self.loaded != wanted:
            if self.trial is not None:
                self.trial.drop()
            self.budget -= LOAD_COST
            self.trial, self.loaded = (
                Trial(self.servers, candidate.tables, candidate.layout),
                wanted,
            )
            if candidate.layout == "restarted":
                self.budget -= RESTART_COST
                self.trial.alluvium.restart()
            for statement in candidate.history:
                self.trial.run(statement)
        return self.trial


def _symptom(outcome: Outcome) -> tuple[Verdict, str]:
    """Returns the verdict and the SQLSTATE, if there is one."""
    return outcome.verdict, outcome.error[:5]


def _cheaper_layouts(failure: Failure) -> Iterator[Failure]:
    for layout in LAYOUTS[: LAYOUTS.index(failure.layout)]:
        yield replace(failure, layout=layout)


def _shorter_histories(failure: Failure) -> Iterator[Failure]:
    for history in _without_runs(failure.history):
        yield replace(failure, history=history)


def _shorter_statements(failure: Failure) -> Iterator[Failure]:
    for tree in variants(failure.statement.tree):
        yield replace(failure, statement=replace(failure.statement, tree=tree))


def _only_named_columns(failure: Failure) -> Iterator[Failure]:
    """Removes the tables and columns that no statement names."""
    text = " ".join(str(statement.tree) for statement in (*failure.history, failure.statement))
    words = {"id", *re.findall(r"\w+", text)}
    named = tuple(table for table in failure.tables if table.name in words)
    narrow = tuple(table.with_only(words) for table in named)
    for tables in (narrow, named):
        if tables != failure.tables:
            yield replace(failure, tables=tables)


def _fewer_rows(failure: Failure) -> Iterator[Failure]:
    for table in failure.tables:
        smaller = list(_without_runs(table.rows))
        if len({row.batch for row in table.rows}) > 1:
            smaller.append(tuple(replace(row, batch=0) for row in table.rows))
        for rows in smaller:
            yield _with_table(failure, replace(table, rows=rows))


def _fewer_columns(failure: Failure) -> Iterator[Failure]:
    for table in failure.tables:
        key, *others = table.columns
        for column in others:
            kept = (other for other in others if column.name not in (other.name, other.source))
            yield _with_table(failure, replace(table, columns=(key, *kept)))


def _with_table(failure: Failure, table: Table) -> Failure:
    tables = (table if other.name == table.name else other for other in failure.tables)
    return replace(failure, tables=tuple(tables))


def _without_runs(items: tuple) -> Iterator[tuple]:
    """Yields the items without all of them, without each half, and so on down to single ones."""
    length = len(items)
    while length > 0:
        for start in range(0, len(items), length):
            yield items[:start] + items[start + length :]
        length //= 2
