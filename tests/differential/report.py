"""The output of a run: a reproduction of each failure, and the summary."""

import re
from collections import Counter

from cases import Statement
from layouts import load_steps, steps_after_change
from results import Result
from shrink import Failure
from trial import Outcome, Verdict

MIN_COMPARED_SHARE = 0.7
MAX_ROWS_SHOWN = 20


def reproduction(failure: Failure) -> str:
    """Returns a SQL script that shows the failure, with both results in comments."""
    outcome, target = failure.outcome, failure.statement.target
    steps = [step for table in failure.tables for step in load_steps(table, failure.layout)]
    if failure.layout == "restarted":
        steps.append("-- restart")
    for change in failure.history:
        steps += [str(change.tree), *steps_after_change(change.target, failure.layout)]
    steps.append(str(failure.statement.tree))
    if target is not None:
        steps.append(f"SELECT * FROM {target}")
    lines = [f"-- {outcome.verdict.value}: seed {failure.seed}, layout {failure.layout}"]
    lines += [step if step.startswith("--") else f"{step};" for step in steps]
    for name, result in (("PostgreSQL", outcome.expected), ("Alluvium", outcome.actual)):
        if result is not None:
            lines.append(f"-- {name}: {result.count} {'changed' if target else 'rows'}")
            lines += _rows(result, failure.statement.is_ordered())
    lines += [f"-- Alluvium: {line}" for line in outcome.error.splitlines()]
    return "\n".join(lines) + "\n"


def _rows(result: Result, is_ordered: bool) -> list[str]:
    def cell(value: str | None) -> str:
        return "NULL" if value is None else repr(value) if value in ("", "NULL") else value

    rows = ["--   " + " | ".join(map(cell, row)).replace("\n", "\\n") for row in result.rows]
    rows = rows if is_ordered else sorted(rows)
    return rows[:MAX_ROWS_SHOWN] + ["--   ..."] * (len(rows) > MAX_ROWS_SHOWN)


class Summary:
    """Counts the verdicts. A statement counts once in each layout."""

    def __init__(self) -> None:
        self.verdicts: Counter[Verdict] = Counter()
        self.refusals: Counter[tuple[Verdict, str]] = Counter()
        # The shortest statement of each kind of refusal, with its message.
        self.examples: dict[tuple[Verdict, str], tuple[str, str]] = {}
        self.failures = 0

    def record(self, statement: Statement, outcome: Outcome) -> None:
        self.verdicts[outcome.verdict] += 1
        if outcome.verdict in (Verdict.REFUSED, Verdict.SKIPPED):
            key, text = (outcome.verdict, _message_kind(outcome.error)), str(statement.tree)
            self.refusals[key] += 1
            if key not in self.examples or len(text) < len(self.examples[key][0]):
                self.examples[key] = (text, outcome.error)

    def compared_share(self) -> float:
        compared = self.verdicts[Verdict.SAME] + self.verdicts[Verdict.WRONG]
        return compared / max(self.verdicts.total(), 1)

    def has_passed(self) -> bool:
        return self.failures == 0 and self.compared_share() >= MIN_COMPARED_SHARE

    def refusals_of(self, verdict: Verdict) -> str:
        lines = [f"{verdict.value}:"]
        for key, count in self.refusals.most_common():
            if key[0] is verdict:
                text, message = self.examples[key]
                lines += [f"{count:7} {' '.join(message.split())[:200]}", f"{'':10}{text}"]
        return "\n".join(lines)

    def __str__(self) -> str:
        counts = ", ".join(f"{self.verdicts[v]} {v.value}" for v in Verdict)
        share = f"{self.compared_share():.0%} compared (minimum {MIN_COMPARED_SHARE:.0%})"
        return f"{self.verdicts.total()} executions: {counts}; {share}; {self.failures} failures"


def _message_kind(message: str) -> str:
    """Returns the SQLSTATE and the first words of a message, without names and values."""
    words = re.sub(r"""'[^']*'|"[^"]*"|\(.*|\S*\d\S*""", "", message[5:], flags=re.DOTALL).split()
    return " ".join([message[:5], *words[:20]])
