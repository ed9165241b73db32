"""A trial: one copy of a case's tables in both databases, on which statements are compared."""

import re
from dataclasses import dataclass
from enum import Enum
from itertools import count

import psycopg
from cases import Statement
from layouts import COMPACT, ONLY_ALLUVIUM, SEAL, load_steps, steps_after_change
from results import Result, are_same
from servers import Alluvium, Postgres
from tables import ENFORCED, Table

TABLE_NAME = re.compile(r"\bt\d\b")


class Verdict(Enum):
    SAME = "same result"
    REFUSED = "refused by Alluvium"
    SKIPPED = "refused by PostgreSQL"
    WRONG = "WRONG RESULT"
    INTERNAL = "INTERNAL ERROR"


@dataclass(frozen=True)
class Outcome:
    verdict: Verdict
    expected: Result | None = None
    actual: Result | None = None
    # The SQLSTATE and message of an error.
    error: str = ""

    def is_failure(self) -> bool:
        return self.verdict in (Verdict.WRONG, Verdict.INTERNAL)


class Trial:
    """Tables get a suffix of their own, so that many trials can share a restart."""

    numbers = count(1)

    def __init__(
        self, servers: tuple[Postgres, Alluvium], tables: tuple[Table, ...], layout: str
    ) -> None:
        self.postgres, self.alluvium = servers
        self.tables = tables
        self.layout = layout
        self.suffix = f"_{next(self.numbers)}"
        # The changes that took effect.
        self.history: list[Statement] = []
        self.load_failure = self.load()

    def renamed(self, text: str) -> str:
        return TABLE_NAME.sub(lambda match: match[0] + self.suffix, text)

    def load(self) -> Outcome | None:
        steps = [step for table in self.tables for step in load_steps(table, self.layout)]
        self.postgres.execute(self.renamed("\n;".join(steps).replace(ENFORCED, "")))
        return self.perform(steps)

    def perform(self, steps: list[str]) -> Outcome | None:
        """Runs steps on Alluvium that must succeed. Returns the failure, if one does not."""
        for step in map(self.renamed, steps):
            try:
                if step.startswith(SEAL):
                    self.alluvium.seal(step.removeprefix(SEAL))
                elif step.startswith(COMPACT):
                    self.alluvium.compact(step.removeprefix(COMPACT))
                else:
                    self.alluvium.execute(step.removeprefix(ONLY_ALLUVIUM))
            except (psycopg.Error, OSError) as error:
                message = f"{self.rejected(error).error} (in the setup step: {step[:60]})"
                return Outcome(Verdict.INTERNAL, error=message)
        return None

    def drop(self) -> None:
        for table in self.tables:
            for server in (self.postgres, self.alluvium):
                server.execute(self.renamed(f"DROP TABLE IF EXISTS {table.name}"))

    def run(self, statement: Statement) -> Outcome:
        if self.load_failure is not None:
            return self.load_failure
        if statement.target is None:
            return self.compare(statement)
        # PostgreSQL keeps a change only if Alluvium has made it too.
        self.postgres.execute("BEGIN")
        outcome = self.compare(statement)
        self.postgres.execute("COMMIT" if outcome.verdict is Verdict.SAME else "ROLLBACK")
        if outcome.verdict is Verdict.SAME:
            self.history.append(statement)
            return self.perform(steps_after_change(statement.target, self.layout)) or outcome
        if outcome.verdict is Verdict.REFUSED:
            return self.check_unchanged(statement.target, outcome)
        return outcome

    def compare(self, statement: Statement) -> Outcome:
        try:
            expected = self.observe(self.postgres, statement)
        except psycopg.Error as error:
            if self.postgres.connection.broken:
                raise
            # PostgreSQL checks UNIQUE after each row of an update, and Alluvium after all.
            is_alter = str(statement.tree).startswith("ALTER")
            if error.sqlstate in ("23502", "23514") or (error.sqlstate == "23505" and is_alter):
                return self.expect_violation(statement, error)
            return Outcome(Verdict.SKIPPED, error=_describe(error))
        try:
            actual = self.observe(self.alluvium, statement)
        except psycopg.Error as error:
            return self.rejected(error, expected)
        is_same = are_same(expected, actual, statement.is_ordered())
        return Outcome(Verdict.SAME if is_same else Verdict.WRONG, expected, actual)

    def expect_violation(self, statement: Statement, violation: psycopg.Error) -> Outcome:
        try:
            actual = self.observe(self.alluvium, statement)
        except psycopg.Error as error:
            outcome = self.rejected(error)
            skipped = Outcome(Verdict.SKIPPED, error=outcome.error)
            return outcome if outcome.is_failure() else skipped
        return Outcome(Verdict.WRONG, actual=actual, error=f"not refused: {_describe(violation)}")

    def observe(self, server: Postgres | Alluvium, statement: Statement) -> Result:
        """Returns the result of a query, or the row count of a change and the table after it."""
        result = server.execute(self.renamed(str(statement.tree)))
        if statement.target is None:
            return result
        table = self.contents(server, statement.target)
        count = 0 if str(statement.tree).startswith("ALTER") else result.count
        return Result(table.names, table.types, table.rows, count)

    def contents(self, server: Postgres | Alluvium, table: str) -> Result:
        return server.execute(self.renamed(f"SELECT * FROM {table}"))

    def check_unchanged(self, table: str, refusal: Outcome) -> Outcome:
        expected = self.contents(self.postgres, table)
        try:
            actual = self.contents(self.alluvium, table)
        except psycopg.Error as error:
            return Outcome(Verdict.INTERNAL, expected, error=self.rejected(error).error)
        if are_same(expected, actual, is_ordered=False):
            return refusal
        return Outcome(Verdict.WRONG, expected, actual, f"changed the table: {refusal.error}")

    def rejected(self, error: Exception, expected: Result | None = None) -> Outcome:
        """Classifies an error of Alluvium, and restarts it if the connection is lost."""
        if self.alluvium.connection.broken:
            log = self.alluvium.log.read_text()[-1000:]
            self.alluvium.restart()
            return Outcome(Verdict.INTERNAL, expected, error=f"lost connection: {error}\n{log}")
        message = _describe(error).replace(self.suffix, "")
        verdict = Verdict.INTERNAL if message.startswith("XX") else Verdict.REFUSED
        return Outcome(verdict, expected, error=message)


def _describe(error: Exception) -> str:
    if isinstance(error, psycopg.Error) and error.sqlstate:
        return f"{error.sqlstate} {error.diag.message_primary}"
    return str(error)
